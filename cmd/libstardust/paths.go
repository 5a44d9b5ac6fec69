//go:build cgo

package main

// #include "cgo.h"
import "C"

import (
	"cmp"
	"errors"
	"iter"
	"strings"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/db/tree"
)

// objectPath is a path in a database or a snapshot.
type objectPath struct {
	db      *stardust.DB
	of      *database
	objects stardust.Objects
	path    string
}

// pathInDatabase checks the arguments that calls by path share.
func pathInDatabase(handle C.stardust_db, path *C.stardust_const_char, flags, allowed C.stardust_flags) (objectPath, error) {
	d, err := databaseOf(handle)
	if err != nil {
		return objectPath{}, err
	}
	return d.checkedPath(path, flags, allowed)
}

func (d *database) checkedPath(path *C.stardust_const_char, flags, allowed C.stardust_flags) (objectPath, error) {
	if path == nil {
		return objectPath{}, nullArgumentError("path")
	}
	return objectPath{d.db, d, d.objects(), withoutDots(C.GoString(path))}, checkFlags(flags, allowed)
}

func pathInSnapshot(handle C.stardust_snapshot, path *C.stardust_const_char) (objectPath, error) {
	s, err := lookUpHandle[*snapshot](table, uint64(handle))
	switch {
	case err != nil:
		return objectPath{}, err
	case path == nil:
		return objectPath{}, nullArgumentError("path")
	}
	return objectPath{s.database.db, s.database, stardust.Objects(s.view.Tree()), withoutDots(C.GoString(path))}, nil
}

// withoutDots drops each "." of a path, which programs write for the root or in front of a name.
func withoutDots(path string) string {
	if !strings.Contains(path, "./") && !strings.HasSuffix(path, ".") {
		return path
	}
	names := strings.Split(path, "/")
	for i, name := range names {
		if name == "." {
			names[i] = ""
		}
	}
	return strings.Join(names, "/")
}

func (p objectPath) tree() stardust.Tree { return stardust.Tree(p.objects) }

func (p objectPath) invalidError(code, why string) error {
	return &stardust.Error{Status: stardust.StatusInvalidArgument, Code: code, Message: "path " + tree.Quote(p.path) + ": " + why}
}

func (p objectPath) isDirectoryError() error {
	return p.invalidError(stardust.CodeIsDirectory, "is a directory")
}

func (p objectPath) notDirectoryError() error {
	return p.invalidError(stardust.CodeNotDirectory, "is not a directory")
}

func (p objectPath) resolve() (stardust.Record, error) {
	info, err := p.tree().Stat(p.path)
	return info.Record, err
}

func (p objectPath) resolveFile() (stardust.Record, error) {
	r, err := p.resolve()
	if err == nil && r.Kind == stardust.KindDirectory {
		err = p.isDirectoryError()
	}
	return r, err
}

func (p objectPath) resolveDirectory() (stardust.Record, error) {
	r, err := p.resolve()
	if err == nil && r.Kind != stardust.KindDirectory {
		err = p.notDirectoryError()
	}
	return r, err
}

// nodeJSON is the JSON form of a record. Other types embed it to add members.
type nodeJSON struct {
	Entity   int64               `json:"entity"`
	Parent   int64               `json:"parent"`
	Revision int64               `json:"revision"`
	Name     string              `json:"name"`
	Kind     stardust.RecordKind `json:"kind"`
	Size     int64               `json:"size"`
	Digest   stardust.Digest     `json:"digest,omitzero"`
}

// valueResult returns a result with v as its document, encoded by encoding/json, or with the error.
func valueResult(v any, err error) C.stardust_result {
	if err != nil {
		return fail(err)
	}
	return newResult(documentOf(v))
}

func nodeResult(r stardust.Record, err error) C.stardust_result {
	return newResult(nodeDocument(r, err))
}

func nodeDocument(r stardust.Record, err error) (*stardust.Document, error) {
	if err != nil {
		return nil, err
	}
	return documentOf(nodeJSON(r))
}

//export stardust_snapshot_resolve
func stardust_snapshot_resolve(handle C.stardust_snapshot, path *C.stardust_const_char, into *C.int64_t) C.stardust_result {
	p, err := pathInSnapshot(handle, path)
	if err != nil {
		return fail(err)
	}
	return fail(p.entity(into))
}

func (p objectPath) entity(into *C.int64_t) error {
	if into == nil {
		return nullArgumentError("entity")
	}
	r, err := p.resolve()
	if err == nil {
		*into = C.int64_t(r.Entity)
	}
	return err
}

//export stardust_db_stat
func stardust_db_stat(handle C.stardust_db, path *C.stardust_const_char) C.stardust_result {
	p, err := pathInDatabase(handle, path, 0, 0)
	if err != nil {
		return fail(err)
	}
	return valueResult(p.stat())
}

//export stardust_snapshot_stat
func stardust_snapshot_stat(handle C.stardust_snapshot, path *C.stardust_const_char) C.stardust_result {
	p, err := pathInSnapshot(handle, path)
	if err != nil {
		return fail(err)
	}
	return valueResult(p.stat())
}

type datedNode struct {
	nodeJSON
	Modified time.Time `json:"modified,omitzero"`
}

func (p objectPath) stat() (datedNode, error) {
	info, err := p.tree().Stat(p.path)
	if err != nil {
		return datedNode{}, err
	}
	return p.withModTime(&info)
}

func (p objectPath) withModTime(info *stardust.FileInfo) (_ datedNode, err error) {
	r, modified := info.Record, info.ModTime()
	year := modified.UTC().Year()
	if year < 0 || year > 9999 { // RFC 3339 has four digits
		if modified, err = (*core.DB)(p.db).RevisionTime(r.Revision); errors.Is(err, stardust.StatusNotFound) {
			err = nil // the log has forgotten the revision's time
		}
	}
	return datedNode{nodeJSON(r), modified.UTC()}, err
}

//export stardust_db_list
func stardust_db_list(handle C.stardust_db, path, after *C.stardust_const_char, limit C.size_t) C.stardust_result {
	p, err := pathInDatabase(handle, path, 0, 0)
	if err != nil {
		return fail(err)
	}
	return valueResult(p.list(C.GoString(after), uint64(limit)))
}

//export stardust_snapshot_list
func stardust_snapshot_list(handle C.stardust_snapshot, path, after *C.stardust_const_char, limit C.size_t) C.stardust_result {
	p, err := pathInSnapshot(handle, path)
	if err != nil {
		return fail(err)
	}
	return valueResult(p.list(C.GoString(after), uint64(limit)))
}

func (p objectPath) list(after string, limit uint64) ([]nodeJSON, error) {
	return firstNodes(p.tree().ListAfter(p.path, after), limit)
}

// firstNodes returns the first limit nodes of a listing, or all for 0.
func firstNodes(listing iter.Seq2[stardust.Record, error], limit uint64) ([]nodeJSON, error) {
	page := []nodeJSON{}
	for r, err := range listing {
		if err != nil {
			return nil, err
		}
		page = append(page, nodeJSON(r))
		if uint64(len(page)) == limit {
			break
		}
	}
	return page, nil
}

const (
	mkdirFlags  = C.STARDUST_RECURSIVE | C.STARDUST_EXCLUSIVE
	deleteFlags = C.STARDUST_DIRECTORY | C.STARDUST_RECURSIVE | C.STARDUST_IF_EXISTS
)

func mkdirOptions(flags C.stardust_flags) *stardust.MkdirOptions {
	return &stardust.MkdirOptions{Parents: flags&C.STARDUST_RECURSIVE != 0, New: flags&C.STARDUST_EXCLUSIVE != 0}
}

func renameOptions(flags C.stardust_flags, expected C.int64_t) *stardust.RenameOptions {
	return &stardust.RenameOptions{New: flags&C.STARDUST_EXCLUSIVE != 0, ExpectedRevision: int64(expected)}
}

func deleteOptions(flags C.stardust_flags, expected, entity C.int64_t) *stardust.DeleteOptions {
	o := &stardust.DeleteOptions{Recursive: flags&C.STARDUST_RECURSIVE != 0, IfExists: flags&C.STARDUST_IF_EXISTS != 0, ExpectedRevision: int64(expected)}
	o.ExpectedEntity = int64(entity)
	switch {
	case flags&C.STARDUST_DIRECTORY != 0:
		o.Kind = stardust.KindDirectory
	case !o.Recursive:
		o.Kind = stardust.KindFile
	}
	return o
}

//export stardust_db_make_directory
func stardust_db_make_directory(handle C.stardust_db, path *C.stardust_const_char, flags C.stardust_flags) C.stardust_result {
	p, err := pathInDatabase(handle, path, flags, mkdirFlags)
	if err != nil {
		return fail(err)
	}
	return p.of.run(func() C.stardust_result { return nodeResult(p.tree().Mkdir(p.path, mkdirOptions(flags))) })
}

//export stardust_db_move
func stardust_db_move(handle C.stardust_db, from, to *C.stardust_const_char, flags C.stardust_flags) C.stardust_result {
	return stardust_db_move_if(handle, from, to, flags, 0)
}

//export stardust_db_move_if
func stardust_db_move_if(handle C.stardust_db, from, to *C.stardust_const_char, flags C.stardust_flags, expected C.int64_t) C.stardust_result {
	source, badFrom := pathInDatabase(handle, from, flags, C.STARDUST_EXCLUSIVE)
	target, badTo := pathInDatabase(handle, to, 0, 0)
	if err := cmp.Or(badFrom, badTo); err != nil {
		return fail(err)
	}
	return source.of.run(func() C.stardust_result {
		return nodeResult(source.tree().Rename(source.path, target.path, renameOptions(flags, expected)))
	})
}

//export stardust_db_remove
func stardust_db_remove(handle C.stardust_db, path *C.stardust_const_char, flags C.stardust_flags) C.stardust_result {
	return stardust_db_remove_if_entity(handle, path, flags, 0, 0)
}

//export stardust_db_remove_if_entity
func stardust_db_remove_if_entity(handle C.stardust_db, path *C.stardust_const_char, flags C.stardust_flags, expected, entity C.int64_t) C.stardust_result {
	p, err := pathInDatabase(handle, path, flags, deleteFlags)
	if err != nil {
		return fail(err)
	}
	return p.of.run(func() C.stardust_result { return fail(p.tree().Delete(p.path, deleteOptions(flags, expected, entity))) })
}
