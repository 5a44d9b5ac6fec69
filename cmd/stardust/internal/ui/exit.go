package ui

import (
	"context"
	"errors"
	"fmt"

	"github.com/stardustdb/stardust"
)

// usageError is a command line that makes no sense.
type usageError struct{ err error }

func (u *usageError) Error() string { return u.err.Error() }
func (u *usageError) Unwrap() error { return u.err }

// Usagef returns an error of the command line itself, formatted as by fmt.Errorf.
func Usagef(format string, args ...any) error {
	return &usageError{fmt.Errorf(format, args...)}
}

// partialError says that a command did all that it could, but left something out.
type partialError struct{ error }

// Partial gives an error the exit code ExitPartial.
func Partial(err error) error { return &partialError{err} }

// exitError has an exit code of its own, such as that of a program which the command ran.
type exitError struct {
	code int
	err  error // nil if there is nothing to say
}

func (e *exitError) Error() string {
	if e.err == nil {
		return fmt.Sprint("exit code ", e.code)
	}
	return Explain(e.err)
}

func (e *exitError) Unwrap() error { return e.err }

// Exit gives an error an exit code. With a nil err, the command ends with that code and no message.
func Exit(code int, err error) error {
	if code == ExitOK && err == nil {
		return nil
	}
	return &exitError{code, err}
}

// IsSilent reports whether an error is only an exit code.
func IsSilent(err error) bool {
	exit, ok := errors.AsType[*exitError](err)
	return ok && exit.err == nil
}

// stoppedError is an interruption, with what the person should know about it.
type stoppedError struct {
	outcome string
	err     error
}

func (s *stoppedError) Error() string { return s.outcome }
func (s *stoppedError) Unwrap() error { return s.err }

// Stopped adds outcome, which says what became of the work, to err when ctx was interrupted.
func Stopped(ctx context.Context, err error, outcome string) error {
	if err == nil || ctx.Err() == nil {
		return err
	}
	return &stoppedError{outcome, err}
}

// ExitCode returns the exit code that an error means.
func ExitCode(ctx context.Context, err error) int {
	exit, own := errors.AsType[*exitError](err)
	switch {
	case own:
		return exit.code
	case IsUsage(err):
		return ExitUsage
	case ctx.Err() != nil && (errors.Is(err, context.Canceled) || errors.Is(err, stardust.StatusCanceled)):
		return ExitInterrupted
	}
	if _, ok := errors.AsType[*partialError](err); ok {
		return ExitPartial
	}
	return ExitFailed
}

// Complaint is the message for the person.
func Complaint(code int, err error) string {
	if code != ExitInterrupted {
		return Explain(err)
	}
	// The innermost outcome is the most specific.
	outcome := "unfinished work was discarded"
	for s := (*stoppedError)(nil); errors.As(err, &s); err = s.err {
		outcome = s.outcome
	}
	return "interrupted; " + outcome
}

// The exit codes.
const (
	ExitOK          = 0
	ExitFailed      = 1
	ExitUsage       = 2
	ExitPartial     = 3 // only on request
	ExitInterrupted = 130
)

// Usage marks an error as one of the command line itself.
func Usage(err error) error { return &usageError{err} }

// IsUsage reports whether an error is one of the command line itself.
func IsUsage(err error) bool {
	_, ok := errors.AsType[*usageError](err)
	return ok
}
