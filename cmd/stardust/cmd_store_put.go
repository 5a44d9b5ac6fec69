package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/objectstore"
)

func newStorePutCommand(e *env) *cobra.Command {
	var create bool
	cmd := &cobra.Command{
		Use:   "put LOCAL URL",
		Short: "Copy a file, or standard input with -, to an object",
		Long: `Copy the local file LOCAL, or standard input with -, to the object at URL. If URL
ends in a slash, the file's name is appended. An existing object is overwritten
unless --create is given. The write is atomic.`,
		Example: `  stardust store put today.log s3://bucket/logs/
  stardust store put - s3://bucket/lock --create </dev/null`,
		Args: arguments(2, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			return uploadObject(cmd.Context(), e, args[0], args[1], create)
		},
	}
	cmd.Flags().BoolVar(&create, "create", false, "fail if the object already exists")
	return cmd
}

// uploadObject copies a local file to an object.
func uploadObject(ctx context.Context, e *env, local, rawURL string, create bool) error {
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
			err := w.unknown(ctx, interruptible(ctx, e.In))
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
		if info.Size() == 0 { // as the files of /proc claim
			err = w.unknown(ctx, file)
		} else {
			err = w.file(ctx, file, info.Size())
		}
		w.bar.Done(w.bar.Count())
		return ui.Stopped(ctx, err, "nothing was stored")
	})
}

// file writes the first size bytes of r: in one request, or in parts.
func (w *partWriter) file(ctx context.Context, r io.ReaderAt, size int64) error {
	if size > multipartSize {
		return w.sections(ctx, r, size)
	}
	return w.whole(ctx, objectstore.ReaderAt(r, size))
}

// unknown writes what r yields, which may be more than fits into one request.
func (w *partWriter) unknown(ctx context.Context, r io.Reader) error {
	data, err := io.ReadAll(io.LimitReader(r, multipartSize+1))
	if err != nil {
		return err
	}
	if len(data) <= multipartSize {
		return w.whole(ctx, objectstore.Bytes(data))
	}
	return w.stream(ctx, io.MultiReader(bytes.NewReader(data), r), growingPartSize)
}

// whole writes an object in one request.
func (w *partWriter) whole(ctx context.Context, body objectstore.Body) error {
	_, err := w.store.Put(ctx, w.path, body, &objectstore.PutOptions{Mode: w.mode, Attributes: w.attributes})
	if err == nil && w.bar != nil {
		w.bar.Add(body.Size())
	}
	return err
}

// Objects above multipartSize are written in parts of at least partSize, a few at
// a time.
const (
	multipartSize = 64 << 20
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

// sections writes the first size bytes of r.
func (w *partWriter) sections(ctx context.Context, r io.ReaderAt, size int64) error {
	step := partSizeOf(size)
	return w.upload(ctx, func(ctx context.Context, put func(number int, body objectstore.Body)) error {
		for number, off := 1, int64(0); off < size && ctx.Err() == nil; number, off = number+1, off+step {
			n := min(step, size-off)
			put(number, objectstore.ReaderAt(io.NewSectionReader(r, off, n), n))
		}
		return ctx.Err()
	})
}

// stream writes everything that r yields, in parts of the sizes that sizeOf
// gives for their numbers, which begin with 1.
func (w *partWriter) stream(ctx context.Context, r io.Reader, sizeOf func(number int) int64) error {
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

// maxParts is S3's limit.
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
