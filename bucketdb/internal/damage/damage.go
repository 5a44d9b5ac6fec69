// Package damage defines the error that every part of bucketdb returns for a bucket object that is missing or
// differs from what was written.
package damage

import (
	"context"
	"errors"
	"fmt"
)

// Err is the sentinel that every damage error wraps. It is exported as bucketdb.ErrDamaged.
var Err = errors.New("the database in the bucket is damaged")

// Errorf formats an error like fmt.Errorf, and makes it wrap Err.
func Errorf(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{Err}, args...)...)
}

// ObjectErrorf is Errorf for damage to a single object. The object's path is the format's first operand, and
// ObjectPath can extract it from the error.
func ObjectErrorf[Path ~string](format string, object Path, args ...any) error {
	return &objectError{string(object), Errorf(format, append([]any{object}, args...)...)}
}

// ObjectPath returns the path of the damaged object if err comes from ObjectErrorf, or else the empty string.
func ObjectPath(err error) string {
	damaged, ok := errors.AsType[*objectError](err)
	if !ok {
		return ""
	}
	return damaged.path
}

// objectError is a damage error that carries the path of the damaged object.
type objectError struct {
	path string
	err  error
}

func (e *objectError) Error() string { return e.err.Error() }
func (e *objectError) Unwrap() error { return e.err }

// tolerateKey is the context key that Tolerate sets.
type tolerateKey struct{}

// Tolerate returns a context in which a read of a damaged object returns the remaining bytes instead of failing. It
// is only for callers that verify everything they read against digests.
func Tolerate(ctx context.Context) context.Context {
	return context.WithValue(ctx, tolerateKey{}, true)
}

// IsTolerated reports whether ctx comes from Tolerate, so that reads should return damaged bytes instead of
// failing.
func IsTolerated(ctx context.Context) bool { return ctx.Value(tolerateKey{}) != nil }
