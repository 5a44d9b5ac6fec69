// Package status defines the root package's Status and Error, which it documents. They lie
// here so that the methods of digest.Digest, which it exports too, can return them.
package status

import (
	"errors"
	"io"
	"io/fs"
	"strconv"
)

// Status classifies why a call failed.
type Status int

// The statuses.
const (
	InvalidArgument Status = iota + 1
	NotFound
	Conflict
	EvaluationFailed
	Unavailable
	Closed
	OutOfMemory
	IO
	Canceled
)

// String returns the status as docs/reference/objects.md spells it, such as "not_found".
func (s Status) String() string {
	switch s {
	case InvalidArgument:
		return "invalid_argument"
	case NotFound:
		return "not_found"
	case Conflict:
		return "conflict"
	case EvaluationFailed:
		return "evaluation_failed"
	case Unavailable:
		return "unavailable"
	case Closed:
		return "closed"
	case OutOfMemory:
		return "out_of_memory"
	case IO:
		return "io_error"
	case Canceled:
		return "canceled"
	}
	return "status " + strconv.Itoa(int(s))
}

// Error implements error.
func (s Status) Error() string { return s.String() }

// The codes that match fs.ErrExist.
const (
	CodeNameTaken   = "name_taken"
	CodeOtherKind   = "other_kind"
	CodeKeyRequired = "key_required"
	CodeForgotten   = "forgotten"
	CodeNotLocal    = "not_local"
	CodeWritesHeld  = "writes_held"
	CodeInUse       = "in_use"
	CodeNotWritten  = "not_written"
	CodeNoHolder    = "no_holder"
	CodeTooLarge    = "too_large"

	CodePluginRequired = "plugin_required"
	CodeStaleRevision  = "stale_revision"
	CodeReadOnly       = "read_only"
	CodeNotDatabase    = "not_a_database"
	CodeWrongKey       = "wrong_key"
	CodeNotEncrypted   = "not_encrypted"
	CodeLogMissing     = "log_missing"
	CodeNotEmpty       = "not_empty"
	CodeNoSpace        = "no_space"
	CodeUnpublished    = "not_published"
	CodeNotDirectory   = "not_a_directory"
	CodeIsDirectory    = "is_a_directory"

	CodeEmptySource     = "empty_source"
	CodeOtherHost       = "other_host"
	CodeSharedDirectory = "shared_directory"
	CodeUnfinishedRun   = "unfinished_run"
	CodeOwnDirectory    = "own_directory"
	CodeNewerFormat     = "newer_format"
)

// CodeIncomplete says that a call has done all that it could, and that its report lists the rest.
const CodeIncomplete = "incomplete"

// CodeUnknownOutcome says that a write may or may not have been made.
const CodeUnknownOutcome = "unknown_outcome"

// Error is a failure with its status.
type Error struct {
	Status  Status
	Code    string // one of the Code constants, or empty
	Op      string // the operation, such as "objects.create"
	Message string // what happened to which thing, and what to do
	Err     error  // the cause, or nil
}

// Error implements error.
func (e *Error) Error() string {
	text := e.Op + ": " + e.Status.String()
	if e.Op == "" {
		text = e.Status.String()
	}
	if e.Code != "" {
		text += " (" + e.Code + ")"
	}
	if e.Message != "" {
		text += ": " + e.Message
	}
	if e.Err != nil {
		text += ": " + e.Err.Error()
	}
	return text
}

// Unwrap returns the cause. An Error never matches io.EOF, even if a connection was closed
// under a read: callers would take that for the end of the content.
func (e *Error) Unwrap() error {
	if errors.Is(e.Err, io.EOF) {
		return notEOFError{e.Err}
	}
	return e.Err
}

// notEOFError matches what its error does, except io.EOF.
type notEOFError struct{ error }

func (n notEOFError) Is(target error) bool { return target != io.EOF && errors.Is(n.error, target) }
func (n notEOFError) As(target any) bool   { return errors.As(n.error, target) }

// Is reports whether target is equivalent to e.
func (e *Error) Is(target error) bool {
	if s, ok := target.(Status); ok {
		return e.Status == s
	}
	switch target {
	case fs.ErrNotExist:
		return e.Status == NotFound
	case fs.ErrExist:
		return e.Code == CodeNameTaken || e.Code == CodeOtherKind
	case fs.ErrInvalid:
		return e.Status == InvalidArgument
	case fs.ErrClosed:
		return e.Status == Closed
	}
	return false
}

// HasCode reports whether the outermost Error in an error's chain has a code.
func HasCode(err error, code string) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Code == code
}

// HasCause reports whether an error, or any Error that it wraps, has a code.
func HasCause(err error, code string) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && (e.Code == code || HasCause(e.Err, code))
}
