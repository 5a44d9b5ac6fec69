package s3

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"

	"github.com/stardustdb/stardust/gateway/s3/internal/document"
	"github.com/stardustdb/stardust/gateway/s3/s3err"
	"github.com/stardustdb/stardust/objectstore"
)

// namedVersion is a version to be deleted.
type namedVersion struct {
	id        string
	condition deleteCondition
}

// failedVersion is one that was not.
type failedVersion struct {
	path objectstore.Path
	id   string
	err  error
}

// namesVersion reports whether a delete is of one version, and refuses that where the store cannot.
func (x deletes) namesVersion(id string) (bool, error) {
	if id == "" || id == "null" {
		return false, nil
	}
	if _, ok := x.bucket.store.(objectstore.VersionDeleter); !ok {
		return false, s3err.VersionInvalid.New()
	}
	return true, nil
}

// oneVersion serves DeleteObject with a version id.
func (x deletes) oneVersion(id string, condition deleteCondition) error {
	deleted, failures := x.versions(map[objectstore.Path][]namedVersion{x.path: {{id, condition}}})
	if len(failures) > 0 {
		return failures[0].err
	}
	if x.w.Header().Set("X-Amz-Version-Id", id); deleted[0].DeleteMarker {
		x.setDeleteMarker(id)
	}
	x.writeStatus(http.StatusNoContent)
	return nil
}

// versions deletes versions that namesVersion has accepted. A version never changes, so its
// condition can be checked before; one that is gone already meets any.
func (x deletes) versions(named map[objectstore.Path][]namedVersion) (deleted []document.Deleted, failures []failedVersion) {
	store, ok := x.bucket.store.(objectstore.VersionDeleter)
	if !ok || len(named) == 0 {
		return nil, nil
	}
	ids := make(map[objectstore.Path][]string)
	for _, path := range slices.Sorted(maps.Keys(named)) {
		all, err := x.findNamed(path, named[path])
		for _, n := range named[path] {
			d := document.Deleted{Key: string(path), VersionID: n.id}
			at := slices.IndexFunc(all, func(v objectstore.ObjectVersion) bool { return v.Version == n.id })
			switch {
			case err != nil:
				failures = append(failures, failedVersion{path, n.id, err})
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

// findNamed returns the named versions that a path has, and perhaps others.
func (x deletes) findNamed(path objectstore.Path, named []namedVersion) ([]objectstore.ObjectVersion, error) {
	finder, ok := x.bucket.store.(versionFinder)
	if !ok {
		all, _, err := x.findVersion(string(path), "")
		return all, err
	}
	var ids []string
	for _, n := range named {
		ids = append(ids, n.id)
	}
	return finder.VersionsToDelete(x.r.Context(), path, ids)
}
