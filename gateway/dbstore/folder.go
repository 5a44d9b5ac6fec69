package dbstore

import (
	"context"
	"errors"
	"fmt"
	"path"

	"github.com/stardustdb/stardust"
	fileattributes "github.com/stardustdb/stardust/internal/attributes"
	"github.com/stardustdb/stardust/objectstore"
)

// attributeFolder marks a directory that was put as an object "a/": it stays
// when the last object in it is deleted.
const attributeFolder = "object-store/folder"

// makeFolder makes a directory of the object "a/".
func (s *Store) makeFolder(ctx context.Context, tree stardust.Tree, w write, size int64) (*objectstore.PutResult, error) {
	if size != 0 {
		return nil, fmt.Errorf("%w: %q is a directory of the database and cannot hold %d bytes", objectstore.ErrInvalidPath, w.path, size)
	}
	current, err := s.find(tree, w.path)
	switch {
	case err == nil && w.mode == objectstore.Create:
		return nil, objectstore.ErrAlreadyExists
	case w.mode == objectstore.Update && (err != nil || derivedETag(current) != w.update.ETag):
		return nil, fmt.Errorf("%w: the directory was replaced, is not empty or is missing", objectstore.ErrPrecondition)
	case err != nil && !errors.Is(err, objectstore.ErrNotFound):
		return nil, err
	}
	record, _, err := tree.MakeDirectories(s.in(w.path))
	if err != nil {
		return nil, err
	}
	patch, err := stardust.Parse([]byte(`{"`+attributeFolder+`":true}`), stardust.JSON)
	if err != nil {
		return nil, err
	}
	if _, err := s.db.PatchContext(ctx, record.Entity, patch, 0); err != nil {
		return nil, err
	}
	if record, err = tree.Get(record.Entity); err != nil {
		return nil, err
	}
	return &objectstore.PutResult{ETag: derivedETag(record), Version: versionOf(record)}, nil
}

// removeEmptyParents removes the directories of a path that have become empty, up
// to the request's root and those that somebody wanted. It is best effort: another
// writer may be faster.
func (s *Store) removeEmptyParents(ctx context.Context, tree stardust.Tree, in string) {
	top := s.top(ctx) // its versions would be lost to the request with it
	for dir := path.Dir(in); dir != top && dir != s.dir && dir != "."; dir = path.Dir(dir) {
		record, err := tree.Resolve(dir)
		if err != nil {
			return
		}
		has, _ := hasChildren(tree, record) // Remove checks it again
		if has || !s.madeOnTheWay(tree, record) || tree.Remove(record.Entity, 0) != nil {
			return
		}
	}
}

// madeOnTheWay reports whether a directory was made only to hold something: it had a child
// from the start, and nobody has renamed it or given it attributes.
func (s *Store) madeOnTheWay(tree stardust.Tree, directory stardust.Record) bool {
	for _, name := range []string{attributeFolder, fileattributes.NameFile} {
		if _, has, err := attribute(tree, directory.Entity, name); has || err != nil {
			return false
		}
	}
	if versions, err := tree.History(directory.Entity); err != nil || len(versions) != 1 {
		return false
	}
	first, err := s.db.KeptFrom(directory.Revision)
	if err != nil {
		return false
	}
	if had, err := hasChildren(first.Tree(), directory); had || err != nil { // in doubt it stays
		return had
	}
	// The child's version may have been deleted. Its id, the next one, is then missing in that commit.
	_, err = first.Tree().Get(directory.Entity + 1)
	return directory.Entity+1 < directory.Revision && errors.Is(err, stardust.StatusNotFound)
}

// hasChildren reports whether anything is in a directory; false with an error.
func hasChildren(tree stardust.Tree, directory stardust.Record) (bool, error) {
	for _, err := range tree.Children(directory.Entity) {
		return err == nil, err
	}
	return false, nil
}
