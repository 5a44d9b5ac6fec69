package engine

import "errors"

// OpenError says which file could not be opened.
type OpenError struct {
	Path string
	Err  error
}

// Error implements error.
func (e *OpenError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *OpenError) Unwrap() error { return e.Err }

// ExistsError reports that an existing file has the name that a new one needs. That
// file was left as it is.
type ExistsError struct{ Message string }

// Error implements error.
func (e *ExistsError) Error() string { return e.Message }

var (
	// ErrNothingLeft says that a salvage found no trace of a database.
	ErrNothingLeft = errors.New("nothing of a Stardust database is left in it")
	// ErrPartial says that a repair would drop the content that a file left to its bucket.
	ErrPartial = errors.New("has only a part of its content, and a repair would drop the rest")
	// ErrOvertaken says that a forget removed a chunk before a backup could copy it.
	ErrOvertaken = errors.New("was forgotten before it was copied; make the backup again")
)
