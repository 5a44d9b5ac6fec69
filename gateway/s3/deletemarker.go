package s3

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/stardustdb/stardust/gateway/s3/s3err"
	"github.com/stardustdb/stardust/objectstore"
)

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
	return d, d.marker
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

func (d *deleter) marker(path objectstore.Path) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.markers[path]
}

// setDeleteMarker says in the answer that it is about a delete marker.
func (x *exchange) setDeleteMarker(id string) {
	x.w.Header().Set("X-Amz-Delete-Marker", "true")
	x.w.Header().Set("X-Amz-Version-Id", id)
}

// findVersion returns the versions of a key, and the position of one of them or -1.
func (x *exchange) findVersion(key, id string) ([]objectstore.ObjectVersion, int, error) {
	l := listing{prefix: key, versions: true, extensions: x.extensions()}
	for e, err := range l.keys(x.r.Context(), x.bucket.store, "") {
		if err != nil || e.name() != key {
			return nil, -1, err
		}
		return e.versions, slices.IndexFunc(e.versions, func(v objectstore.ObjectVersion) bool { return v.Version == id }), nil
	}
	return nil, -1, nil
}

// markerFailure is versionFailure, except that it answers for a delete marker as S3 does.
func (x *exchange) markerFailure(err error, o *objectstore.GetOptions) error {
	if x.options.Versioned && o.Version != "" && errors.Is(err, objectstore.ErrNotFound) {
		versions, at, listErr := x.findVersion(string(x.path), o.Version)
		if listErr != nil {
			return listErr
		}
		if at >= 0 && versions[at].DeleteMarker {
			x.setDeleteMarker(o.Version)
			return s3err.MethodNotAllowed.Wrap(err)
		}
	}
	if o.Version == "" && errors.Is(err, objectstore.ErrNotFound) {
		if id, _ := x.bucket.deleteMarker(x.r.Context(), x.path); id != "" { // the object is missing either way
			x.setDeleteMarker(id)
		}
	}
	return versionFailure(err, o)
}
