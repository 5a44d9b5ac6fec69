package s3

import (
	"context"

	"github.com/stardustdb/stardust/objectstore"
)

// TagStore is an optional interface of a Store whose tags cost no request of their own, and
// change without a write of the object. Its methods are called concurrently.
type TagStore interface {
	// GetTagged is Get, and also returns the tags of that version.
	GetTagged(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, map[string]string, error)
	// SetTags replaces the tags of the latest version, which keeps its ETag, time and id, and
	// returns that id. It returns ErrNotFound when there is no object.
	SetTags(ctx context.Context, path objectstore.Path, tags map[string]string) (version string, err error)
}

// MarkerStore is an optional interface of an [objectstore.VersionedStore]. Its methods are
// called concurrently.
type MarkerStore interface {
	// DeleteMarker returns the id of a path's latest version if that is a delete marker, or "".
	DeleteMarker(ctx context.Context, path objectstore.Path) (id string, err error)
	// EnableVersioning notes that a client has asked for versions, and VersioningEnabled
	// reports that. Versions are kept either way, but other clients expect no delete markers.
	EnableVersioning(ctx context.Context) error
	VersioningEnabled(ctx context.Context) (bool, error)
}

// EncryptedStore is an optional interface of a Store that is a database. Its method is called concurrently.
type EncryptedStore interface {
	// Encrypted reports whether all that the Store keeps is encrypted with AES-256. Clients may then
	// ask for that server-side encryption. Otherwise they are told how to encrypt a database.
	Encrypted() bool
}

// getTagged is the Store's Get, with the tags if it is a TagStore.
func (b *bucket) getTagged(ctx context.Context, path objectstore.Path, o *objectstore.GetOptions) (*objectstore.GetResult, map[string]string, error) {
	if store, ok := b.store.(TagStore); ok {
		return store.GetTagged(ctx, path, o)
	}
	result, err := b.store.Get(ctx, path, o)
	return result, nil, err
}

// deleteMarker is the Store's DeleteMarker, if it has that.
func (b *bucket) deleteMarker(ctx context.Context, path objectstore.Path) (string, error) {
	if store, ok := b.store.(MarkerStore); ok {
		return store.DeleteMarker(ctx, path)
	}
	return "", nil
}
