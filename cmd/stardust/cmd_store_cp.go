package main

import (
	"context"
	"errors"
	"io"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/file"
)

func newStoreCpCommand(e *env) *cobra.Command {
	var recursive bool
	cmd := &cobra.Command{
		Use:   "cp FROM-URL TO-URL",
		Short: "Copy objects from one store to another",
		Long: `Copy an object, with its attributes, from one store to another or within one. If
TO-URL ends in a slash, the object's name is appended. With --recursive, everything
under FROM-URL is copied under TO-URL.`,
		Example: `  stardust store cp s3://bucket/a.bin file:///tmp/a.bin
  stardust store cp -r s3://bucket/db file:///backup/db`,
		Args: arguments(2, 2),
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

func copyOne(ctx context.Context, e *env, fromURL, toURL string) error {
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

func copyAll(ctx context.Context, e *env, fromURL, toURL string) error {
	unlisted := make(map[string]error)
	source := file.Options{MustExist: true, Unlisted: func(name string, reason error) { unlisted[name] = reason }}
	return e.WithPrefixOptions(ctx, fromURL, source, func(from objectstore.Store) error {
		return e.WithPrefix(ctx, toURL, true, func(to objectstore.Store) error {
			if lies(to.String(), from.String()) {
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
				e.Printf("%s copied (%s).\n", objects(count), ui.Size(size))
				err = open.AboutStore(fromURL, reportUnlisted(e, unlisted))
			}
			if err == nil && count == 0 {
				e.Notice("there is nothing under %s; without --recursive one object is copied", e.Name(open.Redacted(fromURL)))
			}
			return ui.Stopped(ctx, err, objects(count)+" copied; the same command copies everything again")
		})
	})
}

// lies reports whether one store is another, or a part of it.
func lies(inner, outer string) bool {
	innerPath, innerEndpoint, _ := strings.Cut(inner, "?endpoint=")
	outerPath, outerEndpoint, _ := strings.Cut(outer, "?endpoint=")
	return innerEndpoint == outerEndpoint && strings.HasPrefix(innerPath+"/", outerPath+"/")
}

// checkOverlap refuses a copy into an enclosing place if it would write into its own source,
// as that of a/a/x from a/ to the top does.
func checkOverlap(ctx context.Context, from, to objectstore.Store) error {
	if !lies(from.String(), to.String()) {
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
func reportUnlisted(e *env, unlisted map[string]error) error {
	if len(unlisted) == 0 {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(unlisted)) {
		e.Notice("not copied: %s: %v", ui.Quote(name), unlisted[name])
	}
	return errors.New(ui.Plural(int64(len(unlisted)), "file or directory has a name", "files or directories have names") + " that no object can have")
}

// copier copies objects from one store to another and tells a bar.
type copier struct {
	from    objectstore.Store
	fromURL string
	to      objectstore.Store
	toURL   string
	bar     *ui.Bar
}

// copyAll copies everything, several objects at a time, and returns how many
// were.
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
		return open.AboutStore(c.name(c.fromURL, source), err)
	}
	defer result.Body.Close()
	body := &sourceReader{r: c.bar.Reader(result.Body)}
	size := result.Meta.Size
	if size <= multipartSize {
		_, err = c.to.Put(ctx, target, objectstore.Stream(body, size), &objectstore.PutOptions{Attributes: result.Attributes})
	} else {
		w := partWriter{store: c.to, path: target, attributes: result.Attributes}
		err = w.stream(ctx, body, func(int) int64 { return partSizeOf(size) })
	}
	if body.err != nil {
		return open.AboutStore(c.name(c.fromURL, source), body.err)
	}
	return open.AboutStore(c.name(c.toURL, target), err)
}

// name returns a URL for a message, with the object when the URL covers several
// objects.
func (c copier) name(rawURL string, path objectstore.Path) string {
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
