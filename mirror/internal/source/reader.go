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

// Version is one version of an object, and how to ask for it.
type Version struct {
	Remote     objectstore.Store
	Object     objectstore.ObjectMeta
	ID         string // the version id to ask for; empty asks for the latest
	Extensions objectstore.Extensions
	Stall      time.Duration // zero means no limit
}

// OpenRange makes get a GET of the bytes [from, to). The error is ErrReplaced if the remote no longer
// has the version.
func (v Version) OpenRange(ctx context.Context, get *Get, from, to int64) error {
	options := &objectstore.GetOptions{Range: objectstore.Bounded(from, to), Version: v.ID, Extensions: v.Extensions}
	if IsStrong(v.Object.ETag) {
		options.IfMatch = v.Object.ETag
	}
	result, err := get.Open(ctx, v.Remote, v.Object.Path, options, v.Stall)
	switch {
	case errors.Is(err, objectstore.ErrNotFound):
		return fmt.Errorf("%w: %w", ErrReplaced, objectstore.ErrNotFound)
	case IsChanged(err):
		return ErrReplaced
	case err != nil:
		return err
	case result.Body == nil || !SameVersion(v.Object, result.Meta) || result.Start != from || result.End != to:
		get.Close()
		return ErrReplaced
	}
	return nil
}

// Reader goes on with a read in the remote, in the version that the read began with. It is not safe
// for concurrent use.
type Reader struct {
	Version
	End   int64 // of the read
	Cause error // why the read has come here; may be nil
	get   Get
}

// Open makes a GET from an offset on. The error is that of [Version.OpenRange].
func (r *Reader) Open(ctx context.Context, at int64) error {
	r.get.Close()
	return r.OpenRange(ctx, &r.get, at, r.End)
}

// Adopt takes a GET of the version that ends where the read does.
func (r *Reader) Adopt(get Get) {
	r.get.Close()
	r.get = get
}

// SkipTo drops the bytes that the open GET brings before an offset.
func (r *Reader) SkipTo(at int64) {
	if r.get.IsOpen() && r.get.At < at {
		_, _ = io.CopyN(io.Discard, &r.get, at-r.get.At) // after an error, Read makes another GET
	}
}

// Read reads at an offset, from the GET that is open if that stands there. After an error the
// next read makes another GET. The bytes with which a GET fails its checksum are not returned.
func (r *Reader) Read(ctx context.Context, p []byte, at int64) (int, error) {
	if !r.get.IsOpen() || r.get.At != at {
		err := r.Open(ctx, at)
		if errors.Is(err, ErrReplaced) {
			// To the caller it is a connection that broke: another Get finds the new version.
			return 0, objectstore.Transient(fmt.Errorf("%w: %w", err, cmp.Or(r.Cause, io.ErrUnexpectedEOF)), 0)
		}
		if err != nil {
			return 0, err
		}
	}
	n, err := r.get.ReadToEnd(p)
	if err != nil {
		r.get.Close()
		if r.get.At == r.End {
			n = 0
		}
	}
	return n, err
}

// Close ends the GET that is open.
func (r *Reader) Close() { r.get.Close() }
