//go:build cgo

package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"os"
	"sync"
	"sync/atomic"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/spool"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/storage/rewrite"
	"github.com/stardustdb/stardust/internal/storage/seal"
)

// fileWriter is a file that is being written, as the content of a stream.
//
// As long as it is written from start to end, its bytes go into an upload. After that they are the base of a
// rewrite, and the finish uploads them again, which stores only the chunks that have changed.
// The bytes of an append wait in a spool.
type fileWriter struct {
	target objectPath
	ctx    context.Context //nolint:containedctx // the context of the target's tree
	size   atomic.Int64
	batch  *stardust.Batch // the batch that the file will be added to, or nil

	mu      sync.Mutex
	upload  *stardust.Upload
	store   func(*stardust.Upload) (*stardust.Document, error)
	rewrite *rewrite.File   // nil while the file is written from start to end
	written *stardust.File  // the bytes uploaded before the rewrite began, or nil
	base    *stardust.Batch // makes the uploaded bytes readable; never committed
	spool   *spool.Spool    // the appended bytes; nil unless the file is opened to append
	add     func(*io.SectionReader) (*stardust.Document, error)
	// err ends the writer. After a write that failed, the file could only be stored with a gap.
	err error
}

func (w *fileWriter) Size() int64 { return w.size.Load() }

// runOrFail runs a call under the writer's lock. If the call fails, all later calls fail too.
func (w *fileWriter) runOrFail(call func() error) error {
	if w.batch != nil {
		_ = w.batch.Err() // shows that an exclusive batch is not idle; Finish reports its error
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err == nil && w.target.of.closed.Load() {
		w.err = newError(stardust.StatusClosed, "the database is closed")
	}
	if w.err == nil {
		w.err = call()
	}
	return w.err
}

func (w *fileWriter) Write(p []byte) (n int, err error) {
	err = w.runOrFail(func() (err error) {
		switch {
		case w.spool != nil:
			n, err = w.spool.Write(p)
		case w.rewrite != nil:
			n, err = w.rewrite.WriteAt(p, w.Size())
		default:
			n, err = w.upload.Write(p)
		}
		w.size.Add(int64(n))
		return err
	})
	return n, err
}

// withRandomAccess runs a call that needs random access to the file at an offset. The first such call turns the upload into a
// rewrite.
func (w *fileWriter) withRandomAccess(offset int64, call func() error) error {
	if w.spool != nil {
		return w.target.invalidError("", "an append changes only the end of its file")
	}
	if offset < 0 {
		return w.target.invalidError("", "the offset is negative")
	}
	return w.runOrFail(func() (err error) {
		if w.rewrite == nil {
			err = w.beginRewrite()
		}
		if err != nil {
			return err
		}
		defer func() { w.size.Store(w.rewrite.Size()) }()
		return call()
	})
}

// beginRewrite switches from sequential writes to random access. The bytes so far go into a batch, since only a batch
// can read uncommitted content.
func (w *fileWriter) beginRewrite() (err error) {
	if w.Size() > 0 {
		name := rand.Text()
		w.base = w.target.tree().WithContext(payload.WithRewrite(w.ctx)).NewBatch(nil)
		_ = w.base.PutUpload(name, w.upload, nil) // the next call returns its error
		w.written, err = w.base.OpenFile(name)
	}
	if err != nil {
		return err
	}
	cipher := seal.NewKey().Files()
	w.rewrite, err = rewrite.New(w.target.of.dir, cipher, w.written, w.Size())
	if errors.Is(err, fs.ErrPermission) { // a guest may lack the right to create files beside the database
		w.rewrite, err = rewrite.New(os.TempDir(), cipher, w.written, w.Size())
	}
	return err
}

func (w *fileWriter) writeAt(p []byte, offset int64) error {
	return w.withRandomAccess(offset, func() error {
		_, err := w.rewrite.WriteAt(p, offset)
		return err
	})
}

func (w *fileWriter) truncate(size int64) error {
	return w.withRandomAccess(size, func() error { return w.rewrite.Truncate(size) })
}

// ReadAt reads what was written. The offsets of an append count from its first byte.
func (w *fileWriter) ReadAt(p []byte, offset int64) (n int, err error) {
	var failure error // a failed read does not end the writer
	if w.spool != nil && offset >= 0 {
		err = w.runOrFail(func() error {
			n, failure = w.spool.ReadAt(p, offset)
			return nil
		})
	} else {
		err = w.withRandomAccess(offset, func() error {
			n, failure = w.rewrite.ReadAt(p, offset)
			return nil
		})
	}
	return n, cmp.Or(err, failure)
}

func (w *fileWriter) Finish() (*stardust.Document, error) {
	w.target.of.unfinished.remove(w) // from now on, this call tells what has become of the file
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err != nil {
		return nil, w.err
	}
	written, err := w.finish()
	if err == nil {
		w.end("the file has been finished")
	}
	return written, err
}

func (w *fileWriter) finish() (_ *stardust.Document, err error) {
	if w.spool != nil {
		return w.add(w.spool.Reader())
	}
	if w.rewrite != nil {
		_ = w.upload.Close() // this Close cannot fail
		w.upload, err = w.target.tree().Waiting().Upload()
		if err == nil {
			_, err = w.upload.ReadFrom(io.NewSectionReader(w.rewrite, 0, w.Size()))
		}
	}
	if err != nil {
		return nil, err
	}
	return w.store(w.upload)
}

func (w *fileWriter) Close() error {
	w.target.of.unfinished.remove(w)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.end("the stream is closed")
	return nil
}

// end frees all that the writer holds. It may be called again.
func (w *fileWriter) end(why string) {
	w.err = newError(stardust.StatusClosed, why)
	_ = w.upload.Close() // none of these can fail
	if w.spool != nil {
		w.spool.Close()
	}
	if w.rewrite != nil {
		w.rewrite.Close()
	}
	if w.written != nil {
		_ = w.written.Close()
	}
	if w.base != nil {
		_ = w.base.Close()
	}
}

func (w *fileWriter) Read([]byte) (int, error)       { return 0, w.noPositionError() }
func (w *fileWriter) Seek(int64, int) (int64, error) { return 0, w.noPositionError() }

func (w *fileWriter) noPositionError() error {
	return w.target.invalidError("", "the stream writes a file, and has no position; read and write it at offsets")
}
