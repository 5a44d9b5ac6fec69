package dbstore

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/objectstore"
)

// versionOf is a version's id: its revision and its entity, since two files of one commit may
// come to have the same path. A delete marker has entity 0.
func versionOf(r stardust.Record) string {
	return strconv.FormatInt(r.Revision, 10) + "." + strconv.FormatInt(r.Entity, 10)
}

func markerID(revision int64) string { return versionOf(stardust.Record{Revision: revision}) }

// revisionOf returns the revision in a version's id.
func revisionOf(id string) int64 {
	digits, _, _ := strings.Cut(id, ".")
	revision, _ := strconv.ParseInt(digits, 10, 64) // or no version has the id
	return revision
}

// isVersionID reports whether text has the form of what versionOf returns.
func isVersionID(text string) bool { return strings.Trim(text, "0123456789") == "." }

// expects reports whether an object is the version that an update is to replace.
func expects(v objectstore.UpdateVersion, o object) bool {
	return (v.ETag == "" || v.ETag == o.etag) && (v.Version == "" || v.Version == o.version)
}

// object is a record with what S3 knows it by.
type object struct {
	stardust.Record
	etag, version string
	modified      time.Time // zero unless it differs from the revision's
}

// latest returns the object at a path as it is now, with the errors of find.
func (s *Store) latest(ctx context.Context, path objectstore.Path) (o object, err error) {
	tree, err := s.view(ctx)
	if err == nil {
		o.Record, err = s.find(tree, path)
	}
	if err == nil {
		o, err = identify(tree, o.Record)
	}
	return o, err
}

// meta describes a record as an object, given a tree that has it.
func (s *Store) meta(tree stardust.Tree, path objectstore.Path, r stardust.Record) (objectstore.ObjectMeta, error) {
	o, err := identify(tree, r)
	if err == nil && o.modified.IsZero() {
		o.modified, err = s.times.Of(s.db, r.Revision)
	}
	return objectstore.ObjectMeta{Path: path, Size: r.Size, LastModified: o.modified, ETag: o.etag, Version: o.version}, err
}

// hasVersion reports whether a record of a tree has a version id.
func hasVersion(tree stardust.Tree, r stardust.Record, id string) bool {
	o, err := identify(tree, r)
	return err == nil && o.version == id
}
