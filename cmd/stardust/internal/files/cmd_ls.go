package files

import (
	"fmt"
	"io"
	"io/fs"
	"time"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/nodes"
)

// nodePrinter holds the flags that say how ls and find print nodes.
type nodePrinter struct {
	long bool
	// metadata adds permissions, time and link target, which are read from tree.
	metadata bool
	tree     stardust.Tree
	json     bool
	null     bool
	// slash marks directories, as ls does.
	slash bool
	cli.SizeFormat
}

func (l *nodePrinter) addFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVarP(&l.long, "long", "l", false, "also print kind, size, revision and digest")
	cmd.Flags().BoolVarP(&l.metadata, "metadata", "m", false, "also print permissions, modification time and link target")
	cmd.Flags().BoolVarP(&l.null, "null", "0", false, "end names with a NUL byte, not a line feed")
	cli.AddJSONFlag(cmd, &l.json)
	l.SizeFormat.AddFlags(cmd)
	cmd.MarkFlagsMutuallyExclusive("json", "long")
	cmd.MarkFlagsMutuallyExclusive("json", "null")
	cmd.MarkFlagsMutuallyExclusive("json", "metadata")
}

func newLsCommand(e *cli.Env) *cobra.Command {
	var at cli.RevisionFlag
	l := nodePrinter{slash: true}
	cmd := &cobra.Command{
		Use:   "ls FILE [PATH]...",
		Short: "List directories",
		Long: `List the contents of database directories (the root by default), sorted bytewise by
name. Directories end in a slash. A file path lists just that file.

Ambiguous names are quoted on a terminal, but not in a pipe.`,
		Example: `  stardust ls notes.stardust
  stardust ls notes.stardust essays -l
  stardust ls notes.stardust essays --json`,
		Args:    cli.RequireArguments(1, -1),
		GroupID: cli.GroupLook,
		RunE: func(cmd *cobra.Command, args []string) error {
			paths := args[1:]
			if len(paths) == 0 {
				paths = []string{""}
			}
			return e.Read(cmd.Context(), args[0], at.ForPaths(args[1:]...), func(s *open.Session) error {
				return l.list(e, s, paths)
			})
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile, cli.CompletePath),
	}
	cli.AddAtFlag(cmd, &at)
	l.addFlags(cmd)
	return cmd
}

// list prints the files among several paths, and then what is in the directories.
func (l *nodePrinter) list(e *cli.Env, s *open.Session, paths []string) error {
	l.tree = s.Tree
	var inside []stardust.Entry
	for _, path := range paths {
		path = cli.CleanPath(path)
		r, err := cli.ResolvePath(s, path)
		if err != nil {
			return err
		}
		if cli.IsDirectory(r) {
			inside = append(inside, stardust.Entry{Path: path, Record: r})
		} else if err := l.print(e, path, path, r); err != nil {
			return err
		}
	}
	for i, directory := range inside {
		if len(paths) > 1 && !l.json && !l.null {
			if i > 0 || len(paths) > len(inside) {
				e.Println("")
			}
			e.Println(e.Name(cli.AbsolutePath(directory.Path)) + ":")
		}
		if err := l.printDirectory(e, s, directory); err != nil {
			return err
		}
	}
	return nil
}

func (l *nodePrinter) printDirectory(e *cli.Env, s *open.Session, d stardust.Entry) error {
	for child, err := range s.Tree.Children(d.Record.Entity) {
		if err == nil {
			err = l.print(e, cli.JoinPath(d.Path, child.Name), child.Name, child)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// print prints one node under a name for people, or by its path as JSON.
func (l *nodePrinter) print(e *cli.Env, path, name string, r stardust.Record) error {
	if l.json {
		return e.PrintJSON(cli.NewNode(path, r))
	}
	if l.null {
		e.Printf("%s\x00", name)
		return nil
	}
	name = e.Name(name)
	if l.slash && cli.IsDirectory(r) {
		name += "/"
	}
	if l.metadata {
		var err error
		if name, err = l.withMetadata(e, name, &r); err != nil {
			return err
		}
	}
	if !l.long {
		e.Println(name)
		return nil
	}
	size, digest := "-", "-"
	if !cli.IsDirectory(r) {
		size, digest = l.Format(e, r.Size), r.Digest.String()[:12]
	}
	e.Println(fmt.Sprintf("%-9s %12s %9d  %-12s  %s", r.Kind, size, r.Revision, digest, name))
	return nil
}

// withMetadata puts a node's permissions and time before its name, and a link's target after it.
func (l *nodePrinter) withMetadata(e *cli.Env, name string, r *stardust.Record) (string, error) {
	known, err := nodes.FileAttributes(l.tree, r.Entity)
	if err != nil {
		return "", err
	}
	when := "-"
	if !known.ModTime.IsZero() {
		when = known.ModTime.Local().Format(time.DateTime)
	}
	if known.Symlink && !cli.IsDirectory(*r) {
		stream, err := l.tree.Open(r.Digest)
		if err != nil {
			return "", err
		}
		defer stream.Close()
		target, err := io.ReadAll(io.LimitReader(stream, attributes.MaxTarget))
		if err != nil {
			return "", err
		}
		name += " -> " + e.Name(string(target))
	}
	return fmt.Sprintf("%s  %-19s  %s", modeText(&known, cli.IsDirectory(*r)), when, name), nil
}

// modeText returns permissions as ls -l prints them, with question marks if none are stored.
func modeText(known *stardust.FileAttributes, directory bool) string {
	text := []byte(known.Mode.Perm().String())
	for i, bit := range []fs.FileMode{fs.ModeSetuid, fs.ModeSetgid, fs.ModeSticky} {
		switch at := 3 * (i + 1); {
		case known.Mode&bit == 0:
		case text[at] == 'x':
			text[at] = "sst"[i]
		default:
			text[at] = "SST"[i]
		}
	}
	if !known.HasMode {
		text = []byte("-?????????")
	}
	switch {
	case directory:
		text[0] = 'd'
	case known.Symlink:
		return "lrwxrwxrwx"
	}
	return string(text)
}
