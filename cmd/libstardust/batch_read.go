//go:build cgo

package main

// #include "cgo.h"
import "C"

import (
	"cmp"
	"io"
)

// readBatch checks the arguments that a batch's reads share, and calls read. Unlike that of an
// edit, an error does not end the batch by itself.
func readBatch(handle C.stardust_batch, path *C.stardust_const_char, read func(*batch, place) (C.stardust_result, error)) C.stardust_result {
	b, err := get[*batch](table, uint64(handle))
	if err != nil {
		return fail(err)
	}
	p, err := b.of.at(path, 0, 0)
	if err != nil {
		return fail(err)
	}
	result, err := read(b, p)
	if err == nil {
		return result
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return failEdit(cmp.Or(b.err, err))
}

//export stardust_batch_stat
func stardust_batch_stat(handle C.stardust_batch, path *C.stardust_const_char) C.stardust_result {
	return readBatch(handle, path, func(b *batch, p place) (C.stardust_result, error) {
		info, err := b.edits.Stat(p.path)
		if err != nil {
			return 0, err
		}
		return giveValue(p.dated(&info)), nil
	})
}

//export stardust_batch_attributes
func stardust_batch_attributes(handle C.stardust_batch, path *C.stardust_const_char) C.stardust_result {
	return readBatch(handle, path, func(b *batch, p place) (C.stardust_result, error) {
		attributes, err := b.edits.Attributes(p.path)
		if err != nil {
			return 0, err
		}
		return give(attributes, nil), nil
	})
}

//export stardust_batch_list
func stardust_batch_list(handle C.stardust_batch, path *C.stardust_const_char) C.stardust_result {
	return readBatch(handle, path, func(b *batch, p place) (C.stardust_result, error) {
		nodes, err := firstNodes(b.edits.List(p.path), 0)
		if err != nil {
			return 0, err
		}
		return giveValue(nodes, nil), nil
	})
}

//export stardust_batch_open_file
func stardust_batch_open_file(handle C.stardust_batch, path *C.stardust_const_char, into *C.stardust_stream) C.stardust_result {
	if into == nil {
		return fail(isNull("stream"))
	}
	return readBatch(handle, path, func(b *batch, p place) (C.stardust_result, error) {
		file, err := b.edits.OpenFile(p.path)
		if err != nil {
			return 0, err
		}
		return hand(into, &stream{content: &fileReader{file, func() {}}}), nil // the batch has the pin
	})
}

//export libstardust_batch_read_file
func libstardust_batch_read_file(handle C.stardust_batch, path *C.stardust_const_char, buffer C.uintptr_t, length C.size_t, into *C.stardust_version) C.stardust_result {
	if into == nil {
		return fail(isNull("version"))
	}
	room, err := view(buffer, length)
	if err != nil {
		return fail(err)
	}
	return readBatch(handle, path, func(b *batch, p place) (C.stardust_result, error) {
		file, err := b.edits.OpenFile(p.path)
		if err != nil {
			return 0, err
		}
		defer file.Close()
		r := file.Info.Record
		if r.Size <= int64(len(room)) {
			_, err = io.ReadFull(file, room[:r.Size])
		}
		if err == nil {
			into.size, into.revision = C.int64_t(r.Size), C.int64_t(r.Revision)
		}
		return 0, err
	})
}
