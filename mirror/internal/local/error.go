package local

import (
	"errors"
	"fmt"

	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/objectstore"
)

// An Error reports that local disk I/O failed. It matches objectstore.ErrNoSpace if the disk is full. Package
// mirror exports it as mirror.Local.
type Error struct {
	Path   objectstore.Path // may be empty
	Op     string           // what failed, such as "create the temporary file"
	Source error
	// Untried is true if the operation was skipped, because the disk was recently full or is stalled.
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

// Is reports whether target is objectstore.ErrNoSpace and the failure was a full disk or an exceeded quota.
func (e *Error) Is(target error) bool {
	return target == objectstore.ErrNoSpace && system.IsFull(e.Source)
}

// WrapError wraps err in an [Error]. It returns nil if err is nil.
func WrapError(op string, path objectstore.Path, err error) error {
	if err == nil {
		return nil
	}
	return &Error{Path: path, Op: op, Source: err}
}

// RefusedError reports that a mirror must not use the directory. The directory's contents are left unchanged.
type RefusedError struct {
	Message string
	Source  error // may be nil
}

func (r *RefusedError) Error() string { return r.Message }
func (r *RefusedError) Unwrap() error { return r.Source }

// IsDiskError reports whether the chain of err contains an [Error].
func IsDiskError(err error) bool {
	_, failed := errors.AsType[*Error](err)
	return failed
}
