package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/stardustdb/stardust/objectstore"
)

// Version identifies one version of a remote object, with the settings for GETs of that version.
type Version struct {
	Remote       objectstore.Store
	Object       objectstore.ObjectMeta
	ID           string // the version id to ask for; empty means the latest version
	Extensions   objectstore.Extensions
	StallTimeout time.Duration // zero means no timeout
}

// OpenRange opens get on the bytes [from, to) of this version. The error is ErrReplaced if the object has been
// overwritten or deleted.
func (v Version) OpenRange(ctx context.Context, get *Get, from, to int64) error {
	options := &objectstore.GetOptions{Range: objectstore.Bounded(from, to), Version: v.ID, Extensions: v.Extensions}
	if IsStrongETag(v.Object.ETag) {
		options.IfMatch = v.Object.ETag
	}
	result, err := get.Open(ctx, v.Remote, v.Object.Path, options, v.StallTimeout)
	switch {
	case errors.Is(err, objectstore.ErrNotFound):
		return fmt.Errorf("%w: %w", ErrReplaced, objectstore.ErrNotFound)
	case IsObjectChanged(err):
		return ErrReplaced
	case err != nil:
		return err
	case result.Body == nil || !SameVersion(v.Object, result.Meta) || result.Start != from || result.End != to:
		get.Close()
		return ErrReplaced
	}
	return nil
}

// Reader continues a read from the remote after the local file has become unusable. It returns only bytes of the
// version that the read began with. It is not safe for concurrent use.
type Reader struct {
	Version
	End   int64 // object offset at which the read ends
	Cause error // why the read fell back to the remote; may be nil
	get   Get
}

// Open starts a new GET from the offset at to r.End. It returns the errors of [Version.OpenRange].
func (r *Reader) Open(ctx context.Context, at int64) error {
	r.get.Close()
	return r.OpenRange(ctx, &r.get, at, r.End)
}

// AdoptGet makes the Reader continue with an already open GET, which must be of the same version and end at r.End.
func (r *Reader) AdoptGet(get Get) {
	r.get.Close()
	r.get = get
}

// SkipTo discards bytes of the open GET until the GET reaches the offset at.
func (r *Reader) SkipTo(at int64) {
	if r.get.IsOpen() && r.get.Offset < at {
		_, _ = io.CopyN(io.Discard, &r.get, at-r.get.Offset) // after an error, Read makes another GET
	}
}

// Read reads from the object offset at. It reuses the open GET if that is at the right offset, and otherwise starts
// a new GET, as it does after an error. If a GET fails at its end, as with a checksum mismatch, Read withholds the
// final bytes.
func (r *Reader) Read(ctx context.Context, p []byte, at int64) (int, error) {
	if !r.get.IsOpen() || r.get.Offset != at {
		err := r.Open(ctx, at)
		if errors.Is(err, ErrReplaced) {
			// Report this like a broken connection, so that the caller retries and gets the new version.
			return 0, objectstore.Transient(fmt.Errorf("%w: %w", err, cmp.Or(r.Cause, io.ErrUnexpectedEOF)), 0)
		}
		if err != nil {
			return 0, err
		}
	}
	n, err := r.get.ReadAndCheckEnd(p)
	if err != nil {
		r.get.Close()
		if r.get.Offset == r.End {
			n = 0
		}
	}
	return n, err
}

// Close closes the Reader's open GET, if any.
func (r *Reader) Close() { r.get.Close() }
