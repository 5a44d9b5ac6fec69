package files

import (
	"bytes"
	"context"
	"errors"
	"hash/maphash"
	"io"
	"os"
	"path"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/memorywait"
	"github.com/stardustdb/stardust/internal/tree"
)

// CodeIsDirectory is the code of the error for a directory where a file must be.
const CodeIsDirectory = "is_a_directory"

const (
	// buffer is the most memory, in bytes, that an upload or a read of a chunk needs.
	buffer = 4 << 20
	// piece is how many bytes are copied at a time.
	piece = 256 << 10
)

// Mode says what a write does with a file that exists.
type Mode int

// The modes of a write. Each makes the file and its directories if they are missing.
const (
	Replace Mode = iota
	Exclusive
	// Append writes behind what the file has when the write is committed.
	Append
	// AppendUnchanged is Append, but fails if the file has changed since the write began.
	AppendUnchanged
)

// Files reads and writes the files of one database. It may be used concurrently.
type Files struct {
	tree      stardust.Tree
	spoolDirs []string
	patience  context.Context //nolint:containedctx // bounds no call, only its waits for memory
	closed    atomic.Bool

	// Each has a token for every slot that is taken.
	openUploads, spoolUploads chan struct{}

	// Appends to one path take turns, or all but one would do their work in vain.
	appending [64]sync.Mutex
	seed      maphash.Seed
}

// New returns the files of a database that was opened at a path, with a memory budget in bytes.
func New(db *stardust.DB, file string, budget int64) *Files {
	patience := context.Background()
	if budget < 2*buffer {
		var giveUp context.CancelFunc
		patience, giveUp = context.WithCancel(patience)
		giveUp() // what such a budget refuses may never fit
	}
	spoolDirs := []string{os.TempDir()}
	if absolute, err := filepath.Abs(file); err == nil {
		spoolDirs = []string{filepath.Dir(absolute), os.TempDir()} // the first has room for the content anyway
	}
	return &Files{
		tree: db.Tree(), spoolDirs: spoolDirs, patience: patience, seed: maphash.MakeSeed(),
		openUploads:  make(chan struct{}, max(budget/2/buffer-2, 0)),
		spoolUploads: make(chan struct{}, max(budget/8/buffer, 1)), // two buffers each, for an append
	}
}

// Close makes writers refuse further bytes. Call it when the database closes.
func (f *Files) Close() { f.closed.Store(true) }

// Write stores data as the file at a path, in one commit. Its errors are those of [Files.Create]
// and [Writer.Finish].
func (f *Files) Write(name string, data []byte, mode Mode) (stardust.Record, error) {
	w, err := f.Create(name, mode)
	if err != nil {
		return stardust.Record{}, err
	}
	return w.commit(func() io.Reader { return bytes.NewReader(data) }, int64(len(data)))
}

// present returns the file at a path, and the condition that it is still so at a commit. The
// record is zero if there is none.
func (f *Files) present(name string) (stardust.Record, *stardust.PutOptions, error) {
	old, err := f.tree.Resolve(name)
	switch {
	case errors.Is(err, stardust.StatusNotFound):
		return stardust.Record{}, &stardust.PutOptions{Parents: true, New: true}, nil
	case err != nil:
		return old, nil, err
	case old.Kind != stardust.KindFile:
		return old, nil, &stardust.Error{
			Status: stardust.StatusInvalidArgument, Code: CodeIsDirectory, Message: "path " + tree.Quote(name) + ": is a directory",
		}
	}
	return old, &stardust.PutOptions{Parents: true, ExpectedRevision: old.Revision}, nil
}

// appendTo commits what the file at a path has now, followed by new content of a size.
func (f *Files) appendTo(name string, content func() io.Reader, size int64) (stardust.Record, error) {
	turn := &f.appending[maphash.String(f.seed, path.Clean("/"+name))%uint64(len(f.appending))]
	turn.Lock()
	defer turn.Unlock()
	for {
		old, unchanged, err := f.present(name)
		if err != nil {
			return stardust.Record{}, err
		}
		written, err := f.store(name, old, content(), size, unchanged)
		if !overtaken(err) {
			return written, err
		}
		if now, _, failed := f.present(name); failed == nil && now == old {
			return written, err // nobody came between, so another try would end alike
		}
	}
}

// overtaken reports whether an error may be due to another write of the same path.
func overtaken(err error) bool {
	e, ok := errors.AsType[*stardust.Error](err)
	return ok && (e.Code == stardust.CodeStaleRevision || e.Code == stardust.CodeNameTaken || e.Status == stardust.StatusNotFound)
}

// store commits the content of old, if that is a file, followed by new content of a size.
func (f *Files) store(name string, old stardust.Record, content io.Reader, size int64, options *stardust.PutOptions) (stardust.Record, error) {
	if old.Size+size > spoolMemory {
		f.spoolUploads <- struct{}{}
		defer func() { <-f.spoolUploads }()
	}
	upload, err := f.begin()
	if err != nil {
		return stardust.Record{}, err
	}
	defer upload.Close()
	if old.Size > 0 {
		payload, err := f.tree.Open(old.Digest)
		if err != nil {
			return stardust.Record{}, err
		}
		defer payload.Close()
		content = io.MultiReader(io.NewSectionReader(waitingReader{f, payload}, 0, old.Size), content)
	}
	if err := f.copy(upload, content, old.Size+size); err != nil {
		return stardust.Record{}, err
	}
	return f.finish(name, upload, options)
}

func (f *Files) begin() (upload *stardust.Upload, err error) {
	err = memorywait.Retry(f.patience, func() (err error) {
		upload, err = f.tree.Upload()
		return err
	})
	return upload, err
}

func (f *Files) copy(to *stardust.Upload, from io.Reader, size int64) error {
	if size == 0 {
		return nil
	}
	if whole, ok := from.(*bytes.Reader); ok {
		_, err := whole.WriteTo(waitingWriter{f, to}) // without a copy
		return err
	}
	// The struct hides WriteTo, with which a MultiReader would copy in smaller pieces.
	_, err := io.CopyBuffer(waitingWriter{f, to}, struct{ io.Reader }{from}, make([]byte, min(size, piece)))
	return err
}

func (f *Files) finish(name string, upload *stardust.Upload, options *stardust.PutOptions) (written stardust.Record, err error) {
	err = memorywait.Retry(f.patience, func() (err error) {
		written, err = f.tree.PutUpload(name, upload, options)
		return err
	})
	return written, err
}

// waitingWriter is an upload whose writes wait for memory.
type waitingWriter struct {
	files  *Files
	upload *stardust.Upload
}

func (w waitingWriter) Write(p []byte) (int, error) {
	return memorywait.Write(w.files.patience, w.upload, p)
}
