//go:build cgo

package main

// #include "cgo.h"
import "C"

import (
	"errors"
	"strings"
	"sync"

	"github.com/stardustdb/stardust"
)

const writeFlags = C.STARDUST_EXCLUSIVE | C.STARDUST_APPEND

//export stardust_db_open_file
func stardust_db_open_file(handle C.stardust_db, path *C.stardust_const_char, into *C.stardust_stream) C.stardust_result {
	p, err := inDatabase(handle, path, 0, 0)
	if err != nil {
		return fail(err)
	}
	return p.open(into)
}

//export stardust_snapshot_open_file
func stardust_snapshot_open_file(handle C.stardust_snapshot, path *C.stardust_const_char, into *C.stardust_stream) C.stardust_result {
	p, err := inSnapshot(handle, path)
	if err != nil {
		return fail(err)
	}
	return p.open(into)
}

func (p place) open(into *C.stardust_stream) C.stardust_result {
	if into == nil {
		return fail(isNull("stream"))
	}
	r, err := p.resolveFile()
	if err != nil {
		return fail(err)
	}
	reader, err := p.objects.Open(r.Digest.String())
	if err != nil {
		return fail(err)
	}
	return hand(into, &stream{content: reader})
}

//export stardust_db_create_file
func stardust_db_create_file(handle C.stardust_db, path *C.stardust_const_char, flags C.stardust_flags, into *C.stardust_stream) C.stardust_result {
	if into == nil {
		return fail(isNull("stream"))
	}
	p, err := inDatabase(handle, path, flags, writeFlags)
	if err != nil {
		return fail(err)
	}
	f, err := p.create(flags)
	if err != nil {
		return fail(err)
	}
	return hand(into, &stream{content: f})
}

//export libstardust_db_write_file
func libstardust_db_write_file(handle C.stardust_db, path *C.stardust_const_char, data C.uintptr_t, length C.size_t, flags C.stardust_flags) C.stardust_result {
	p, err := inDatabase(handle, path, flags, writeFlags)
	if err != nil {
		return fail(err)
	}
	source, err := view(data, length)
	if err != nil {
		return fail(err)
	}
	for {
		written, err := p.write(source, flags)
		overtaken := err != nil && (asError(err).Code == stardust.CodeStaleRevision || asError(err).Code == stardust.CodeNameTaken)
		if flags != C.STARDUST_APPEND || !overtaken {
			return give(written, err)
		}
	}
}

func (p place) write(data []byte, flags C.stardust_flags) (*stardust.Document, error) {
	f, err := p.create(flags)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if _, err := f.Write(data); err != nil {
		return nil, err
	}
	return f.Finish()
}

// fileUpload is an upload that gets its name in the commit that publishes it.
type fileUpload struct {
	*stardust.Upload
	place   place
	options stardust.PutOptions

	mu sync.Mutex
	// failed is the error of a write. C is not told how much of that arrived, so the file
	// could only be stored with a gap.
	failed error
}

func (p place) create(flags C.stardust_flags) (*fileUpload, error) {
	old, err := p.resolveFile()
	exists := err == nil
	switch {
	case !exists && !errors.Is(err, stardust.StatusNotFound):
		return nil, err
	case strings.HasSuffix(p.path, "/"):
		return nil, p.refuse(codeIsDirectory, "names a directory; the path of a file ends in its name")
	}
	f := &fileUpload{place: p, options: stardust.PutOptions{Parents: true}}
	switch {
	case flags&C.STARDUST_EXCLUSIVE != 0, flags&C.STARDUST_APPEND != 0 && !exists:
		f.options.New = true
	case flags&C.STARDUST_APPEND != 0:
		f.options.ExpectedRevision = old.Revision
	}
	if err := p.tree().CheckPut(p.path, &f.options); err != nil {
		return nil, err
	}
	if f.Upload, err = p.tree().Upload(); err != nil {
		return nil, err
	}
	if f.options.ExpectedRevision != 0 {
		if err := f.copyPayload(old.Digest); err != nil {
			return nil, errors.Join(err, f.Close())
		}
	}
	return f, nil
}

func (f *fileUpload) copyPayload(digest stardust.Digest) error {
	reader, err := f.place.tree().Open(digest)
	if err != nil {
		return err
	}
	defer reader.Close()
	_, err = f.ReadFrom(reader)
	return err
}

func (f *fileUpload) Write(p []byte) (n int, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.failed == nil {
		n, f.failed = f.Upload.Write(p)
	}
	return n, f.failed
}

func (f *fileUpload) Finish() (*stardust.Document, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.failed != nil {
		return nil, f.failed
	}
	r, err := f.place.tree().PutUpload(f.place.path, f.Upload, &f.options)
	if err != nil {
		return nil, err
	}
	return documentOf(node(r))
}

func (f *fileUpload) Read([]byte) (int, error)          { return 0, f.writeOnly() }
func (f *fileUpload) ReadAt([]byte, int64) (int, error) { return 0, f.writeOnly() }
func (f *fileUpload) Seek(int64, int) (int64, error)    { return 0, f.writeOnly() }

func (f *fileUpload) writeOnly() error {
	return f.place.refuse("", "the stream writes the file from start to end, and can neither read nor seek")
}
