//go:build cgo

package main

// #include "cgo.h"
import "C"

import (
	"errors"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/libstardust/internal/files"
)

const writeFlags = C.STARDUST_EXCLUSIVE | C.STARDUST_APPEND | C.STARDUST_SHARED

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
	at, unpin, err := pinned(p.snapshot)
	if err != nil {
		return fail(err)
	}
	p.objects = at.Objects()
	reader, err := p.openPayload()
	if err != nil {
		unpin()
		return fail(err)
	}
	return hand(into, &stream{content: &fileReader{p.files.Reader(reader), unpin}})
}

func (p place) openPayload() (*stardust.PluginStream, error) {
	r, err := p.resolveFile()
	if err != nil {
		return nil, err
	}
	return p.objects.Open(r.Digest.String())
}

// fileReader is a file that is being read. Its pin keeps the content from a forget in another process.
type fileReader struct {
	*files.Reader
	unpin func()
}

func (f *fileReader) Close() error {
	defer f.unpin()
	return f.Reader.Close()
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
	mode, err := p.writeMode(flags)
	if err != nil {
		return fail(err)
	}
	w, err := p.files.Create(p.path, mode)
	if err != nil {
		return fail(err)
	}
	return hand(into, &stream{content: &fileUpload{w, p}})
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
	mode, err := p.writeMode(flags | C.STARDUST_SHARED)
	if err != nil {
		return fail(err)
	}
	return giveNode(p.files.Write(p.path, source, mode))
}

// writeMode returns what flags mean, if the place can be a file.
func (p place) writeMode(flags C.stardust_flags) (files.Mode, error) {
	_, err := p.resolveFile()
	switch {
	case err != nil && !errors.Is(err, stardust.StatusNotFound):
		return 0, err
	case strings.HasSuffix(p.path, "/"):
		return 0, p.refuse(codeIsDirectory, "names a directory; the path of a file ends in its name")
	case flags&C.STARDUST_EXCLUSIVE != 0:
		return files.Exclusive, nil
	case flags&C.STARDUST_APPEND == 0:
		return files.Replace, nil
	case flags&C.STARDUST_SHARED == 0:
		return files.AppendUnchanged, nil
	}
	return files.Append, nil
}

// fileUpload is a file that is being written, as the content of a stream.
type fileUpload struct {
	*files.Writer
	place place
}

func (f *fileUpload) Finish() (*stardust.Document, error) {
	r, err := f.Writer.Finish()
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
