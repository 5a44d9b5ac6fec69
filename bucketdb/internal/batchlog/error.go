package batchlog

import (
	"errors"
	"fmt"

	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/objectstore"
)

// ErrUnknown is bucketdb.ErrUnknown: a batch may have been written, or may yet be.
var ErrUnknown = errors.New("it is not known whether the batch was written; push again")

// ErrFallback is wrapped by the error of an object that only saves time, such as a bundle.
var ErrFallback = errors.New("the log is read instead")

// CanFallBack reports whether the log can be read in place of a bundle that
// failed with err.
func CanFallBack(err error) bool {
	return errors.Is(err, ErrFallback) || errors.Is(err, bucketformat.ErrNewer)
}

// DecodeError returns the error for an object that package batch could not decode:
// damage.Err, unless a newer version wrote it.
func DecodeError(store objectstore.Store, path objectstore.Path, err error) error {
	if errors.Is(err, bucketformat.ErrNewer) {
		return fmt.Errorf("%q in %s: %w", path, store, err)
	}
	return damage.Objectf("%q in %s: %w", path, store, err)
}
