package s3

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/stardustdb/stardust/gateway/s3/internal/document"
	"github.com/stardustdb/stardust/internal/gateway/s3err"
	"github.com/stardustdb/stardust/internal/gateway/s3store"
	"github.com/stardustdb/stardust/objectstore"
)

// maxDeletes is how many keys a DeleteObjects may name.
const maxDeletes = 1000

// deleteMemoryFactor is the most memory that a DeleteObjects takes, as a multiple of its body's size.
const deleteMemoryFactor = 8

// deleteOps serves DeleteObject and DeleteObjects.
type deleteOps struct{ *exchange }

// deleteObject serves DeleteObject. Deleting a missing object succeeds, except with If-Match.
func (x deleteOps) deleteObject() error {
	condition, err := parseDeleteCondition(x.r.Header.Get("If-Match"), x.header("X-Amz-If-Match-Last-Modified-Time"), x.header("X-Amz-If-Match-Size"))
	if err != nil {
		return err
	}
	if named, err := x.namesVersion(x.query.Get("versionId")); err != nil {
		return err
	} else if named {
		return x.deleteVersion(x.query.Get("versionId"), condition)
	}
	store, marker := newDeleter(x.bucket.store)
	if condition.isEmpty() {
		if err := store.Delete(x.r.Context(), x.path); err != nil && !errors.Is(err, objectstore.ErrNotFound) {
			return err
		}
	} else if err := x.deleteIf(store, x.path, condition); err != nil {
		return err
	}
	if id := marker(x.path); id != "" {
		x.setDeleteMarkerHeaders(id)
	}
	x.writeStatus(http.StatusNoContent)
	return nil
}

// unsupportedHeaderFailure is the Failure of a header that asks for something unsupported.
func unsupportedHeaderFailure(header string) *Failure {
	return s3err.NotImplemented.New().With("Header", header)
}

// deleteObjects serves DeleteObjects.
func (x deleteOps) deleteObjects() error {
	var paths []objectstore.Path
	conditions := make(map[objectstore.Path]deleteCondition)
	versions := make(map[objectstore.Path][]namedVersion)
	refused := make(map[string]*Failure)
	count, quiet := 0, false
	err := x.readDocument("Delete", true, func(c xmlChild) error {
		switch c.name() {
		case "Quiet":
			text, err := c.text()
			quiet = strings.TrimSpace(text) == "true"
			return err
		case "Object":
		default:
			return c.skip()
		}
		if count++; count > maxDeletes {
			return errors.New("more than 1000 keys")
		}
		var object deletedObject
		if err := c.decode(&object); err != nil {
			return err
		}
		if object.Key == "" {
			return errors.New("an Object without Key")
		}
		path, err := parseKey(object.Key)
		if err == nil {
			err = x.checkAccess(x.bucketName, object.Key, true)
		}
		if err == nil {
			err = object.refuseEmptyRestrictions()
		}
		var condition deleteCondition
		if err == nil {
			condition, err = parseDeleteCondition(trimmed(object.ETag), trimmed(object.LastModifiedTime), trimmed(object.Size))
		}
		id, named := trimmed(object.VersionID), false
		if err == nil {
			named, err = x.namesVersion(id)
		}
		switch {
		case err != nil:
			refused[object.Key] = asFailure(err)
		case named:
			versions[path] = append(versions[path], namedVersion{id, condition})
		case condition.isEmpty():
			paths = append(paths, path)
		default:
			conditions[path] = condition
		}
		return nil
	})
	if err != nil {
		return err
	}
	if count == 0 {
		return malformedXML(errors.New("no keys"))
	}
	// The keys are kept until the client has read the answer, which repeats them escaped.
	release, err := x.reserveDocumentMemory(deleteMemoryFactor)
	if err != nil {
		return err
	}
	defer release()
	var d document.DeleteResult
	for key, failure := range refused {
		d.Error = append(d.Error, deleteError(key, failure))
	}
	store, marker := newDeleter(x.bucket.store)
	done := func(path objectstore.Path, err error) {
		switch {
		case err != nil:
			d.Error = append(d.Error, deleteError(string(path), x.failureOf(err)))
		case !quiet:
			id := marker(path)
			d.Deleted = append(d.Deleted, document.Deleted{Key: string(path), DeleteMarker: id != "", DeleteMarkerVersionID: id})
		}
	}
	deleted, failures := x.deleteVersions(versions)
	for _, f := range failures {
		e := deleteError(string(f.path), x.failureOf(f.err))
		e.VersionID = f.id
		d.Error = append(d.Error, e)
	}
	if !quiet {
		d.Deleted = deleted
	}
	for _, path := range slices.Sorted(maps.Keys(conditions)) {
		done(path, x.deleteIf(store, path, conditions[path]))
	}
	for path, err := range objectstore.DeleteAll(x.r.Context(), store, slices.Values(paths)) {
		done(path, err)
	}
	return x.writeDocument(http.StatusOK, d)
}

// deletedObject is an Object of a DeleteObjects. An element that is absent is nil.
type deletedObject struct {
	Key                          string
	VersionID                    *string `xml:"VersionId"`
	ETag, LastModifiedTime, Size *string
}

// refuseEmptyRestrictions is request.refuseEmptyRestrictions for one Object.
func (o *deletedObject) refuseEmptyRestrictions() error {
	isEmpty := func(element *string) bool { return element != nil && trimmed(element) == "" }
	switch {
	case isEmpty(o.VersionID):
		return s3err.VersionEmpty.New()
	case isEmpty(o.ETag), isEmpty(o.LastModifiedTime), isEmpty(o.Size):
		return s3err.ConditionEmpty.New("ETag, LastModifiedTime or Size")
	}
	return nil
}

// trimmed returns the text of an element without the white space around it, or "" if the element is absent.
func trimmed(element *string) string {
	if element == nil {
		return ""
	}
	return strings.TrimSpace(*element)
}

func deleteError(key string, failure *Failure) document.DeleteError {
	return document.DeleteError{Key: key, Code: failure.Code(), Message: failure.Message}
}

// deleteCondition is what must hold of an object that is deleted. Zero fields ask
// for nothing.
type deleteCondition struct {
	etag     string // a comma-separated list of ETags
	modified *time.Time
	size     *int64
}

func (c deleteCondition) isEmpty() bool { return c.etag == "" && c.modified == nil && c.size == nil }

// holds reports whether a version is as the condition asks. A delete marker has nothing to compare.
func (c deleteCondition) holds(v objectstore.ObjectVersion) bool {
	if v.DeleteMarker {
		return c.isEmpty()
	}
	return (c.size == nil || v.Size == *c.size) &&
		(c.modified == nil || v.LastModified.Unix() == c.modified.Unix()) &&
		(c.etag == "" || objectstore.MatchETag(c.etag, v.ETag))
}

// parseDeleteCondition reads a condition from its three texts, "" for none.
func parseDeleteCondition(etag, modified, size string) (c deleteCondition, err error) {
	if etag != "" {
		// A weak ETag matches nothing. If all are weak, use a placeholder that matches nothing either.
		c.etag = cmp.Or(strings.Join(objectstore.ParseETags(etag, false), ","), "none")
	}
	if modified != "" {
		at, ok := parseHTTPTime(modified)
		if !ok {
			return c, s3err.DeleteConditionInvalid.New().Argument("x-amz-if-match-last-modified-time", modified)
		}
		c.modified = &at
	}
	if size != "" {
		n, err := strconv.ParseInt(size, 10, 64)
		if err != nil || n < 0 {
			return c, s3err.DeleteConditionInvalid.New().Argument("x-amz-if-match-size", size)
		}
		c.size = &n
	}
	return c, nil
}

// deleteIf deletes an object under a condition.
func (x deleteOps) deleteIf(store objectstore.Store, path objectstore.Path, c deleteCondition) error {
	conditional, ok := store.(objectstore.ConditionalDeleter)
	if !ok {
		return unsupportedHeaderFailure("If-Match")
	}
	etag, err := x.checkCondition(path, c)
	_, isDatabase := x.bucket.store.(s3store.MarkerStore)
	if isDatabase && errors.Is(err, objectstore.ErrNotFound) {
		// A replica's reads may lag, but its deletes do not. So ask again, with a delete whose condition matches no
		// object.
		err = conditional.DeleteMatching(x.r.Context(), path, "none")
		if errors.Is(err, objectstore.ErrPrecondition) {
			etag, err = x.checkCondition(path, c)
		}
	}
	if err == nil {
		err = conditional.DeleteMatching(x.r.Context(), path, etag)
	}
	if errors.Is(err, objectstore.ErrNotFound) {
		return x.answerMissing(path, c, err)
	}
	return err
}

// checkCondition checks a delete's conditions on time and size, which a Store cannot check. It
// returns the ETag that the object must still have.
func (x deleteOps) checkCondition(path objectstore.Path, c deleteCondition) (etag string, err error) {
	if c.modified == nil && c.size == nil {
		return c.etag, nil
	}
	result, err := x.bucket.store.Get(x.r.Context(), path, &objectstore.GetOptions{Head: true, Extensions: x.extensions()})
	if err != nil {
		return "", err
	}
	if !c.holds(objectstore.ObjectVersion{ObjectMeta: result.Meta}) {
		return "", s3err.PreconditionFailed.New()
	}
	return result.Meta.ETag, nil
}

// answerMissing answers a conditional delete of a missing object. If-Match fails, so that only one of two clients
// can claim an object by deleting it. A condition on the size or time lets the delete be repeated, unless versioning
// was enabled and a delete marker fails the condition.
func (x deleteOps) answerMissing(path objectstore.Path, c deleteCondition, notFound error) error {
	if c.etag != "" {
		return notFound
	}
	store, ok := x.bucket.store.(s3store.MarkerStore)
	if !ok {
		return nil
	}
	if enabled, err := store.VersioningEnabled(x.r.Context()); err != nil || !enabled {
		return err
	}
	if id, err := store.DeleteMarker(x.r.Context(), path); err != nil || id == "" {
		return err
	}
	return s3err.PreconditionFailed.New()
}

// deleter deletes from a store for one request, and notes the delete markers of a store
// that makes them. It may be used concurrently.
type deleter struct {
	objectstore.Store
	versioned objectstore.VersionedStore

	mu      sync.Mutex
	markers map[objectstore.Path]string
}

// newDeleter returns the store to delete from, and a function that returns the id of the
// marker that a delete left, or "".
func newDeleter(store objectstore.Store) (objectstore.Store, func(objectstore.Path) string) {
	versioned, ok := store.(objectstore.VersionedStore)
	if !ok {
		return store, func(objectstore.Path) string { return "" }
	}
	d := &deleter{Store: store, versioned: versioned, markers: make(map[objectstore.Path]string)}
	return d, d.deleteMarkerID
}

func (d *deleter) Delete(ctx context.Context, path objectstore.Path) error {
	return d.DeleteMatching(ctx, path, "*")
}

func (d *deleter) DeleteMatching(ctx context.Context, path objectstore.Path, etag string) error {
	marker, err := d.versioned.DeleteVersioned(ctx, path, etag)
	if err == nil {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.markers[path] = marker
	}
	return err
}

func (d *deleter) deleteMarkerID(path objectstore.Path) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.markers[path]
}

// setDeleteMarkerHeaders says in the answer that it is about a delete marker.
func (x *exchange) setDeleteMarkerHeaders(id string) {
	x.w.Header().Set("X-Amz-Delete-Marker", "true")
	x.w.Header().Set("X-Amz-Version-Id", id)
}

// findVersion returns the versions of a key, and the position of one of them or -1. It may omit the versions
// that are newer than that one, and those that a page after it would not take.
func (x *exchange) findVersion(key, id string, page listing) ([]objectstore.ObjectVersion, int, error) {
	l := listing{prefix: key, versions: true, afterVersion: id, limit: page.limit, printed: page.printed, extensions: x.extensions()}
	for e, err := range l.keys(x.r.Context(), x.bucket.store, "") {
		if err != nil || e.name() != key {
			return nil, -1, err
		}
		return e.versions, slices.IndexFunc(e.versions, func(v objectstore.ObjectVersion) bool { return v.Version == id }), nil
	}
	return nil, -1, nil
}

// notFoundFailure returns the answer to a failed read. It tells apart a missing object, a missing version and a delete
// marker, as S3 does.
func (x *exchange) notFoundFailure(err error, o *objectstore.GetOptions) error {
	if x.options.Versioned && o.Version != "" && errors.Is(err, objectstore.ErrNotFound) {
		versions, at, listErr := x.findVersion(string(x.path), o.Version, listing{})
		if listErr != nil {
			return listErr
		}
		if at >= 0 && versions[at].DeleteMarker {
			x.setDeleteMarkerHeaders(o.Version)
			return s3err.MethodNotAllowed.Wrap(err)
		}
	}
	if o.Version == "" && errors.Is(err, objectstore.ErrNotFound) {
		if id, _ := x.bucket.deleteMarker(x.r.Context(), x.path); id != "" { // the object is missing either way
			x.setDeleteMarkerHeaders(id)
		}
	}
	return versionFailure(err, o)
}

// namedVersion is a version to be deleted.
type namedVersion struct {
	id        string
	condition deleteCondition
}

// failedVersion is a version that could not be deleted, with the reason.
type failedVersion struct {
	path objectstore.Path
	id   string
	err  error
}

// namesVersion reports whether a delete is of one version, and refuses that where the store cannot.
func (x deleteOps) namesVersion(id string) (bool, error) {
	if id == "" || id == "null" {
		return false, nil
	}
	if _, ok := x.bucket.store.(objectstore.VersionDeleter); !ok {
		return false, s3err.VersionInvalid.New()
	}
	return true, nil
}

// deleteVersion serves DeleteObject with a version id.
func (x deleteOps) deleteVersion(id string, condition deleteCondition) error {
	deleted, failures := x.deleteVersions(map[objectstore.Path][]namedVersion{x.path: {{id, condition}}})
	if len(failures) > 0 {
		return failures[0].err
	}
	if x.w.Header().Set("X-Amz-Version-Id", id); deleted[0].DeleteMarker {
		x.setDeleteMarkerHeaders(id)
	}
	x.writeStatus(http.StatusNoContent)
	return nil
}

// deleteVersions deletes the versions that a request names, once namesVersion has accepted them. A
// version never changes, so its condition can be checked beforehand. A version that is gone already
// meets any condition but one on its ETag.
func (x deleteOps) deleteVersions(named map[objectstore.Path][]namedVersion) (deleted []document.Deleted, failures []failedVersion) {
	store, ok := x.bucket.store.(objectstore.VersionDeleter)
	if !ok || len(named) == 0 {
		return nil, nil
	}
	ids := make(map[objectstore.Path][]string)
	for _, path := range slices.Sorted(maps.Keys(named)) {
		all, err := x.findNamedVersions(path, named[path])
		for _, n := range named[path] {
			d := document.Deleted{Key: string(path), VersionID: n.id}
			at := slices.IndexFunc(all, func(v objectstore.ObjectVersion) bool { return v.Version == n.id })
			switch {
			case err != nil:
				failures = append(failures, failedVersion{path, n.id, err})
				continue
			case at < 0 && n.condition.etag != "":
				failures = append(failures, failedVersion{path, n.id, s3err.NoSuchVersion.New()})
				continue
			case at >= 0 && !n.condition.holds(all[at]):
				failures = append(failures, failedVersion{path, n.id, s3err.PreconditionFailed.New()})
				continue
			case at >= 0 && all[at].DeleteMarker:
				d.DeleteMarker, d.DeleteMarkerVersionID = true, n.id
			}
			ids[path], deleted = append(ids[path], n.id), append(deleted, d)
		}
	}
	refused := store.DeleteVersions(x.r.Context(), ids)
	for path, err := range refused {
		if errors.Is(err, objectstore.ErrNotFound) {
			err = s3err.VersionInvalid.New()
		}
		for _, id := range ids[path] {
			failures = append(failures, failedVersion{path, id, err})
		}
	}
	return slices.DeleteFunc(deleted, func(d document.Deleted) bool { return refused[objectstore.Path(d.Key)] != nil }), failures
}

// versionFinder is a store that finds some versions of a path without listing all.
type versionFinder interface {
	VersionsToDelete(ctx context.Context, path objectstore.Path, ids []string) ([]objectstore.ObjectVersion, error)
}

// findNamedVersions returns the named versions that a path has, and perhaps others.
func (x deleteOps) findNamedVersions(path objectstore.Path, named []namedVersion) ([]objectstore.ObjectVersion, error) {
	finder, ok := x.bucket.store.(versionFinder)
	if !ok {
		all, _, err := x.findVersion(string(path), "", listing{})
		return all, err
	}
	var ids []string
	for _, n := range named {
		ids = append(ids, n.id)
	}
	return finder.VersionsToDelete(x.r.Context(), path, ids)
}
