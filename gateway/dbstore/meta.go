package dbstore

import (
	"encoding/hex"
	"strconv"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/objectstore"
)

// etagDigits is how many bytes of its digest an ETag shows.
const etagDigits = 16

// etagOf is the ETag of a version: what it holds, and which commit made it.
func etagOf(r stardust.Record) string {
	return hex.EncodeToString(r.Digest[:etagDigits]) + "-" + strconv.FormatInt(r.Revision, 10)
}

// versionOf is a version's id: its revision and its entity, since two files of one commit may
// come to have the same path. A delete marker has entity 0.
func versionOf(r stardust.Record) string {
	return strconv.FormatInt(r.Revision, 10) + "." + strconv.FormatInt(r.Entity, 10)
}

// expects reports whether a record is the version that an update is to replace.
func expects(v objectstore.UpdateVersion, r stardust.Record) bool {
	return (v.ETag == "" || v.ETag == etagOf(r)) && (v.Version == "" || v.Version == versionOf(r))
}

// meta describes a record as an object.
func (s *Store) meta(path objectstore.Path, r stardust.Record) (objectstore.ObjectMeta, error) {
	modified, err := s.times.Of(s.db, r.Revision)
	return objectstore.ObjectMeta{Path: path, Size: r.Size, LastModified: modified, ETag: etagOf(r), Version: versionOf(r)}, err
}
