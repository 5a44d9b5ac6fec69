//go:build cgo

package main

// #include "cgo.h"
import "C"

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/libstardust/internal/files"
	"github.com/stardustdb/stardust/internal/tree"
)

// The codes by which bindings tell ENOTDIR and EISDIR from other invalid arguments.
const (
	codeNotDirectory = "not_a_directory"
	codeIsDirectory  = files.CodeIsDirectory
)

// place is a path in a database or a snapshot.
type place struct {
	db      *stardust.DB
	files   *files.Files
	objects stardust.Objects
	path    string
	// snapshot returns the state that objects shows now.
	snapshot func() (*stardust.Snapshot, error)
}

// inDatabase checks the arguments that calls by path share.
func inDatabase(handle C.stardust_db, path *C.stardust_const_char, flags, allowed C.stardust_flags) (place, error) {
	d, err := openDatabase(handle)
	switch {
	case err != nil:
		return place{}, err
	case path == nil:
		return place{}, isNull("path")
	case flags&^allowed != 0:
		return place{}, refused(stardust.StatusInvalidArgument, "flags: this call does not take "+strconv.Itoa(int(flags&^allowed)))
	}
	return place{d.db, d.files, d.db.Objects(), withoutDots(C.GoString(path)), d.db.Snapshot}, nil
}

func inSnapshot(handle C.stardust_snapshot, path *C.stardust_const_char) (place, error) {
	s, err := get[*snapshot](table, uint64(handle))
	switch {
	case err != nil:
		return place{}, err
	case path == nil:
		return place{}, isNull("path")
	}
	itself := func() (*stardust.Snapshot, error) { return s.view, nil }
	return place{s.of.db, s.of.files, s.view.Objects(), withoutDots(C.GoString(path)), itself}, nil
}

// withoutDots drops each "." of a path, which programs write for the root or in front of a name.
func withoutDots(path string) string {
	names := strings.Split(path, "/")
	for i, name := range names {
		if name == "." {
			names[i] = ""
		}
	}
	return strings.Join(names, "/")
}

func (p place) tree() stardust.Tree { return p.objects.Tree() }

// split returns the directory of a place and its name, which the root lacks.
func (p place) split() (parent place, name string) {
	path := strings.TrimRight(p.path, "/")
	cut := strings.LastIndexByte(path, '/') + 1
	p.path = path[:cut]
	return p, path[cut:]
}

func (p place) refuse(code, why string) error {
	return &stardust.Error{Status: stardust.StatusInvalidArgument, Code: code, Message: "path " + tree.Quote(p.path) + ": " + why}
}

func (p place) isDirectory() error  { return p.refuse(codeIsDirectory, "is a directory") }
func (p place) notDirectory() error { return p.refuse(codeNotDirectory, "is not a directory") }

func (p place) resolve() (stardust.Record, error) {
	r, err := p.tree().Resolve(p.path)
	if errors.Is(err, stardust.StatusInvalidArgument) {
		// A path of valid names is refused for one reason: it leads through a file.
		if _, malformed := tree.SplitPath(p.path); malformed == nil {
			coded := *asError(err)
			coded.Code = codeNotDirectory
			return r, &coded
		}
	}
	return r, err
}

func (p place) resolveFile() (stardust.Record, error) {
	r, err := p.resolve()
	if err == nil && r.Kind == stardust.KindDirectory {
		err = p.isDirectory()
	}
	return r, err
}

func (p place) resolveDirectory() (stardust.Record, error) {
	r, err := p.resolve()
	if err == nil && r.Kind != stardust.KindDirectory {
		err = p.notDirectory()
	}
	return r, err
}

// node is a record to which a document can add members.
type node struct {
	Entity   int64               `json:"entity"`
	Parent   int64               `json:"parent"`
	Revision int64               `json:"revision"`
	Name     string              `json:"name"`
	Kind     stardust.RecordKind `json:"kind"`
	Size     int64               `json:"size"`
	Digest   stardust.Digest     `json:"digest,omitzero"`
}

// giveValue is give for what encoding/json can write.
func giveValue(v any, err error) C.stardust_result {
	if err != nil {
		return fail(err)
	}
	return give(documentOf(v))
}

func giveNode(r stardust.Record, err error) C.stardust_result { return giveValue(node(r), err) }

//export stardust_db_resolve
func stardust_db_resolve(handle C.stardust_db, path *C.stardust_const_char, into *C.int64_t) C.stardust_result {
	p, err := inDatabase(handle, path, 0, 0)
	if err != nil {
		return fail(err)
	}
	return fail(p.entity(into))
}

//export stardust_snapshot_resolve
func stardust_snapshot_resolve(handle C.stardust_snapshot, path *C.stardust_const_char, into *C.int64_t) C.stardust_result {
	p, err := inSnapshot(handle, path)
	if err != nil {
		return fail(err)
	}
	return fail(p.entity(into))
}

func (p place) entity(into *C.int64_t) error {
	if into == nil {
		return isNull("entity")
	}
	r, err := p.resolve()
	if err == nil {
		*into = C.int64_t(r.Entity)
	}
	return err
}

//export stardust_db_stat
func stardust_db_stat(handle C.stardust_db, path *C.stardust_const_char) C.stardust_result {
	p, err := inDatabase(handle, path, 0, 0)
	if err != nil {
		return fail(err)
	}
	return giveValue(p.stat())
}

//export stardust_snapshot_stat
func stardust_snapshot_stat(handle C.stardust_snapshot, path *C.stardust_const_char) C.stardust_result {
	p, err := inSnapshot(handle, path)
	if err != nil {
		return fail(err)
	}
	return giveValue(p.stat())
}

type datedNode struct {
	node
	Modified time.Time `json:"modified,omitzero"`
}

func (p place) stat() (datedNode, error) {
	r, err := p.resolve()
	if err != nil || r.Entity == 0 {
		return datedNode{node: node(r)}, err
	}
	attributes, err := p.tree().FileAttributes(r.Entity)
	modified := attributes.ModTime
	if year := modified.UTC().Year(); err == nil && (modified.IsZero() || year < 0 || year > 9999) { // RFC 3339 has four digits
		if modified, err = p.db.RevisionTime(r.Revision); errors.Is(err, stardust.StatusNotFound) {
			err = nil // the log has forgotten it
		}
	}
	return datedNode{node(r), modified.UTC()}, err
}

//export stardust_db_list
func stardust_db_list(handle C.stardust_db, path, after *C.stardust_const_char, limit C.size_t) C.stardust_result {
	p, err := inDatabase(handle, path, 0, 0)
	if err != nil {
		return fail(err)
	}
	return giveValue(p.list(C.GoString(after), uint64(limit)))
}

//export stardust_snapshot_list
func stardust_snapshot_list(handle C.stardust_snapshot, path, after *C.stardust_const_char, limit C.size_t) C.stardust_result {
	p, err := inSnapshot(handle, path)
	if err != nil {
		return fail(err)
	}
	return giveValue(p.list(C.GoString(after), uint64(limit)))
}

func (p place) list(after string, limit uint64) ([]node, error) {
	directory, err := p.resolveDirectory()
	if err != nil {
		return nil, err
	}
	page := []node{}
	for r, err := range p.tree().ChildrenAfter(directory.Entity, after) {
		if err != nil {
			return nil, err
		}
		if page = append(page, node(r)); uint64(len(page)) == limit {
			break
		}
	}
	return page, nil
}

//export stardust_db_make_directory
func stardust_db_make_directory(handle C.stardust_db, path *C.stardust_const_char, flags C.stardust_flags) C.stardust_result {
	p, err := inDatabase(handle, path, flags, C.STARDUST_RECURSIVE|C.STARDUST_EXCLUSIVE)
	if err != nil {
		return fail(err)
	}
	return giveNode(p.makeDirectory(flags&C.STARDUST_RECURSIVE != 0, flags&C.STARDUST_EXCLUSIVE != 0))
}

func (p place) makeDirectory(parents, exclusive bool) (stardust.Record, error) {
	parent, _ := p.split()
	if r, err := parent.resolveDirectory(); err != nil && (!parents || !errors.Is(err, stardust.StatusNotFound)) {
		return r, err
	}
	r, made, err := p.tree().MakeDirectories(p.path)
	if err == nil && exclusive && !made {
		err = &stardust.Error{Status: stardust.StatusConflict, Code: stardust.CodeNameTaken, Message: "path " + tree.Quote(p.path) + ": already exists"}
	}
	return r, err
}

//export stardust_db_move
func stardust_db_move(handle C.stardust_db, from, to *C.stardust_const_char, flags C.stardust_flags) C.stardust_result {
	source, err := inDatabase(handle, from, flags, C.STARDUST_EXCLUSIVE)
	if err != nil {
		return fail(err)
	}
	target, err := inDatabase(handle, to, 0, 0)
	if err != nil {
		return fail(err)
	}
	return giveNode(source.move(target, flags&C.STARDUST_EXCLUSIVE == 0))
}

func (p place) move(target place, replace bool) (stardust.Record, error) {
	r, err := p.resolve()
	if err != nil {
		return r, err
	}
	if r.Entity == 0 {
		return r, p.refuse("", "the root cannot be moved")
	}
	if other, err := target.resolve(); replace && err == nil && other.Kind != r.Kind {
		if other.Kind == stardust.KindDirectory {
			return r, target.isDirectory()
		}
		return r, target.notDirectory()
	}
	if r.Kind != stardust.KindDirectory && strings.HasSuffix(target.path, "/") {
		return r, target.refuse(codeNotDirectory, "names a directory, and what moves is a file")
	}
	parent, name := target.split()
	directory, err := parent.resolveDirectory()
	if err != nil {
		return r, err
	}
	return p.tree().Move(r.Entity, directory.Entity, name, 0, replace)
}

//export stardust_db_remove
func stardust_db_remove(handle C.stardust_db, path *C.stardust_const_char, flags C.stardust_flags) C.stardust_result {
	p, err := inDatabase(handle, path, flags, C.STARDUST_DIRECTORY|C.STARDUST_RECURSIVE)
	if err != nil {
		return fail(err)
	}
	resolve := p.resolveFile
	switch {
	case flags&C.STARDUST_DIRECTORY != 0:
		resolve = p.resolveDirectory
	case flags&C.STARDUST_RECURSIVE != 0:
		resolve = p.resolve
	}
	r, err := resolve()
	switch {
	case err != nil:
		return fail(err)
	case r.Entity == 0:
		return fail(p.refuse("", "the root cannot be removed"))
	case flags&C.STARDUST_RECURSIVE != 0:
		return fail(p.tree().RemoveAll(r.Entity))
	}
	return fail(p.tree().Remove(r.Entity, 0))
}
