package dbstore

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"

	"github.com/stardustdb/stardust"
	fileattributes "github.com/stardustdb/stardust/internal/attributes"
	"github.com/stardustdb/stardust/objectstore"
)

// attributeFolder is true for a directory that was put as an object "a/", and false once that
// was deleted: the directory then goes with the last object in it.
const attributeFolder = "object-store/folder"

// folderMark returns a directory's attributeFolder, and whether it has one.
func folderMark(tree stardust.Tree, directory stardust.Record) (mark, has bool, err error) {
	value, _, err := attribute(tree, directory.Entity, attributeFolder)
	mark, has = value.Bool()
	return mark, has, err
}

// isObject reports whether a directory is the object "a/": it was put as that, or no key
// implies it.
func isObject(tree stardust.Tree, directory stardust.Record) (bool, error) {
	if put, _, err := folderMark(tree, directory); put || err != nil {
		return put, err
	}
	has, err := hasChildren(tree, directory)
	return !has && err == nil, err
}

// putFolder writes the object "a/", in one commit.
func (s *Store) putFolder(ctx context.Context, w write, size int64) (*objectstore.PutResult, error) {
	if size != 0 {
		return nil, fmt.Errorf("%w: %q is a directory of the database and cannot hold %d bytes", objectstore.ErrInvalidPath, w.path, size)
	}
	for {
		record, err := s.putFolderOnce(ctx, w)
		switch {
		case err == nil:
			return &objectstore.PutResult{ETag: folderETag, Version: versionOf(record)}, nil
		case !isStale(err) && !isCode(err, stardust.CodeNameTaken) && !errors.Is(err, stardust.StatusNotFound):
			return nil, err
		} // another writer was faster
	}
}

func (s *Store) putFolderOnce(ctx context.Context, w write) (record stardust.Record, err error) {
	now, err := s.view(ctx)
	if err != nil {
		return record, err
	}
	var current *objectstore.ObjectMeta
	if record, err = s.find(now, w.path); err == nil {
		current = new(objectstore.ObjectMeta)
		*current, err = s.meta(now, w.path, record)
	}
	if err == nil || errors.Is(err, objectstore.ErrNotFound) {
		err = w.mode.Check(w.update, current)
	}
	if err != nil {
		return record, err
	}
	members := toWrite(w.attributes, w.tags, keptETag{})
	members.Folder = new(true)
	record, missing, err := deepest(now, s.in(w.path))
	if err != nil {
		return record, err
	}
	live := s.db.Tree().WithContext(ctx)
	if len(missing) == 0 {
		if err := s.replace(ctx, now, record, members); err != nil {
			return record, err
		}
		return live.Get(record.Entity)
	}
	nodes := make([]stardust.NewNode, len(missing))
	for i, name := range missing {
		nodes[i] = stardust.NewNode{Name: name, Under: i}
	}
	nodes[0].Parent = record.Entity
	if nodes[len(nodes)-1].Attributes, err = document(members); err != nil {
		return record, err
	}
	made, err := live.Create(nodes...)
	if err != nil {
		return record, err
	}
	return made[len(made)-1], nil
}

// deepest returns the last directory of a path that exists, and the names after it.
func deepest(tree stardust.Tree, in string) (directory stardust.Record, missing []string, err error) {
	for missing = strings.Split(in, "/"); len(missing) > 0; missing = missing[1:] {
		child, err := tree.Lookup(directory.Entity, missing[0])
		switch {
		case errors.Is(err, stardust.StatusNotFound):
			return directory, missing, nil
		case err != nil:
			return directory, nil, err
		case child.Kind != stardust.KindDirectory:
			return directory, nil, fmt.Errorf("%w: %q is a file, not a directory", objectstore.ErrUnsupported, child.Name)
		}
		directory = child
	}
	return directory, nil, nil
}

// unmark deletes the object "a/" of a directory that has children, which stay.
func (s *Store) unmark(ctx context.Context, tree stardust.Tree, directory stardust.Record, in string) error {
	err := s.replace(ctx, tree, directory, written{Folder: new(false)})
	if err == nil {
		s.removeEmpty(ctx, tree, in) // the last child may have gone meanwhile
	}
	return err
}

// removeEmpty removes a directory and those above it while they are empty, up
// to the request's root and those that somebody wanted. It is best effort: another
// writer may be faster.
func (s *Store) removeEmpty(ctx context.Context, tree stardust.Tree, dir string) {
	top := s.top(ctx) // its versions would be lost to the request with it
	for ; dir != top && dir != s.dir && dir != "."; dir = path.Dir(dir) {
		record, err := tree.Resolve(dir)
		if err != nil {
			return
		}
		has, _ := hasChildren(tree, record) // Remove checks it again
		if has || !s.madeOnTheWay(tree, record) || tree.Remove(record.Entity, record.Revision) != nil {
			return
		}
	}
}

// removeEmptyParents is removeEmpty of the directory that a path is in.
func (s *Store) removeEmptyParents(ctx context.Context, tree stardust.Tree, in string) {
	s.removeEmpty(ctx, tree, path.Dir(in))
}

// madeOnTheWay reports whether a directory is there only to hold something: its object was
// deleted, or it had a child from the start, and nobody has renamed it or given it attributes.
func (s *Store) madeOnTheWay(tree stardust.Tree, directory stardust.Record) bool {
	if put, marked, err := folderMark(tree, directory); marked || err != nil {
		return !put && err == nil
	}
	if _, has, err := attribute(tree, directory.Entity, fileattributes.NameFile); has || err != nil {
		return false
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
