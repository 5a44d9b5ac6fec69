package transfer

import (
	"errors"
	"fmt"
)

// ErrChanged says that a file was stored while it changed.
var ErrChanged = errors.New("kept changing while it was read; what was stored may mix old and new content")

// SourceError is an error of a file that is being read, not of the database.
type SourceError struct{ Err error }

func (s *SourceError) Error() string { return s.Err.Error() }

// Unwrap returns the file's own error.
func (s *SourceError) Unwrap() error { return s.Err }

// NoSourceError says that none of several sources can be imported.
type NoSourceError struct {
	Count int
	First error // why the first cannot
}

func (e *NoSourceError) Error() string {
	return fmt.Sprintf("none of the %d sources can be imported; the first is %v", e.Count, e.First)
}

// Unwrap returns the error of the first.
func (e *NoSourceError) Unwrap() error { return e.First }
