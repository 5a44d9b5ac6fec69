package dbstore

import (
	"context"
	"strconv"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/objectstore"
)

// versionOf is a version's id: its revision and its entity, since two files of one commit may
// come to have the same path. A delete marker has entity 0.
func versionOf(r stardust.Record) string {
	return strconv.FormatInt(r.Revision, 10) + "." + strconv.FormatInt(r.Entity, 10)
}

// expects reports whether an object is the version that an update is to replace.
func expects(v objectstore.UpdateVersion, o object) bool {
	return (v.ETag == "" || v.ETag == o.etag) && (v.Version == "" || v.Version == versionOf(o.Record))
}

// object is a record with its ETag.
type object struct {
	stardust.Record
	etag string
}

// latest returns the object at a path as it is now, with the errors of find.
func (s *Store) latest(ctx context.Context, path objectstore.Path) (o object, err error) {
	tree, err := s.view(ctx)
	if err == nil {
		o.Record, err = s.find(tree, path)
	}
	if err == nil {
		o.etag, err = etagOf(tree, o.Record)
	}
	return o, err
}

// meta describes a record as an object, given a tree that has it.
func (s *Store) meta(tree stardust.Tree, path objectstore.Path, r stardust.Record) (objectstore.ObjectMeta, error) {
	etag, err := etagOf(tree, r)
	if err != nil {
		return objectstore.ObjectMeta{}, err
	}
	modified, err := s.times.Of(s.db, r.Revision)
	return objectstore.ObjectMeta{Path: path, Size: r.Size, LastModified: modified, ETag: etag, Version: versionOf(r)}, err
}
