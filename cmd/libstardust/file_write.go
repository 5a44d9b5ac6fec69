//go:build cgo

package main

// #include "cgo.h"
import "C"

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/libstardust/internal/appends"
	"github.com/stardustdb/stardust/internal/spool"
)

const writeFlags = C.STARDUST_EXCLUSIVE | C.STARDUST_APPEND | C.STARDUST_SHARED

func putOptions(flags C.stardust_flags, expected, entity C.int64_t) *stardust.PutOptions {
	return &stardust.PutOptions{Parents: true, New: flags&C.STARDUST_EXCLUSIVE != 0, ExpectedRevision: int64(expected), ExpectedEntity: int64(entity)}
}

//export libstardust_db_write_file
func libstardust_db_write_file(handle C.stardust_db, path *C.stardust_const_char, data C.uintptr_t, length C.size_t, flags C.stardust_flags, expected, entity C.int64_t) C.stardust_result {
	p, err := inDatabase(handle, path, flags, writeFlags)
	if err != nil {
		return fail(err)
	}
	source, err := p.of.keep(data, length)
	if err != nil {
		return fail(err)
	}
	return p.of.run(func() C.stardust_result { return p.write(source, flags, expected, entity) })
}

func (p place) write(source []byte, flags C.stardust_flags, expected, entity C.int64_t) C.stardust_result {
	var written stardust.Record
	var err error
	options := putOptions(flags, expected, entity)
	if flags&C.STARDUST_APPEND != 0 {
		written, err = p.of.appender.Append(p.of.ctx, p.path, io.NewSectionReader(bytes.NewReader(source), 0, int64(len(source))), *options)
	} else {
		written, err = p.tree().WriteFile(p.path, source, options)
	}
	return giveNode(written, p.putError(err, expected))
}

// putError gives the refusal of a put the codes of the other calls by path.
func (p place) putError(err error, expected C.int64_t) error {
	if expected != 0 && errors.Is(err, stardust.StatusNotFound) {
		return &stardust.Error{Status: stardust.StatusConflict, Code: stardust.CodeStaleRevision, Message: asError(err).Message}
	}
	if !errors.Is(err, stardust.StatusInvalidArgument) {
		return err
	}
	_, precise := p.resolveFile()
	switch {
	case errors.Is(precise, stardust.StatusInvalidArgument):
		return precise
	case strings.HasSuffix(p.path, "/"):
		return p.refuse(stardust.CodeIsDirectory, "names a directory; the path of a file ends in its name")
	}
	return err
}

//export stardust_db_create_file
func stardust_db_create_file(handle C.stardust_db, path *C.stardust_const_char, flags C.stardust_flags, into *C.stardust_stream) C.stardust_result {
	return stardust_db_create_file_if(handle, path, flags, 0, into)
}

//export stardust_db_create_file_if
func stardust_db_create_file_if(handle C.stardust_db, path *C.stardust_const_char, flags C.stardust_flags, expected C.int64_t, into *C.stardust_stream) C.stardust_result {
	return stardust_db_create_file_if_entity(handle, path, flags, expected, 0, into)
}

//export stardust_db_create_file_if_entity
func stardust_db_create_file_if_entity(handle C.stardust_db, path *C.stardust_const_char, flags C.stardust_flags, expected, entity C.int64_t, into *C.stardust_stream) C.stardust_result {
	if into == nil {
		return fail(isNull("stream"))
	}
	p, err := inDatabase(handle, path, flags, writeFlags)
	if err != nil {
		return fail(err)
	}
	options := putOptions(flags, expected, entity)
	var w *fileWriter
	err = p.tree().CheckPut(p.path, options)
	switch {
	case err != nil:
	case flags&C.STARDUST_APPEND != 0:
		w, err = p.newAppend(options, flags&C.STARDUST_SHARED != 0)
	default:
		w, err = p.newUpload(func(u *stardust.Upload) (*stardust.Document, error) {
			written, err := p.tree().PutUpload(p.path, u, options)
			return nodeDocument(written, p.putError(err, expected))
		})
	}
	if err != nil {
		return fail(p.putError(err, expected))
	}
	return hand(into, &stream{content: w, of: p.of})
}

// newUpload returns the writer of a whole file.
func (p place) newUpload(finish func(*stardust.Upload) (*stardust.Document, error)) (*fileWriter, error) {
	u, err := p.tree().Waiting().Upload()
	return &fileWriter{
		place: p, to: u,
		free:   func() { _ = u.Close() }, // always nil
		finish: func() (*stardust.Document, error) { return finish(u) },
	}, err
}

// newAppend returns a writer whose bytes wait in a spool. Unless it is shared, it fails if the file changes meanwhile.
func (p place) newAppend(options *stardust.PutOptions, shared bool) (*fileWriter, error) {
	old, err := p.resolveFile()
	if err != nil && !errors.Is(err, stardust.StatusNotFound) {
		return nil, err
	}
	expected := C.int64_t(options.ExpectedRevision)
	if !shared {
		appends.RequireUnchanged(options, old)
	}
	more := spool.In(p.of.dir)
	w := &fileWriter{place: p, to: more, free: more.Close, finish: func() (*stardust.Document, error) {
		written, err := p.of.appender.Append(p.of.ctx, p.path, more.Reader(), *options)
		return nodeDocument(written, p.putError(err, expected))
	}}
	w.size.Store(old.Size)
	return w, nil
}

// fileWriter is a file that is written from start to end, as the content of a stream.
type fileWriter struct {
	place  place
	to     io.Writer
	finish func() (*stardust.Document, error)
	free   func() // may be called again
	size   atomic.Int64

	mu sync.Mutex
	// err ends the writer. After a write that failed, the file could only be stored with a gap.
	err error
}

func (w *fileWriter) Size() int64 { return w.size.Load() }

func (w *fileWriter) Write(p []byte) (n int, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err == nil && w.place.of.closed.Load() {
		w.err = refused(stardust.StatusClosed, "the database is closed")
	}
	if w.err == nil {
		n, w.err = w.to.Write(p)
		w.size.Add(int64(n))
	}
	return n, w.err
}

func (w *fileWriter) Finish() (*stardust.Document, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err != nil {
		return nil, w.err
	}
	written, err := w.finish()
	if err == nil {
		w.err = refused(stardust.StatusClosed, "the file has been finished")
		w.free()
	}
	return written, err
}

func (w *fileWriter) Close() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.err = refused(stardust.StatusClosed, "the stream is closed")
	w.free()
	return nil
}

func (w *fileWriter) Read([]byte) (int, error)          { return 0, w.writeOnly() }
func (w *fileWriter) ReadAt([]byte, int64) (int, error) { return 0, w.writeOnly() }
func (w *fileWriter) Seek(int64, int) (int64, error)    { return 0, w.writeOnly() }

func (w *fileWriter) writeOnly() error {
	return w.place.refuse("", "the stream writes the file from start to end, and can neither read nor seek")
}
