package objectstore

import (
	"context"
	"errors"
	"io"
	"net"
	"syscall"
	"time"

	"github.com/stardustdb/stardust/internal/base/system"
)

// Transient marks err as one that a retry of the same call may fix, such as a server's
// "slow down". after is the minimum time to wait before it, as the server asked for, or
// zero. Transient(nil, d) is nil.
func Transient(err error, after time.Duration) error {
	if err == nil {
		return nil
	}
	return &transientError{err: err, after: max(0, after)}
}

// Throttled is [Transient] for the answer of a server that is there, and wants fewer calls.
func Throttled(err error, after time.Duration) error {
	if err == nil {
		return nil
	}
	return &transientError{err: err, after: max(0, after), throttled: true}
}

// IsThrottled reports whether err is marked by [Throttled], or has a [RetryAfter].
func IsThrottled(err error) bool {
	marked, ok := errors.AsType[*transientError](err)
	return ok && (marked.throttled || marked.after > 0)
}

type transientError struct {
	err       error
	after     time.Duration
	throttled bool
}

func (t *transientError) Error() string { return t.err.Error() }
func (t *transientError) Unwrap() error { return t.err }

// IsTransient reports whether a retry of the call that failed with err may succeed. It
// is the one rule that every retry loop over Stores goes by:
//
//   - never, when the chain carries [NonRetryable];
//   - yes, when it carries [Transient];
//   - never, for the sentinels of this package and for a canceled context;
//   - yes, for a connection that broke, was refused or timed out, and for a
//     body cut short (io.ErrUnexpectedEOF);
//   - no, for everything else: only errors known to be transient are retried.
//
// An error does not say whose deadline passed: dials, headers and whole
// requests that time out look like an ended context. So every time-out counts,
// and a loop first checks whether its own context has ended.
func IsTransient(err error) bool {
	if err == nil || IsNonRetryable(err) {
		return false
	}
	if _, ok := errors.AsType[*transientError](err); ok {
		return true
	}
	for _, final := range [...]error{
		ErrNotFound, ErrAlreadyExists, ErrPrecondition, ErrNotModified, ErrPermissionDenied,
		ErrUnauthenticated, ErrUnsupported, ErrInvalidPath, ErrInvalidRange, ErrInvalidOption,
		ErrUploadNotFound, ErrInvalidPart, ErrNoSpace, ErrClosed, ErrNoBucket,
		context.Canceled,
	} {
		if errors.Is(err, final) {
			return false
		}
	}
	for _, broken := range [...]error{
		io.ErrUnexpectedEOF, io.ErrClosedPipe, net.ErrClosed,
		syscall.ECONNRESET, syscall.ECONNREFUSED, syscall.ECONNABORTED, syscall.EPIPE, syscall.ETIMEDOUT,
		syscall.EHOSTUNREACH, syscall.ENETUNREACH, syscall.ENETDOWN, syscall.ENETRESET, syscall.EHOSTDOWN,
	} {
		if system.Is(err, broken) {
			return true
		}
	}
	var network net.Error
	return errors.As(err, &network) && network.Timeout()
}

// RetryAfter returns how long the store asked callers to wait before they
// repeat the call that failed with err, or zero when it did not say.
func RetryAfter(err error) time.Duration {
	if marked, ok := errors.AsType[*transientError](err); ok {
		return marked.after
	}
	return 0
}

// MayTakeEffect reports whether a write that failed with err may have happened, or may yet:
// it was sent, as far as is known, and no refusal came back.
func MayTakeEffect(err error) bool {
	if network, ok := errors.AsType[*net.OpError](err); ok && network.Op == "dial" {
		return false
	}
	return IsTransient(err) || errors.Is(err, context.Canceled)
}
