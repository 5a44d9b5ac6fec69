// Package s3store has the optional interfaces and errors by which a database's store gives the S3 endpoint more than an
// [objectstore.Store] does.
package s3store

import (
	"context"
	"errors"

	"github.com/stardustdb/stardust/objectstore"
)

// KeyError is for a Store to return when it cannot hold a key. Unlike a Store's other errors, it tells the client why.
type KeyError struct {
	// Err is or wraps the error of package objectstore that chooses S3's error code.
	Err error
	// Reason names nothing but the key and its parts. It has no capital and no full stop.
	Reason string
}

// Error implements error.
func (e *KeyError) Error() string { return e.Err.Error() + ": " + e.Reason }

// Unwrap returns Err.
func (e *KeyError) Unwrap() error { return e.Err }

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

// TagStore is an optional interface of a Store whose tags cost no request of their own, and
// change without a write of the object. Its methods are called concurrently.
type TagStore interface {
	// GetTagged is Get, and also returns the tags of that version.
	GetTagged(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, map[string]string, error)
	// SetTags replaces the tags of the latest version, which keeps its ETag, time and id, and
	// returns that id. It returns ErrNotFound when there is no object.
	SetTags(ctx context.Context, path objectstore.Path, tags map[string]string) (version string, err error)
}

// EncryptedStore is an optional interface of a Store that is a database. Its method is called concurrently.
type EncryptedStore interface {
	// Encrypted reports whether all that the Store keeps is encrypted with AES-256. Clients may then
	// ask for that server-side encryption. Otherwise they are told how to encrypt a database.
	Encrypted() bool
}

// VersionPage is an extension that the endpoint passes to [objectstore.VersionedStore.Versions]. It says which versions
// the store may omit. A store heeds both fields or neither.
type VersionPage struct {
	// From is the id of a version or delete marker of the path that equals the list's prefix, or empty. If the path has
	// that id, its list begins there.
	From string
	// IsFull is called with a path's list after each addition. The list ends once it reports true.
	IsFull func([]objectstore.ObjectVersion) bool
}

// ErrBusy is for a Store to wrap when it has too much to do: the client gets SlowDown.
var ErrBusy = errors.New("the store is busy")
