package tree

import (
	"errors"
	"fmt"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Reason says why the tree refuses a request.
type Reason int

// The reasons.
const (
	// Invalid: the request makes no sense, whatever the tree holds.
	Invalid Reason = iota + 1
	// NotEmpty: a directory has children and must have none.
	NotEmpty
	// Missing: a node that the request names does not exist.
	Missing
	// Unpublished: a digest names no published payload.
	Unpublished
	// Taken: the parent has another child of that name.
	Taken
	// OtherKind: a file has the name that is to be a directory's, or the other
	// way round.
	OtherKind
	// Stale: the node changed since the revision that the request expects.
	Stale
	// NotDirectory: a path leads through a file, or names one where a directory must be.
	NotDirectory
	// IsDirectory: a path names a directory where a file must be.
	IsDirectory
	// TooLarge: the write does not fit in one commit.
	TooLarge
)

// RefusedError is the error of a request that the tree's rules or its present state
// forbid. Nothing was written.
type RefusedError struct {
	Reason  Reason
	Message string // which thing, and why
	// Gone says why there is no such node at all, if one was expected at a path. It is zero otherwise.
	Gone Reason
}

// Error implements error.
func (r *RefusedError) Error() string { return r.Message }

// Refuse makes a RefusedError.
func Refuse(reason Reason, format string, args ...any) error {
	return &RefusedError{Reason: reason, Message: fmt.Sprintf(format, args...)}
}

// Refused reports whether err is a RefusedError, rather than a failure to read.
func Refused(err error) bool { return ReasonOf(err) != 0 }

// ReasonOf returns the reason of a RefusedError, and zero for any other error.
func ReasonOf(err error) Reason {
	r, ok := errors.AsType[*RefusedError](err)
	if ok {
		return r.Reason
	}
	return 0
}

// Within says in which part of a request a RefusedError arose, such as "nodes[3]".
// Other errors stay as they are.
func Within(position string, err error) error {
	if r, ok := errors.AsType[*RefusedError](err); ok {
		return &RefusedError{r.Reason, position + ": " + r.Message, r.Gone}
	}
	return err
}

func corrupt(format string, args ...any) error {
	return fmt.Errorf("%w: %s", catalog.ErrCorrupt, fmt.Sprintf(format, args...))
}
