package wire

import (
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/stardustdb/stardust/objectstore"
)

// Sentinel returns what an HTTP status says by itself, nil for one that says nothing.
func Sentinel(status int) error {
	switch status {
	case http.StatusNotFound:
		return objectstore.ErrNotFound
	case http.StatusPreconditionFailed:
		return objectstore.ErrPrecondition
	case http.StatusNotModified:
		return objectstore.ErrNotModified
	case http.StatusRequestedRangeNotSatisfiable:
		return objectstore.ErrInvalidRange
	case http.StatusUnauthorized:
		return objectstore.ErrUnauthenticated
	case http.StatusForbidden:
		return objectstore.ErrPermissionDenied
	}
	return nil
}

// Transient marks the error of an answer that a retry may mend. The status 503 counts as throttling
// whatever its cause, since the answer to a HEAD has no body to say more.
func Transient(status int, err error, after time.Duration) error {
	if status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable {
		return objectstore.Throttled(err, after)
	}
	return objectstore.Transient(err, after)
}

// WriteError turns the refusal of a conditional write, which wraps a sentinel
// already, into the error that its mode has.
func WriteError(err error, mode objectstore.PutMode) error {
	switch {
	case mode == objectstore.Create && errors.Is(err, objectstore.ErrPrecondition):
		return fmt.Errorf("%w: %w", objectstore.ErrAlreadyExists, err)
	case mode == objectstore.Create && errors.Is(err, objectstore.ErrLocked):
		// Only an object that exists can be locked, and some stores look at that first.
		return fmt.Errorf("%w: %s", objectstore.ErrAlreadyExists, err.Error())
	case mode == objectstore.Update && errors.Is(err, objectstore.ErrNotFound):
		return fmt.Errorf("%w: no object to update: %w", objectstore.ErrPrecondition, err)
	}
	return err
}
