//go:build cgo

package main

// #include "cgo.h"
import "C"

import (
	"cmp"
	"encoding/hex"
	"errors"
	"time"
	"unsafe"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/db/query"
	"github.com/stardustdb/stardust/internal/nodes"
)

// nodeReader has the reads that a database, a snapshot and a batch have in common.
type nodeReader interface {
	Stat(path string) (stardust.FileInfo, error)
	OpenFile(path string) (*stardust.File, error)
}

// beginSearch begins a search in a view, which is a batch or a tree. The caller closes the search.
func beginSearch(view nodeReader, path string, filter stardust.Filter, options *stardust.FindOptions) (*core.Search, error) {
	var given query.Options
	if options != nil {
		given = query.Options(*options)
	}
	edits, isBatch := view.(*stardust.Batch)
	if isBatch {
		return (*core.Batch)(edits).Search(path, filter, given)
	}
	return core.Tree(view.(stardust.Tree)).Search(path, filter, given)
}

// readView resolves the handle of a database, a snapshot or a batch, checks the path, and calls read.
func readView(handle C.stardust_view, path *C.stardust_const_char, read func(nodeReader, objectPath) error) C.stardust_result {
	var p objectPath
	var err error
	switch kindOf(uint64(handle)) { //nolint:exhaustive // pathInDatabase refuses the rest
	case kindBatch:
		return readBatch(handle, path, func(b *batch, p objectPath) (C.stardust_result, error) { return 0, read(b.edits, p) })
	case kindSnapshot:
		p, err = pathInSnapshot(handle, path)
	default:
		p, err = pathInDatabase(handle, path, 0, 0)
	}
	if err != nil {
		return fail(err)
	}
	return fail(read(p.tree(), p))
}

//export stardust_stat
func stardust_stat(handle C.stardust_view, path *C.stardust_const_char, flags C.stardust_flags, into *C.stardust_node) C.stardust_result {
	if into == nil {
		return fail(nullArgumentError("node"))
	}
	if err := checkFlags(flags, C.STARDUST_IF_EXISTS); err != nil {
		return fail(err)
	}
	return readView(handle, path, func(view nodeReader, p objectPath) error {
		info, err := view.Stat(p.path)
		if flags != 0 && isAbsent(err) {
			*into = C.stardust_node{}
			return nil
		}
		if err != nil {
			return err
		}
		dated, err := p.withModTime(&info)
		if err == nil {
			setNode(into, &info.Record, dated.Modified)
		}
		if info.IsSymlink() {
			into.kind = C.STARDUST_KIND_SYMLINK
		}
		return err
	})
}

// isAbsent reports whether a read has failed only because nothing has its path.
func isAbsent(err error) bool {
	e, known := errors.AsType[*stardust.Error](err)
	_, ofEdit := errors.AsType[*stardust.EditError](err)
	return known && !ofEdit && e.Status == stardust.StatusNotFound && e.Code == ""
}

func setNode(into *C.stardust_node, r *stardust.Record, modified time.Time) {
	*into = C.stardust_node{
		entity: C.int64_t(r.Entity), parent: C.int64_t(r.Parent), revision: C.int64_t(r.Revision), size: C.int64_t(r.Size),
		kind: C.STARDUST_KIND_DIRECTORY,
	}
	if r.Kind == stardust.KindFile {
		into.kind = C.STARDUST_KIND_FILE
		hex.Encode(bytesOfCharArray(into.digest[:]), r.Digest[:])
	}
	if !modified.IsZero() {
		into.seconds, into.nanoseconds = C.int64_t(modified.Unix()), C.int32_t(modified.Nanosecond())
		var text [len(into.modified)]byte // not in place: AppendFormat leaves trimmed digits behind its result
		copy(bytesOfCharArray(into.modified[:]), modified.AppendFormat(text[:0], time.RFC3339Nano))
	}
}

func bytesOfCharArray(array []C.char) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(&array[0])), len(array))
}

//export libstardust_list
func libstardust_list(handle C.stardust_view, path, after *C.stardust_const_char, limit C.size_t, flags C.stardust_flags, buffer C.uintptr_t, length C.size_t, into *C.stardust_listing) C.stardust_result {
	if into == nil {
		return fail(nullArgumentError("listing"))
	}
	destination, badBuffer := callerBytes(buffer, length)
	if err := cmp.Or(badBuffer, checkFlags(flags, C.STARDUST_NAMES)); err != nil {
		return fail(err)
	}
	return readView(handle, path, func(view nodeReader, p objectPath) error {
		children := p.tree().ListAfter(p.path, C.GoString(after))
		edits, isBatch := view.(*stardust.Batch)
		if isBatch {
			children = edits.ListPage(p.path, C.GoString(after), pageSize(limit))
		}
		var structures, names []byte
		var count C.size_t
		var n C.stardust_node
		for r, err := range children {
			if err != nil {
				return err
			}
			if flags == 0 {
				setNode(&n, &r, time.Time{})
				structures = append(structures, unsafe.Slice((*byte)(unsafe.Pointer(&n)), unsafe.Sizeof(n))...)
			}
			names = append(append(names, r.Name...), 0)
			count++
			if count == limit {
				break
			}
		}
		into.count, into.size = count, C.size_t(len(structures)+len(names))
		if into.size <= length {
			copy(destination[copy(destination, structures):], names)
		}
		return nil
	})
}

//export stardust_db_attributes
func stardust_db_attributes(handle C.stardust_db, entity C.int64_t) C.stardust_result {
	d, err := databaseOf(handle)
	if err != nil {
		return fail(err)
	}
	return newResult(nodes.LatestAttributes(d.db, int64(entity)))
}

//export stardust_snapshot_attributes
func stardust_snapshot_attributes(handle C.stardust_snapshot, entity C.int64_t) C.stardust_result {
	s, err := lookUpHandle[*snapshot](table, uint64(handle))
	if err != nil {
		return fail(err)
	}
	return newResult(nodes.Attributes(s.view.Tree(), int64(entity)))
}

//export stardust_db_patch
func stardust_db_patch(handle C.stardust_db, entity C.int64_t, patch C.stardust_document, expectedRevision C.int64_t) C.stardust_result {
	d, err := databaseOf(handle)
	if err != nil {
		return fail(err)
	}
	given, err := borrowDocument(patch, false)
	if err != nil {
		return fail(err)
	}
	return d.run(func() C.stardust_result {
		return newResult(nodes.Patch(d.db.Tree().WithContext(d.ctx), int64(entity), given, int64(expectedRevision)))
	})
}

//export stardust_db_path_attributes
func stardust_db_path_attributes(handle C.stardust_db, path *C.stardust_const_char) C.stardust_result {
	p, err := pathInDatabase(handle, path, 0, 0)
	if err != nil {
		return fail(err)
	}
	return newResult(p.tree().Attributes(p.path))
}

//export stardust_snapshot_path_attributes
func stardust_snapshot_path_attributes(handle C.stardust_snapshot, path *C.stardust_const_char) C.stardust_result {
	p, err := pathInSnapshot(handle, path)
	if err != nil {
		return fail(err)
	}
	return newResult(p.tree().Attributes(p.path))
}

//export stardust_db_patch_path
func stardust_db_patch_path(handle C.stardust_db, path *C.stardust_const_char, patch C.stardust_document, expectedRevision C.int64_t) C.stardust_result {
	p, err := pathInDatabase(handle, path, 0, 0)
	if err != nil {
		return fail(err)
	}
	given, err := borrowDocument(patch, false)
	if err != nil {
		return fail(err)
	}
	options := &stardust.PatchOptions{ExpectedRevision: int64(expectedRevision)}
	return p.of.run(func() C.stardust_result { return newResult(p.tree().Patch(p.path, given, options)) })
}
