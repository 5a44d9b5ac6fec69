package transfer

import (
	"bufio"
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// putFlags holds the flags of put.
type putFlags struct {
	parents  bool
	keep     bool
	json     bool
	job      jobFlags
	preserve preserveSelection
	symlinks bool // symbolic links are stored, not followed
	command  bool // what follows "--" is a command; its output is stored

	attributes attributesFlag
}

func newPutCommand(e *cli.Env) *cobra.Command {
	var p putFlags
	cmd := &cobra.Command{
		Use:   "put FILE LOCAL... DEST",
		Short: "Store local files, or standard input, in the database",
		Long: `Store each local file LOCAL at the path DEST in the database. If DEST is a directory
or ends in a slash, or if there are several files, they are stored in it under their
own names. Use - for standard input; DEST must then be a file name.

An existing file gets a new version, and earlier versions stay in the history. A
local file's permissions and time are kept. FILE is created if missing.

Symbolic links are followed unless --no-dereference is given. The database itself
is refused, even through a pipe, since it would grow without end.

With --from-command, run the command after -- and store its output at DEST. Nothing
is stored if the command fails.

A closed standard input is refused, since it would empty the file. Python's DEVNULL looks
closed too. To store an empty file, redirect with </dev/null.`,
		Example: `  stardust put notes.stardust todo.txt /
  stardust put notes.stardust bill.pdf / --attributes 'owner=ada year=2026'
  stardust put notes.stardust draft.md outline.md essays/2026/ -p
  tar c src | stardust put notes.stardust - backups/src.tar -p
  stardust put notes.stardust backups/shop.sql -p --from-command -- pg_dump shop`,
		Args:    cli.RequireArguments(2, -1),
		GroupID: cli.GroupTransfer,
		RunE: func(cmd *cobra.Command, args []string) error {
			err := p.attributes.parse(e)
			if err != nil {
				return err
			}
			if p.command {
				if cmd.ArgsLenAtDash() != 2 || len(args) < 3 {
					return ui.Usagef("--from-command takes FILE DEST -- COMMAND [ARGUMENT]...")
				}
				return p.runCommand(cmd.Context(), e, args[0], args[1], args[2:])
			}
			if len(args) < 3 {
				return ui.Usagef("too few arguments; it takes %s", cmd.Use)
			}
			return p.run(cmd.Context(), e, args[0], args[1:len(args)-1], args[len(args)-1])
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile, cli.CompleteLocal),
	}
	cmd.Flags().BoolVarP(&p.parents, "parents", "p", false, "create missing parent directories")
	cmd.Flags().BoolVar(&p.keep, "keep", false, "refuse to replace an existing file")
	cmd.Flags().BoolVar(&p.command, "from-command", false, "store the output of the command after --, unless it fails")
	cmd.Flags().BoolVar(&p.symlinks, "no-dereference", false, "store symbolic links as links instead of following them")
	p.attributes.add(cmd, "set these attributes in the same commit")
	addPreserveFlag(cmd, &p.preserve, "store")
	p.job.addFlags(cmd)
	cli.AddJSONFlag(cmd, &p.json)
	return cmd
}

// attributesFlag is the flag --attributes.
type attributesFlag struct {
	texts    []string
	document *stardust.Document // nil without the flag
}

func (a *attributesFlag) add(cmd *cobra.Command, usage string) {
	cmd.Flags().StringArrayVar(&a.texts, "attributes", nil, usage+", as NAME=VALUE pairs or an object in JSON or DUST (see stardust patch); may be repeated")
}

func (a *attributesFlag) parse(e *cli.Env) (err error) {
	if strings.Join(a.texts, "") == "" {
		return nil
	}
	if a.document, err = cli.ParseAttributes(e, a.texts...); err != nil {
		return ui.Usagef("--attributes: %s", ui.Explain(err))
	}
	return nil
}

func (p *putFlags) run(ctx context.Context, e *cli.Env, file string, locals []string, to string) error {
	absolute := func(local string) string {
		full, _ := filepath.Abs(local) // without a working directory, the path is compared as it was typed
		return cmp.Or(full, local)
	}
	if err := cli.RefuseSameNames(locals, absolute); err != nil {
		return err
	}
	total := int64(0)
	for _, local := range locals { // check the sources before creating a database
		if p.statSymlink(local) != nil {
			continue
		}
		size, err := localSize(local)
		if err != nil && len(locals) == 1 {
			return err
		}
		total += size
	}
	outcome := "nothing was stored"
	if len(locals) > 1 {
		outcome = "the files stored so far are kept; run the same command again to continue"
	}
	err := cli.WriteAsOneRun(ctx, e, file, true, p.runOptions(), func(ctx context.Context, s *open.Session) error {
		if p.parents {
			if err := p.makeParents(s, to, len(locals) > 1); err != nil {
				return err
			}
		}
		d, err := cli.FindDestination(s, to, len(locals) > 1)
		if err != nil {
			return err
		}
		b := e.NewBar("put", total)
		failed := 0
		for _, local := range locals {
			err = p.put(ctx, e, s, b, local, d)
			if errors.Is(err, errOwnFile) && len(locals) > 1 {
				e.Notice("%s", ui.Explain(err)) // as tar leaves out its own archive
				continue
			}
			if err != nil && len(locals) > 1 && ctx.Err() == nil {
				failed++
				b.Printf("failed: %s: %s", ui.Quote(local), explainWithoutPath(local, err))
				err = nil
			}
			if err != nil {
				break
			}
		}
		b.Done(b.Count())
		switch {
		case err != nil:
			return err
		case failed > 0:
			return fmt.Errorf("%d of %s failed; the others are stored", failed, ui.Files(int64(len(locals))))
		}
		return nil
	})
	return ui.Stopped(ctx, err, outcome)
}

func (p *putFlags) runOptions() core.RunOptions {
	return *p.job.runOptions("put")
}

// makeParents makes the directories on the way to the destination.
func (p *putFlags) makeParents(s *open.Session, to string, several bool) error {
	directory := cli.CleanPath(to)
	if !several && to != "" && to[len(to)-1] != '/' {
		directory, _ = cli.SplitPath(directory)
	}
	err := cli.MakeDirectories(s, directory)
	return err
}

// put stores one file.
func (p *putFlags) put(ctx context.Context, e *cli.Env, s *open.Session, b *ui.Bar, local string, d cli.Destination) error {
	name := localname.Escape(filepath.Base(local))
	if local == "-" && d.Name == "" {
		return errors.New("standard input has no name; give the path of a file, not of a directory")
	}
	if old, found, err := d.Existing(s, name); err != nil {
		return err
	} else if found && cli.IsDirectory(old) {
		return ui.About(cli.AbsolutePath(d.PathFor(name)), cli.ErrIsDirectory)
	} else if found && p.keep {
		return ui.About(cli.AbsolutePath(d.PathFor(name)), errKept)
	}
	if info := p.statSymlink(local); info != nil {
		return p.putSymlink(e, s, d, local, info)
	}
	source, end, err := openLocal(ctx, e, s, local)
	if err != nil {
		return err
	}
	defer end()
	var lost error
	err = p.store(e, s, d.PathFor(name), b.Reader(source), func() (known *attributes.File, _ error) {
		known, lost = p.metadataOf(local)
		return known, nil
	})
	if err != nil || lost == nil {
		return err
	}
	return ui.About(ui.Quote(local), fmt.Errorf("was stored, but %w", lost))
}

var errKept = errors.New("already exists, and --keep says to leave it")

// store puts what a reader yields at a path, in one commit, and prints the outcome. After the last byte it calls
// ended, which returns the file's metadata, if any, or why nothing is to be stored.
func (p *putFlags) store(e *cli.Env, s *open.Session, path string, source io.Reader, ended func() (*attributes.File, error)) error {
	upload, err := s.Tree.Upload()
	if err != nil {
		return err
	}
	defer upload.Close()
	if _, err := upload.ReadFrom(source); err != nil {
		return err
	}
	known, err := ended()
	if err != nil {
		return err
	}
	r, err := s.Tree.PutUpload(path, upload, p.options(known))
	if p.keep && status.HasCode(err, stardust.CodeNameTaken) {
		return ui.About(cli.AbsolutePath(path), errKept)
	}
	if err != nil || !p.json {
		return err
	}
	return e.PrintJSON(struct {
		cli.NodeJSON
		Deduplicated bool `json:"deduplicated"`
	}{cli.NewNode(path, r), (*core.Stream)(upload).Deduplicated()})
}

// statSymlink describes a symbolic link that is not to be followed, and returns nil for
// anything else.
func (p *putFlags) statSymlink(local string) os.FileInfo {
	if !p.symlinks || local == "-" {
		return nil
	}
	if info, err := os.Lstat(local); err == nil && info.Mode().Type() == os.ModeSymlink {
		return info
	}
	return nil
}

// putSymlink stores a symbolic link: its content is the target.
func (p *putFlags) putSymlink(e *cli.Env, s *open.Session, d cli.Destination, local string, info os.FileInfo) error {
	target, err := os.Readlink(local)
	if err != nil {
		return err
	}
	known := transfer.DescribeSymlink(info, transfer.Preserve(p.preserve.Preserve))
	return p.store(e, s, d.PathFor(localname.Escape(info.Name())), strings.NewReader(target), func() (*attributes.File, error) { return &known, nil })
}

// metadataOf returns the file system metadata of a regular file. The error says which
// metadata cannot be kept.
func (p *putFlags) metadataOf(local string) (*attributes.File, error) {
	if info, err := os.Stat(local); local == "-" || err != nil || !system.IsRegular(info) {
		return nil, nil // no metadata, but the content is still stored
	}
	file, err := os.Open(local)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }() // only read from
	f, err := transfer.Describe(file, transfer.Preserve(p.preserve.Preserve))
	return &f, err
}

// options returns the options that keep a file's metadata, which may be nil.
func (p *putFlags) options(f *attributes.File) *stardust.PutOptions {
	if f == nil {
		return &stardust.PutOptions{New: p.keep, Attributes: p.attributes.document}
	}
	o := &stardust.PutOptions{New: p.keep, Attributes: p.attributes.document, File: &stardust.FileAttributes{
		HasMode: f.HasMode, Mode: f.FileMode(), ModTime: f.MTime, Symlink: f.Type == attributes.Symlink,
		Owner: (*stardust.FileOwner)(f.Owner), Xattrs: f.Xattrs, Sparse: f.Sparse,
	}}
	if p.preserve.HardLinks {
		o.HardLink = &f.Link
	}
	return o
}

// localSize returns the size of a regular file, and an error for anything that
// put can't take.
func localSize(local string) (int64, error) {
	if local == "-" {
		return 0, nil
	}
	info, err := os.Stat(local)
	switch {
	case err != nil:
		return 0, err
	case info.IsDir():
		return 0, ui.About(ui.Quote(local), errors.New("is a directory; stardust import stores what is in it"))
	case !system.IsRegular(info):
		return 0, nil
	}
	return info.Size(), nil
}

// openLocal opens a local file, or standard input, to read it until ctx ends.
// It refuses the files of the session's own database, whatever their names.
func openLocal(ctx context.Context, e *cli.Env, s *open.Session, local string) (r io.Reader, end func(), err error) {
	if local == "-" {
		if err := e.CheckInput(); err != nil {
			return nil, nil, err
		}
		f, ok := e.In.(*os.File)
		if ok && isDatabaseFile(s, f) {
			return nil, nil, ui.About("standard input", errOwnFile)
		}
		r = cli.InterruptibleReader(ctx, e.In)
		if !ok || !isRegular(f) {
			r = refuseDatabaseStream(s, "standard input", r)
		}
		return r, func() {}, nil
	}
	if _, err := localSize(local); err != nil {
		return nil, nil, err
	}
	f, err := os.Open(local)
	if err != nil {
		return nil, nil, err
	}
	end = func() { _ = f.Close() } // only read from
	if isDatabaseFile(s, f) {
		end()
		return nil, nil, ui.About(ui.Quote(local), errOwnFile)
	}
	if isRegular(f) {
		return cli.ContextReader(ctx, localfs.Reader(f)), end, nil
	}
	return refuseDatabaseStream(s, ui.Quote(local), cli.InterruptibleReader(ctx, f)), end, nil
}

func isRegular(f *os.File) bool {
	info, err := f.Stat()
	return err == nil && system.IsRegular(info)
}

// commandGrace is how long the command whose output put stores may take to exit, once it was asked
// to stop.
const commandGrace = 10 * time.Second

// runCommand stores what a command prints at a path, unless it fails.
func (p *putFlags) runCommand(ctx context.Context, e *cli.Env, file, to string, words []string) error {
	if _, err := exec.LookPath(words[0]); err != nil { // check the command before creating a database
		return fmt.Errorf("%s: no such command", ui.Quote(words[0]))
	}
	err := cli.WriteAsOneRun(ctx, e, file, true, p.runOptions(), func(ctx context.Context, s *open.Session) error {
		if p.parents {
			if err := p.makeParents(s, to, false); err != nil {
				return err
			}
		}
		d, err := cli.FindDestination(s, to, false)
		if err != nil {
			return err
		}
		if d.Name == "" {
			return errors.New("a command's output has no name; give the path of a file, not of a directory")
		}
		if _, found, err := d.Existing(s, d.Name); err != nil {
			return err
		} else if found && p.keep {
			return ui.About(cli.AbsolutePath(d.PathFor("")), errKept)
		}
		b := e.NewBar("put", 0)
		err = p.storeOutput(ctx, e, s, b, d, words)
		b.Done(b.Count())
		return err
	})
	return ui.Stopped(ctx, err, "nothing was stored")
}

// storeOutput runs a command and publishes its output once it has succeeded.
func (p *putFlags) storeOutput(ctx context.Context, e *cli.Env, s *open.Session, b *ui.Bar, d cli.Destination, words []string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	cmd.Stdin, cmd.Stderr = e.In, e.ErrForChild()
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = commandGrace
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	waited := false
	wait := func() (*attributes.File, error) {
		waited = true
		if err := cmd.Wait(); err != nil {
			return nil, fmt.Errorf("%s: %w; nothing was stored", ui.Quote(strings.Join(words, " ")), err)
		}
		return nil, nil
	}
	err = p.store(e, s, d.PathFor(d.Name), b.Reader(refuseDatabaseStream(s, "the command's output", out)), wait)
	if !waited {
		cancel()
		_ = out.Close() // ends a command that ignores the signal and keeps writing
		_ = cmd.Wait()  // the first error says more
	}
	return err
}

// errOwnFile says that a file is the database, which would grow without end if it
// stored itself.
var errOwnFile = errors.New("is the database; not stored")

func isDatabaseFile(s *open.Session, f *os.File) bool {
	info, err := f.Stat()
	return err == nil && (*core.DB)(s.DB).Owns(info)
}

// refuseDatabaseStream returns a reader of a stream that fails with errOwnFile if the stream begins
// like the database and outgrows the size that the file had at first: it is then reading
// back what is being stored.
func refuseDatabaseStream(s *open.Session, name string, stream io.Reader) io.Reader {
	r := bufio.NewReader(stream)
	var read, limit int64
	return cli.ReaderFunc(func(p []byte) (n int, err error) {
		if read == 0 {
			if limit, err = selfReadLimit(s, r); err != nil {
				return 0, err
			}
		}
		n, err = r.Read(p)
		if read += int64(n); read > limit {
			return 0, ui.About(name, fmt.Errorf("%w (if it is only a copy, put it from a file instead of a pipe)", errOwnFile))
		}
		return n, err
	})
}

// selfReadLimit returns the size of the database file if a stream begins like that file, and
// otherwise math.MaxInt64.
func selfReadLimit(s *open.Session, r *bufio.Reader) (int64, error) {
	head, err := r.Peek(container.IdentityPrefixSize)
	if err != nil && err != io.EOF {
		return 0, err
	}
	identity := container.IdentityOf(head)
	if identity == nil {
		return math.MaxInt64, nil
	}
	info, err := s.DB.Info()
	if err != nil || info.Identity != hex.EncodeToString(identity) {
		return math.MaxInt64, err
	}
	file, err := os.Stat(info.Path)
	if err != nil {
		return 0, err
	}
	return file.Size(), nil
}
