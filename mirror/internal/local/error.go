package local

import (
	"errors"
	"fmt"

	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/objectstore"
)

// An Error says that local disk I/O failed. It matches objectstore.ErrNoSpace when
// the disk is full. Users of package mirror know it as mirror.Local.
type Error struct {
	Path   objectstore.Path // may be empty
	Op     string           // what failed, such as "create the temporary file"
	Source error
	// Untried says that the disk was full or stalled a moment ago and nothing was tried
	// since.
	Untried bool
}

// Error implements error.
func (e *Error) Error() string {
	if e.Path == "" {
		return fmt.Sprintf("local disk: %s: %v", e.Op, e.Source)
	}
	return fmt.Sprintf("local disk: %s for %q: %v", e.Op, string(e.Path), e.Source)
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Source }

// Is reports whether target is objectstore.ErrNoSpace and the disk was full, or
// a quota used up.
func (e *Error) Is(target error) bool {
	return target == objectstore.ErrNoSpace && system.IsFull(e.Source)
}

// Fail wraps err in a Local error, unless err is nil.
func Fail(op string, path objectstore.Path, err error) error {
	if err == nil {
		return nil
	}
	return &Error{Path: path, Op: op, Source: err}
}

// RefusedError says that the directory must not be used; it is left as it is.
type RefusedError struct {
	Message string
	Source  error // may be nil
}

func (r *RefusedError) Error() string { return r.Message }
func (r *RefusedError) Unwrap() error { return r.Source }

// IsFailure reports whether err has an Error in it.
func IsFailure(err error) bool {
	_, failed := errors.AsType[*Error](err)
	return failed
}
