package dbstore

import (
	"context"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/objectstore"
)

// Get implements objectstore.Store. A version can be read by its id even after the object
// was replaced or deleted.
func (s *Store) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	result, _, err := s.get(ctx, path, options, s.recordAt)
	return result, s.wrapError(storeop.Get, path, err)
}

// versionFinder returns a record of an object's version, "" being the latest, and a tree that has it.
type versionFinder func(ctx context.Context, path objectstore.Path, version string) (stardust.Tree, stardust.Record, error)

func (s *Store) get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions, find versionFinder) (_ *objectstore.GetResult, tags map[string]string, _ error) {
	if options == nil {
		options = &objectstore.GetOptions{}
	}
	if err := checkKeys(ctx, path); err != nil {
		return nil, nil, err
	}
	tree, record, err := find(ctx, path, options.Version)
	if err != nil {
		return nil, nil, err
	}
	meta, err := s.objectMeta(tree, path, record)
	if err != nil {
		return nil, nil, err
	}
	if err := options.Check(meta); err != nil {
		return nil, nil, err
	}
	start, end, err := options.Range.Resolve(meta.Size)
	if err != nil {
		return nil, nil, err
	}
	result := &objectstore.GetResult{Meta: meta, Start: start, End: end}
	if result.Attributes, tags, err = readAttributes(tree, record); err != nil {
		return nil, nil, err
	}
	switch {
	case options.Head:
	case record.Kind != stardust.KindFile:
		result.Body = folderBody{db: s.db, of: copySource{tree, record}}
	default:
		reader, err := tree.Waiting().Open(record.Digest)
		if err != nil {
			return nil, nil, err
		}
		result.Body = &payloadBody{io.NewSectionReader(reader, start, end-start), reader, s.db, copySource{tree, record}}
	}
	return result, tags, nil
}

// recordAt returns the object as it is now, or as it was at a version.
func (s *Store) recordAt(ctx context.Context, path objectstore.Path, version string) (stardust.Tree, stardust.Record, error) {
	now, err := s.view(ctx)
	if err != nil {
		return now, stardust.Record{}, err
	}
	record, err := s.find(now, path)
	if version == "" || err == nil && hasVersion(now, record, version) {
		return now, record, err
	}
	return s.version(ctx, now, path, version)
}

// folderBody is the empty body of a directory.
type folderBody struct {
	db *stardust.DB
	of copySource
}

func (folderBody) Read([]byte) (int, error)          { return 0, io.EOF }
func (folderBody) ReadAt([]byte, int64) (int, error) { return 0, io.EOF }
func (folderBody) Close() error                      { return nil }

// payloadBody reads a range of a payload.
type payloadBody struct {
	*io.SectionReader
	payload *stardust.Reader
	db      *stardust.DB
	of      copySource
}

// WriteN writes up to n bytes to w without a buffer of the caller's; the S3 endpoint looks
// for it.
func (b *payloadBody) WriteN(w io.Writer, n int64) (int64, error) {
	_, start, size := b.Outer()
	at, _ := b.Seek(0, io.SeekCurrent) // these seeks of sections cannot fail
	_, _ = b.payload.Seek(start+at, io.SeekStart)
	n, err := (*core.Stream)(b.payload).WriteN(w, min(n, size-at))
	_, _ = b.Seek(n, io.SeekCurrent)
	return n, err
}

func (b *payloadBody) Close() error { return b.payload.Close() }

// sourceOfBody returns the stored node that an upload's body reads, if the body is the result of a Get from this
// database. A copy of the whole file moves no bytes, also between buckets.
func (s *Store) sourceOfBody(content io.Reader) (from copySource, ok bool) {
	section, ok := content.(interface {
		Outer() (io.ReaderAt, int64, int64)
	})
	if !ok {
		return from, false
	}
	outer, offset, size := section.Outer()
	folder, isFolder := outer.(folderBody)
	if isFolder && folder.db == s.db {
		return folder.of, true
	}
	b, ok := outer.(*payloadBody)
	if !ok || b.db != s.db || offset != 0 || size != b.Size() {
		return from, false
	}
	return b.of, true
}

// versionIDOf is a version's id: its revision and its entity, since two files of one commit may
// come to have the same path. A delete marker has entity 0.
func versionIDOf(r stardust.Record) string {
	return strconv.FormatInt(r.Revision, 10) + "." + strconv.FormatInt(r.Entity, 10)
}

func markerID(revision int64) string { return versionIDOf(stardust.Record{Revision: revision}) }

// revisionOf returns the revision in a version's id.
func revisionOf(id string) int64 {
	digits, _, _ := strings.Cut(id, ".")
	revision, _ := strconv.ParseInt(digits, 10, 64) // a malformed id gives a revision that no version has
	return revision
}

// isVersionID reports whether text has the form of what versionIDOf returns.
func isVersionID(text string) bool { return strings.Trim(text, "0123456789") == "." }

// matchesUpdate reports whether an object is the version that an update is to replace.
func matchesUpdate(v objectstore.UpdateVersion, o object) bool {
	return (v.ETag == "" || v.ETag == o.etag) && (v.Version == "" || v.Version == o.version)
}

// object is a record with its S3 ETag and version id.
type object struct {
	stardust.Record
	etag, version string
	modified      time.Time // zero if the object's time is that of its revision
}

// latestObject returns the current object at a path, or ErrNotFound.
func (s *Store) latestObject(ctx context.Context, path objectstore.Path) (o object, err error) {
	tree, err := s.view(ctx)
	if err == nil {
		o.Record, err = s.find(tree, path)
	}
	if err == nil {
		o, err = objectOf(tree, o.Record)
	}
	return o, err
}

// objectMeta describes a record as an object, given a tree that has it.
func (s *Store) objectMeta(tree stardust.Tree, path objectstore.Path, r stardust.Record) (objectstore.ObjectMeta, error) {
	o, err := objectOf(tree, r)
	if err == nil && o.modified.IsZero() {
		o.modified, err = s.times.Of(s.db, r.Revision)
	}
	return objectstore.ObjectMeta{Path: path, Size: r.Size, LastModified: o.modified, ETag: o.etag, Version: o.version}, err
}

// hasVersion reports whether a record of a tree has a version id.
func hasVersion(tree stardust.Tree, r stardust.Record, id string) bool {
	o, err := objectOf(tree, r)
	return err == nil && o.version == id
}
