//go:build cgo

package main

// #include "cgo.h"
import "C"

import (
	"context"
	"errors"
	"io"

	"github.com/stardustdb/stardust"
)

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

func (p objectPath) open(into *C.stardust_stream) C.stardust_result {
	if into == nil {
		return fail(isNull("stream"))
	}
	at, unpin, err := p.tree().WithContext(context.Background()).Pin() // the stream outlasts a bound handle's cancel
	if err != nil {
		return fail(err)
	}
	file, err := at.OpenFile(p.path)
	if err != nil {
		unpin()
		return fail(err)
	}
	return hand(into, &stream{content: &fileReader{file, unpin}})
}

// fileReader is a file that is being read. Its pin keeps the whole revision, as stardust.h promises.
type fileReader struct {
	*stardust.File
	unpin func()
}

//export stardust_stream_verify_digests
func stardust_stream_verify_digests(handle C.stardust_stream) C.stardust_result {
	s, err := openStream(handle)
	if err != nil {
		return fail(err)
	}
	file, byPath := s.content.(*fileReader)
	if byPath {
		file.VerifyDigests()
	}
	return 0
}

func (f *fileReader) Close() error {
	defer f.unpin()
	return f.File.Close()
}

func (f *fileReader) Write([]byte) (int, error)           { return 0, readOnlyStream() }
func (f *fileReader) Finish() (*stardust.Document, error) { return nil, readOnlyStream() }

func readOnlyStream() error {
	return refused(stardust.StatusInvalidArgument, "the stream reads a payload and cannot write one")
}

//export libstardust_db_read_file
func libstardust_db_read_file(handle C.stardust_db, path *C.stardust_const_char, buffer C.uintptr_t, length C.size_t, into *C.stardust_version) C.stardust_result {
	p, err := inDatabase(handle, path, 0, 0)
	if err != nil {
		return fail(err)
	}
	return fail(p.read(buffer, length, into))
}

//export libstardust_snapshot_read_file
func libstardust_snapshot_read_file(handle C.stardust_snapshot, path *C.stardust_const_char, buffer C.uintptr_t, length C.size_t, into *C.stardust_version) C.stardust_result {
	p, err := inSnapshot(handle, path)
	if err != nil {
		return fail(err)
	}
	return fail(p.read(buffer, length, into))
}

//export libstardust_db_read_and_keep
func libstardust_db_read_and_keep(handle C.stardust_db, path *C.stardust_const_char, buffer C.uintptr_t, length C.size_t, version *C.stardust_version, into *C.stardust_snapshot) C.stardust_result {
	failed := stardust_db_snapshot(handle, into)
	if failed != 0 {
		return failed
	}
	failed = libstardust_snapshot_read_file(*into, path, buffer, length, version)
	if failed != 0 {
		stardust_snapshot_release(*into)
		*into = 0
	}
	return failed
}

func (p objectPath) read(buffer C.uintptr_t, length C.size_t, into *C.stardust_version) error {
	if into == nil {
		return isNull("version")
	}
	destination, err := view(buffer, length)
	if err != nil {
		return err
	}
	r, err := p.tree().ReadInto(p.path, destination)
	if err == nil || errors.Is(err, io.ErrShortBuffer) {
		into.size, into.revision = C.int64_t(r.Size), C.int64_t(r.Revision)
		return nil
	}
	return err
}
