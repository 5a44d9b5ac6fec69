package objectstore

import "context"

// VersionDeleter is an optional interface of a [VersionedStore] that deletes single versions.
type VersionDeleter interface {
	// DeleteVersions permanently deletes versions and delete markers, by their ids. The newest
	// version that stays becomes the object. An id that a path does not have is no error, but one
	// that the store could never have given is ErrNotFound. It returns the failures by path; of
	// such a path, no version was deleted for certain. It may be called concurrently.
	DeleteVersions(ctx context.Context, versions map[Path][]string) map[Path]error
}
