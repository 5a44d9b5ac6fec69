package history

import (
	"cmp"
	"fmt"

	"github.com/stardustdb/stardust"
)

// IncompleteError says that a copy or a restore has finished, but has left out some paths, because a file and a
// directory were in each other's way there. All other changes are committed.
type IncompleteError struct {
	// Paths are the absolute paths that were left as they are.
	Paths []string
	// Report is the report that the call has returned. Its Conflicts describe the Paths, in the same order.
	Report *CopyReport

	message string
}

// Error implements error.
func (e *IncompleteError) Error() string { return e.Unwrap().Error() }

// Unwrap returns a [*stardust.Error] of StatusConflict with CodeOtherKind, which describes the first conflict.
func (e *IncompleteError) Unwrap() error { return otherKindError(e.message) }

func otherKindError(message string) *stardust.Error {
	return &stardust.Error{Status: stardust.StatusConflict, Code: stardust.CodeOtherKind, Message: message}
}

// leaveOut records that the copy cannot be made at a path, for the given reason.
func (c *copier) leaveOut(at, why string) {
	c.report.Conflicts = append(c.report.Conflicts, otherKindError(why))
	c.leftOut = append(c.leftOut, at)
	c.firstConflict = cmp.Or(c.firstConflict, why)
}

// incompleteError returns an [*IncompleteError] if the copy has left out a path, and otherwise nil.
func (c *copier) incompleteError(command string) error {
	if len(c.leftOut) == 0 {
		return nil
	}
	things, verb := "1 thing", "copied"
	if len(c.leftOut) > 1 {
		things = fmt.Sprint(len(c.leftOut), " things")
	}
	if command == commandRestore {
		verb = "restored"
	}
	return &IncompleteError{c.leftOut, c.report, fmt.Sprintf("%s could not be %s (%s); the others were", things, verb, c.firstConflict)}
}
