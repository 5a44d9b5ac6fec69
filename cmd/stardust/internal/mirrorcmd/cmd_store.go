package mirrorcmd

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/file"
)

func newStoreCommand(e *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "store",
		Short: "List, read, write and delete objects in an object store",
		Long: `List, read, write and delete objects in an object store. URL names the store and a
path in it: s3://bucket/path, file:///directory/path, or a local path that begins
with / or ./ and is taken literally. For S3, credentials, region and endpoint come
from the standard AWS sources; ?endpoint=, region= and path-style=true in the URL
take precedence.`,
		Args:    cli.RequireArguments(0, -1),
		GroupID: cli.GroupBuckets,
		RunE:    cli.RunGroup,
	}
	cmd.AddCommand(newStoreLsCommand(e), newStoreGetCommand(e), newStorePutCommand(e), newStoreRmCommand(e), newStoreCpCommand(e))
	return cmd
}

func newStoreLsCommand(e *cli.Env) *cobra.Command {
	var recursive, asJSON bool
	var size cli.SizeFormat
	cmd := &cobra.Command{
		Use:   "ls URL",
		Short: "List objects",
		Example: `  stardust store ls s3://bucket/logs/
  stardust store ls file:///srv/objects -r --json`,
		Args: cli.RequireArguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return e.WithPrefix(cmd.Context(), args[0], false, func(store objectstore.Store) error {
				l := storeListing{e, &size, asJSON}
				if recursive {
					return l.printAll(cmd.Context(), store)
				}
				return l.printLevel(cmd.Context(), store)
			})
		},
	}
	cmd.Flags().BoolVarP(&recursive, "recursive", "r", false, "list recursively")
	cli.AddJSONFlag(cmd, &asJSON)
	size.AddFlags(cmd)
	return cmd
}

// storeListing prints objects.
type storeListing struct {
	e    *cli.Env
	size *cli.SizeFormat
	json bool
}

// objectLine is an object, or a prefix that others share, for JSON.
type objectLine struct {
	Path         string     `json:"path,omitempty"`
	Prefix       string     `json:"prefix,omitempty"`
	Size         *int64     `json:"size,omitempty"`
	LastModified *time.Time `json:"lastModified,omitempty"`
	ETag         string     `json:"etag,omitempty"`
}

func (l storeListing) printAll(ctx context.Context, store objectstore.Store) error {
	for meta, err := range open.Listed(ctx, store) {
		if err != nil {
			return err
		}
		if err := l.printObject(meta); err != nil {
			return err
		}
	}
	return nil
}

func (l storeListing) printLevel(ctx context.Context, store objectstore.Store) error {
	result, err := store.ListWithDelimiter(ctx, nil)
	if err != nil {
		return err
	}
	for _, common := range result.CommonPrefixes {
		if !l.json {
			l.e.Printf("%20s %14s  %s\n", "", "-", l.e.Name(common))
		} else if err := l.e.PrintJSON(objectLine{Prefix: common}); err != nil {
			return err
		}
	}
	for _, meta := range result.Objects {
		if err := l.printObject(meta); err != nil {
			return err
		}
	}
	return nil
}

func (l storeListing) printObject(m objectstore.ObjectMeta) error {
	if l.json {
		return l.e.PrintJSON(objectLine{Path: m.Path.String(), Size: &m.Size, LastModified: &m.LastModified, ETag: m.ETag})
	}
	l.e.Printf("%20s %14s  %s\n", m.LastModified.UTC().Format("2006-01-02T15:04:05Z"), l.size.Format(l.e, m.Size), l.e.Name(m.Path.String()))
	return nil
}

func newStoreGetCommand(e *cli.Env) *cobra.Command {
	var replace bool
	cmd := &cobra.Command{
		Use:   "get URL [LOCAL]",
		Short: "Copy an object to a file, or to standard output with -",
		Long: `Copy the object at URL to the local file LOCAL. If LOCAL is a directory (the working
directory by default), the file is saved there under the object's name. Use - for
standard output.

The local file is written atomically. An existing file is overwritten only with
--replace.`,
		Example: `  stardust store get s3://bucket/logs/today.log
  stardust store get s3://bucket/logs/today.log - | grep error`,
		Args: cli.RequireArguments(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			return e.WithObject(cmd.Context(), args[0], "", false, func(store objectstore.Store, path objectstore.Path) error {
				if cli.OptionalArgument(args, 1) == "-" {
					return ui.Stopped(cmd.Context(), printObject(cmd.Context(), e, store, path), "the output is not complete")
				}
				err := downloadObject(cmd.Context(), e, store, path, cli.OptionalArgument(args, 1), replace)
				return ui.Stopped(cmd.Context(), err, "no local file was written")
			})
		},
	}
	cmd.Flags().BoolVar(&replace, "replace", false, "overwrite an existing local file")
	return cmd
}

// printObject writes an object to standard output.
func printObject(ctx context.Context, e *cli.Env, store objectstore.Store, path objectstore.Path) error {
	result, err := store.Get(ctx, path, nil)
	if err != nil {
		return err
	}
	defer result.Body.Close()
	_, err = io.Copy(e.Out, cli.ContextReader(ctx, result.Body))
	return err
}

// downloadObject writes an object to a local file, which appears complete or not at all.
func downloadObject(ctx context.Context, e *cli.Env, store objectstore.Store, path objectstore.Path, local string, replace bool) error {
	directory, name, err := cli.LocalDestination(local, path.Base())
	if err != nil {
		return err
	}
	result, err := store.Get(ctx, path, nil)
	if err != nil {
		return err
	}
	defer result.Body.Close()
	b := e.NewBar("get", result.Meta.Size)
	content := func(to io.Writer, _ io.ReaderAt) (int64, error) {
		return io.Copy(to, cli.ContextReader(ctx, result.Body))
	}
	err = cli.SaveLocal(content, b, directory, name, new(attributes.File), replace)
	b.Done(b.Count())
	return err
}

func newStorePutCommand(e *cli.Env) *cobra.Command {
	var create bool
	cmd := &cobra.Command{
		Use:   "put LOCAL URL",
		Short: "Copy a file, or standard input with -, to an object",
		Long: `Copy the local file LOCAL, or standard input with -, to the object at URL. If URL
ends in a slash, the file's name is appended. An existing object is overwritten
unless --create is given. The write is atomic.`,
		Example: `  stardust store put today.log s3://bucket/logs/
  stardust store put - s3://bucket/lock --create </dev/null`,
		Args: cli.RequireArguments(2, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			return uploadObject(cmd.Context(), e, args[0], args[1], create)
		},
	}
	cmd.Flags().BoolVar(&create, "create", false, "fail if the object already exists")
	return cmd
}

// uploadObject copies a local file to an object.
func uploadObject(ctx context.Context, e *cli.Env, local, rawURL string, create bool) error {
	mode := objectstore.Overwrite
	if create {
		mode = objectstore.Create
	}
	if local == "-" {
		if err := e.CheckInput(); err != nil {
			return err
		}
		return e.WithObject(ctx, rawURL, "", true, func(store objectstore.Store, path objectstore.Path) error {
			w := partWriter{store: store, path: path, mode: mode, bar: e.NewBar("put", 0)}
			err := w.writeUnsized(ctx, cli.InterruptibleReader(ctx, e.In))
			w.bar.Done(w.bar.Count())
			return ui.Stopped(ctx, err, "nothing was stored")
		})
	}
	// The store must not be made for a file that cannot be read.
	file, err := os.Open(local)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err == nil && !system.IsRegular(info) {
		err = ui.About(ui.Quote(local), errors.New("is not a regular file; - takes standard input"))
	}
	if err != nil {
		return err
	}
	return e.WithObject(ctx, rawURL, filepath.Base(local), true, func(store objectstore.Store, path objectstore.Path) error {
		w := partWriter{store: store, path: path, mode: mode, bar: e.NewBar("put", info.Size())}
		var err error
		if info.Size() == 0 { // files in /proc claim to be empty
			err = w.writeUnsized(ctx, file)
		} else {
			err = w.writeFile(ctx, file, info.Size())
		}
		w.bar.Done(w.bar.Count())
		return ui.Stopped(ctx, err, "nothing was stored")
	})
}

// writeFile writes the first size bytes of r: in one request, or in parts.
func (w *partWriter) writeFile(ctx context.Context, r io.ReaderAt, size int64) error {
	if size > MultipartSize {
		return w.writeSections(ctx, r, size)
	}
	return w.writeWhole(ctx, objectstore.ReaderAt(r, size))
}

// writeUnsized writes what r yields, which may be more than fits into one request.
func (w *partWriter) writeUnsized(ctx context.Context, r io.Reader) error {
	data, err := io.ReadAll(io.LimitReader(r, MultipartSize+1))
	if err != nil {
		return err
	}
	if len(data) <= MultipartSize {
		return w.writeWhole(ctx, objectstore.Bytes(data))
	}
	return w.writeStream(ctx, io.MultiReader(bytes.NewReader(data), r), growingPartSize)
}

// writeWhole writes an object in one request.
func (w *partWriter) writeWhole(ctx context.Context, body objectstore.Body) error {
	_, err := w.store.Put(ctx, w.path, body, &objectstore.PutOptions{Mode: w.mode, Attributes: w.attributes})
	if err == nil && w.bar != nil {
		w.bar.Add(body.Size())
	}
	return err
}

// Objects above MultipartSize are written in parts of at least partSize, a few at
// a time.
const (
	MultipartSize = 64 << 20
	partSize      = 16 << 20
	partsAtOnce   = 4
)

// partWriter writes an object: a large one in parts, several at a time.
type partWriter struct {
	store      objectstore.Store
	path       objectstore.Path
	mode       objectstore.PutMode
	attributes objectstore.Attributes
	bar        *ui.Bar // may be nil
}

// writeSections writes the first size bytes of r.
func (w *partWriter) writeSections(ctx context.Context, r io.ReaderAt, size int64) error {
	step := partSizeOf(size)
	return w.upload(ctx, func(ctx context.Context, put func(number int, body objectstore.Body)) error {
		for number, off := 1, int64(0); off < size && ctx.Err() == nil; number, off = number+1, off+step {
			n := min(step, size-off)
			put(number, objectstore.ReaderAt(io.NewSectionReader(r, off, n), n))
		}
		return ctx.Err()
	})
}

// writeStream writes everything that r yields, in parts of the sizes that sizeOf
// gives for their numbers, which begin with 1.
func (w *partWriter) writeStream(ctx context.Context, r io.Reader, sizeOf func(number int) int64) error {
	return w.upload(ctx, func(ctx context.Context, put func(number int, body objectstore.Body)) error {
		for number := 1; ctx.Err() == nil; number++ {
			part := make([]byte, sizeOf(number))
			n, err := readPart(r, part)
			if err != nil && err != io.EOF { // only a bare EOF is an end
				return err
			}
			if n > 0 {
				put(number, objectstore.Bytes(part[:n]))
			}
			if err != nil {
				return nil
			}
		}
		return ctx.Err()
	})
}

// readPart fills part. Its error is io.EOF only if r itself returned it: io.ReadFull
// would not distinguish a normal end from a truncated source.
func readPart(r io.Reader, part []byte) (n int, err error) {
	for n < len(part) && err == nil {
		var more int
		more, err = r.Read(part[n:])
		n += more
	}
	return n, err
}

// maxParts is the most parts that S3 allows in one upload.
const maxParts = 10_000

// partSizeOf makes the parts of a huge object larger, so that they do not become
// too many.
func partSizeOf(size int64) int64 {
	return max(partSize, (size+maxParts-1)/maxParts)
}

// growingPartSize makes the parts of an object of unknown size larger as their
// number grows, so that 900 GiB fit.
func growingPartSize(number int) int64 {
	return partSize << min((number-1)/2000, 4)
}

// upload runs a multipart upload whose parts the function puts.
func (w *partWriter) upload(ctx context.Context, parts func(ctx context.Context, put func(number int, body objectstore.Body)) error) error {
	upload, err := w.store.PutMultipart(ctx, w.path, &objectstore.MultipartOptions{Mode: w.mode, Attributes: w.attributes})
	if err != nil {
		return err
	}
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(partsAtOnce)
	err = parts(groupCtx, func(number int, body objectstore.Body) {
		group.Go(func() error {
			err := upload.PutPart(groupCtx, number, body)
			if err == nil && w.bar != nil {
				w.bar.Add(body.Size())
			}
			return err
		})
	})
	if failed := group.Wait(); failed != nil {
		err = failed
	}
	if err == nil {
		_, err = upload.Complete(ctx)
	}
	if err != nil {
		// The upload must be aborted even after Ctrl-C.
		return errors.Join(err, upload.Abort(context.WithoutCancel(ctx)))
	}
	return nil
}

func newStoreCpCommand(e *cli.Env) *cobra.Command {
	var recursive bool
	cmd := &cobra.Command{
		Use:   "cp FROM-URL TO-URL",
		Short: "Copy objects from one store to another",
		Long: `Copy an object, with its attributes, from one store to another or within one. If
TO-URL ends in a slash, the object's name is appended. With --recursive, everything
under FROM-URL is copied under TO-URL.`,
		Example: `  stardust store cp s3://bucket/a.bin file:///tmp/a.bin
  stardust store cp -r s3://bucket/db file:///backup/db`,
		Args: cli.RequireArguments(2, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if recursive {
				return copyAll(cmd.Context(), e, args[0], args[1])
			}
			return copyOne(cmd.Context(), e, args[0], args[1])
		},
	}
	cmd.Flags().BoolVarP(&recursive, "recursive", "r", false, "copy everything under FROM-URL")
	return cmd
}

func copyOne(ctx context.Context, e *cli.Env, fromURL, toURL string) error {
	return e.WithObject(ctx, fromURL, "", false, func(from objectstore.Store, source objectstore.Path) error {
		// The target's directory must not appear for a source that is missing.
		meta, err := objectstore.Head(ctx, from, source)
		if err != nil {
			return err
		}
		return e.WithObject(ctx, toURL, source.Base(), true, func(to objectstore.Store, target objectstore.Path) error {
			b := e.NewBar("copy", meta.Size)
			err := copier{from, fromURL, to, toURL, b}.copy(ctx, source, target)
			b.Done(b.Count())
			return ui.Stopped(ctx, err, "nothing was stored")
		})
	})
}

func copyAll(ctx context.Context, e *cli.Env, fromURL, toURL string) error {
	unlisted := make(map[string]error)
	source := file.Options{MustExist: true, Unlisted: func(name string, reason error) { unlisted[name] = reason }}
	return e.WithPrefixOptions(ctx, fromURL, source, func(from objectstore.Store) error {
		return e.WithPrefix(ctx, toURL, true, func(to objectstore.Store) error {
			if isStoreWithin(to.String(), from.String()) {
				return ui.Usagef("%s is inside %s: the copy would never end", open.Redacted(toURL), open.Redacted(fromURL))
			}
			if err := checkOverlap(ctx, from, to); err != nil {
				return err
			}
			b := e.NewBar("copy", 0)
			count, err := copier{from, fromURL, to, toURL, b}.copyAll(ctx)
			size := b.Count()
			b.Done(size)
			if err == nil {
				e.Printf("%s copied (%s).\n", formatObjectCount(count), ui.Size(size))
				err = open.AboutStore(fromURL, reportUnlisted(e, unlisted))
			}
			if err == nil && count == 0 {
				e.Notice("there is nothing under %s; without --recursive one object is copied", e.Name(open.Redacted(fromURL)))
			}
			return ui.Stopped(ctx, err, formatObjectCount(count)+" copied; the same command copies everything again")
		})
	})
}

// isStoreWithin reports whether one store is another, or a part of it.
func isStoreWithin(inner, outer string) bool {
	innerPath, innerEndpoint, _ := strings.Cut(inner, "?endpoint=")
	outerPath, outerEndpoint, _ := strings.Cut(outer, "?endpoint=")
	return innerEndpoint == outerEndpoint && strings.HasPrefix(innerPath+"/", outerPath+"/")
}

// checkOverlap refuses a copy to an enclosing prefix if it would write into its own source. For example, copying a/
// to the top would write a/a/x to a/x.
func checkOverlap(ctx context.Context, from, to objectstore.Store) error {
	if !isStoreWithin(from.String(), to.String()) {
		return nil
	}
	below := strings.TrimPrefix(open.WithoutQuery(from.String()), open.WithoutQuery(to.String())+"/")
	for meta, err := range open.Listed(ctx, from) {
		if err != nil {
			return err
		}
		// The name of a local store is escaped.
		if path := meta.Path.String(); strings.HasPrefix(path, below+"/") || strings.HasPrefix((&url.URL{Path: path}).EscapedPath(), below+"/") {
			return ui.Usagef("the copy of %s would land in the source; copy to another place", ui.Quote(path))
		}
	}
	return nil
}

// reportUnlisted names the local files and directories whose names no object can have.
func reportUnlisted(e *cli.Env, unlisted map[string]error) error {
	if len(unlisted) == 0 {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(unlisted)) {
		e.Notice("not copied: %s: %v", ui.Quote(name), unlisted[name])
	}
	return errors.New(ui.Plural(int64(len(unlisted)), "file or directory has a name", "files or directories have names") + " that no object can have")
}

// copier copies objects from one store to another and updates a progress bar.
type copier struct {
	from    objectstore.Store
	fromURL string
	to      objectstore.Store
	toURL   string
	bar     *ui.Bar
}

// copyAll copies all objects, several at a time, and returns their number.
func (c copier) copyAll(ctx context.Context) (count int64, err error) {
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(partsAtOnce)
	var total int64
	var copied atomic.Int64
	var listing error
	for meta, err := range open.Listed(groupCtx, c.from) {
		if err != nil {
			listing = open.AboutStore(c.fromURL, err)
			break
		}
		total += meta.Size
		c.bar.SetTotal(total)
		group.Go(func() error {
			err := c.copy(groupCtx, meta.Path, meta.Path)
			if err == nil {
				copied.Add(1)
			}
			return err
		})
	}
	err = group.Wait()
	if err == nil { // a copy that failed ended the listing, too
		err = listing
	}
	return copied.Load(), err
}

// copy streams an object with its attributes. The error says which of the two
// URLs it is about.
func (c copier) copy(ctx context.Context, source, target objectstore.Path) error {
	result, err := c.from.Get(ctx, source, nil)
	if err != nil {
		return open.AboutStore(c.displayURL(c.fromURL, source), err)
	}
	defer result.Body.Close()
	body := &sourceReader{r: c.bar.Reader(result.Body)}
	size := result.Meta.Size
	if size <= MultipartSize {
		_, err = c.to.Put(ctx, target, objectstore.Stream(body, size), &objectstore.PutOptions{Attributes: result.Attributes})
	} else {
		w := partWriter{store: c.to, path: target, attributes: result.Attributes}
		err = w.writeStream(ctx, body, func(int) int64 { return partSizeOf(size) })
	}
	if body.err != nil {
		return open.AboutStore(c.displayURL(c.fromURL, source), body.err)
	}
	return open.AboutStore(c.displayURL(c.toURL, target), err)
}

// displayURL returns a URL for a message, with the object when the URL covers several
// objects.
func (c copier) displayURL(rawURL string, path objectstore.Path) string {
	bare := open.WithoutQuery(open.Redacted(rawURL))
	if bare == path.String() || strings.HasSuffix(bare, "/"+path.String()) {
		return bare
	}
	return strings.TrimSuffix(bare, "/") + "/" + path.String()
}

// sourceReader remembers why reading failed, so that the store that was written
// to isn't blamed for it.
type sourceReader struct {
	r   io.Reader
	err error
}

func (s *sourceReader) Read(p []byte) (int, error) {
	n, err := s.r.Read(p)
	if err != nil && err != io.EOF {
		s.err = err
	}
	return n, err
}

func newStoreRmCommand(e *cli.Env) *cobra.Command {
	var recursive bool
	cmd := &cobra.Command{
		Use:   "rm URL...",
		Short: "Delete objects",
		Long: `Delete objects. With --recursive, delete everything under the URL. This cannot be
undone unless the bucket is versioned.`,
		Example: `  stardust store rm s3://bucket/logs/today.log
  stardust store rm -r s3://bucket/tmp/`,
		Args: cli.RequireArguments(1, -1),
		RunE: func(cmd *cobra.Command, args []string) error {
			remove := removeObject
			if recursive {
				remove = removeObjects
			}
			for _, arg := range args {
				if err := remove(cmd.Context(), e, arg); err != nil {
					return err
				}
			}
			return nil
		},
	}
	cmd.Flags().BoolVarP(&recursive, "recursive", "r", false, "delete everything under the URL")
	return cmd
}

func removeObject(ctx context.Context, e *cli.Env, rawURL string) error {
	return e.WithObject(ctx, rawURL, "", false, func(store objectstore.Store, path objectstore.Path) error {
		if strings.HasSuffix(string(path), "/") || strings.Contains(string(path), "*") { // deleting a missing object succeeds
			if _, err := objectstore.Head(ctx, store, path); errors.Is(err, objectstore.ErrNotFound) {
				return errors.New("no object has exactly this name; -r deletes everything under a prefix")
			}
		}
		return store.Delete(ctx, path)
	})
}

// removeBatch is how many paths a recursive deletion collects before it deletes.
const removeBatch = 1000

func removeObjects(ctx context.Context, e *cli.Env, rawURL string) error {
	if strings.HasSuffix(open.WithoutQuery(rawURL), "//") { // as in s3://bucket/$UNSET/
		return ui.Usagef("%s ends in an empty name; to delete everything above that, remove a slash", open.Redacted(rawURL))
	}
	return e.WithPrefix(ctx, rawURL, false, func(store objectstore.Store) error {
		var removed int64
		for {
			batch, err := firstPaths(ctx, store, removeBatch)
			if err != nil {
				return err
			}
			if len(batch) == 0 {
				e.Printf("%s deleted.\n", formatObjectCount(removed))
				return nil
			}
			for path, err := range objectstore.DeleteAll(ctx, store, slices.Values(batch)) {
				if err != nil {
					return ui.Stopped(ctx, open.AboutStore(path.String(), err), formatObjectCount(removed)+" deleted")
				}
				removed++
			}
		}
	})
}

// firstPaths returns up to limit paths of a store.
func firstPaths(ctx context.Context, store objectstore.Store, limit int) ([]objectstore.Path, error) {
	var paths []objectstore.Path
	for meta, err := range open.Listed(ctx, store) {
		if err != nil {
			return nil, err
		}
		if paths = append(paths, meta.Path); len(paths) == limit {
			break
		}
	}
	return paths, nil
}
