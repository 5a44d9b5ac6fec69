package s3

import (
	"cmp"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/stardustdb/stardust/gateway/s3/s3err"
	"github.com/stardustdb/stardust/objectstore"
)

// deleteCondition is what must hold of an object that is deleted. Zero fields ask
// for nothing.
type deleteCondition struct {
	etag     string // a list
	modified *time.Time
	size     *int64
}

func (c deleteCondition) none() bool { return c.etag == "" && c.modified == nil && c.size == nil }

// holds reports whether a version is as the condition asks. A delete marker has nothing to compare.
func (c deleteCondition) holds(v objectstore.ObjectVersion) bool {
	if v.DeleteMarker {
		return c.none() || c == deleteCondition{etag: "*"}
	}
	return (c.size == nil || v.Size == *c.size) &&
		(c.modified == nil || v.LastModified.Unix() == c.modified.Unix()) &&
		(c.etag == "" || objectstore.MatchETag(c.etag, v.ETag))
}

// parseDeleteCondition reads a condition from its three texts, "" for none.
func parseDeleteCondition(etag, modified, size string) (c deleteCondition, err error) {
	if etag != "" {
		// A weak ETag matches nothing, and neither does this one.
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

// matching deletes an object under a condition.
func (x deletes) matching(store objectstore.Store, path objectstore.Path, c deleteCondition) error {
	conditional, ok := store.(objectstore.ConditionalDeleter)
	if !ok {
		return unimplemented("If-Match")
	}
	etag, err := x.compare(path, c)
	_, isDatabase := x.bucket.store.(MarkerStore)
	if isDatabase && errors.Is(err, objectstore.ErrNotFound) {
		// A replica's reads may lag, but its deletes do not. This one matches no object.
		err = conditional.DeleteMatching(x.r.Context(), path, "none")
		if errors.Is(err, objectstore.ErrPrecondition) {
			etag, err = x.compare(path, c)
		}
	}
	if err == nil {
		err = conditional.DeleteMatching(x.r.Context(), path, etag)
	}
	if errors.Is(err, objectstore.ErrNotFound) {
		return x.absent(path, c, err)
	}
	return err
}

// compare checks what a Store cannot, and returns the ETag that the object must still have.
func (x deletes) compare(path objectstore.Path, c deleteCondition) (etag string, err error) {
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

// absent answers a conditional delete of a missing object. It succeeds, so that it can be
// repeated, unless versioning was enabled and a delete marker fails the condition. Other Stores
// may stand for a bucket elsewhere, whose answer to If-Match is passed on.
func (x deletes) absent(path objectstore.Path, c deleteCondition, notFound error) error {
	store, ok := x.bucket.store.(MarkerStore)
	if !ok && c.etag != "" {
		return notFound
	}
	if !ok || c.holds(objectstore.ObjectVersion{DeleteMarker: true}) {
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
