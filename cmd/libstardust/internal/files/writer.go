package files

import (
	"io"
	"sync"
	"sync/atomic"

	"github.com/stardustdb/stardust"
)

// Writer is a file that is written from start to end. Nothing changes before Finish. Its calls
// take turns. The caller closes it.
type Writer struct {
	files   *Files
	name    string
	mode    Mode
	old     stardust.Record // of an append: the file when it began, or zero
	options *stardust.PutOptions
	written atomic.Int64

	mu     sync.Mutex
	spool  spool
	upload *stardust.Upload // nil while the spool has the content; else it has a slot
	// err ends the writer. After a write that failed, the file could only be stored with a gap.
	err error
}

// Create begins the file at a path. It returns the errors of [stardust.Tree.CheckPut].
func (f *Files) Create(name string, mode Mode) (*Writer, error) {
	w := &Writer{files: f, name: name, mode: mode, spool: spool{dirs: f.spoolDirs}}
	w.options = &stardust.PutOptions{Parents: true, New: mode == Exclusive}
	if err := f.tree.CheckPut(name, w.options); err != nil {
		return nil, err
	}
	if w.appends() {
		var err error
		if w.old, w.options, err = f.present(name); err != nil {
			return nil, err
		}
	}
	return w, nil
}

func (w *Writer) appends() bool { return w.mode == Append || w.mode == AppendUnchanged }

// Size returns how many bytes were written, and of an append also those that the file had when
// it began.
func (w *Writer) Size() int64 { return w.old.Size + w.written.Load() }

// Write implements io.Writer. After an error the writer can only be closed.
func (w *Writer) Write(p []byte) (n int, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err == nil {
		n, w.err = w.write(p)
		w.written.Add(int64(n))
	}
	return n, w.err
}

func (w *Writer) write(p []byte) (int, error) {
	if w.files.closed.Load() {
		return 0, closed("the database is closed")
	}
	if w.upload == nil && !w.appends() && w.spool.size+int64(len(p)) > spoolMemory {
		if err := w.leaveSpool(); err != nil {
			return 0, err
		}
	}
	if w.upload == nil {
		return w.spool.Write(p)
	}
	return waitingWriter{w.files, w.upload}.Write(p)
}

// leaveSpool moves the content to an upload, if one can begin now.
func (w *Writer) leaveSpool() error {
	select {
	case w.files.openUploads <- struct{}{}:
	default:
		return nil
	}
	upload, err := w.files.tree.Upload()
	if err != nil { // such as a hold of writes, which may be over by the time of Finish
		<-w.files.openUploads
		return nil
	}
	w.upload = upload
	defer w.spool.close()
	return w.files.copy(upload, w.spool.content(), w.spool.size)
}

// Finish commits the file and returns its record. It returns the errors of
// [stardust.Tree.PutUpload], and may be called again when that may.
func (w *Writer) Finish() (written stardust.Record, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.err != nil:
		return written, w.err
	case w.upload != nil:
		written, err = w.files.finish(w.name, w.upload, w.options)
	default:
		written, err = w.commit(w.spool.content, w.spool.size)
	}
	if err == nil {
		w.end(closed("the file has been committed"))
	}
	return written, err
}

// commit stores content of a size that is at hand, and can be read more than once.
func (w *Writer) commit(content func() io.Reader, size int64) (stardust.Record, error) {
	if w.mode == Append {
		return w.files.appendTo(w.name, content, size)
	}
	return w.files.store(w.name, w.old, content(), size, w.options)
}

// Close discards what was not committed. It may be called again, and returns nil.
func (w *Writer) Close() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.end(closed("the stream is closed"))
	return nil
}

// end frees what the writer holds, and makes later calls return an error.
func (w *Writer) end(err error) {
	w.err = err
	w.spool.close()
	if w.upload != nil {
		_ = w.upload.Close() // always nil
		w.upload = nil
		<-w.files.openUploads
	}
}

func closed(message string) error {
	return &stardust.Error{Status: stardust.StatusClosed, Message: message}
}
