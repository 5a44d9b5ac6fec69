package s3

import (
	"errors"
	"maps"
	"net/http"
	"slices"

	"github.com/stardustdb/stardust/gateway/s3/internal/document"
	"github.com/stardustdb/stardust/gateway/s3/s3err"
	"github.com/stardustdb/stardust/objectstore"
)

// namesVersion reports whether a delete is of one version, and refuses that where the store
// cannot, or with a condition.
func (x deletes) namesVersion(id string, condition deleteCondition) (bool, error) {
	if id == "" || id == "null" {
		return false, nil
	}
	if _, ok := x.bucket.store.(objectstore.VersionDeleter); !ok {
		return false, s3err.VersionInvalid.New()
	}
	if !condition.none() {
		return false, unimplemented("If-Match")
	}
	return true, nil
}

// oneVersion serves DeleteObject with a version id.
func (x deletes) oneVersion(id string) error {
	deleted, failures := x.versions(map[objectstore.Path][]string{x.path: {id}})
	if err := failures[x.path]; err != nil {
		return err
	}
	if x.w.Header().Set("X-Amz-Version-Id", id); deleted[0].DeleteMarker {
		x.setDeleteMarker(id)
	}
	x.writeStatus(http.StatusNoContent)
	return nil
}

// versions deletes versions that namesVersion has accepted.
func (x deletes) versions(ids map[objectstore.Path][]string) (deleted []document.Deleted, failures map[objectstore.Path]error) {
	store, ok := x.bucket.store.(objectstore.VersionDeleter)
	if !ok || len(ids) == 0 {
		return nil, nil
	}
	for _, path := range slices.Sorted(maps.Keys(ids)) {
		all, _, _ := x.findVersion(string(path), "") // only to tell markers in the answer
		for _, id := range ids[path] {
			d := document.Deleted{Key: string(path), VersionID: id}
			if slices.ContainsFunc(all, func(v objectstore.ObjectVersion) bool { return v.DeleteMarker && v.Version == id }) {
				d.DeleteMarker, d.DeleteMarkerVersionID = true, id
			}
			deleted = append(deleted, d)
		}
	}
	failures = store.DeleteVersions(x.r.Context(), ids)
	for path, err := range failures {
		if errors.Is(err, objectstore.ErrNotFound) {
			failures[path] = s3err.VersionInvalid.New()
		}
	}
	return slices.DeleteFunc(deleted, func(d document.Deleted) bool { return failures[objectstore.Path(d.Key)] != nil }), failures
}
