// Package damage has the error that every part of bucketdb returns for an object that is
// missing or is not what was written.
package damage

import (
	"context"
	"errors"
	"fmt"
)

// Err is bucketdb.ErrDamaged.
var Err = errors.New("the database in the bucket is damaged")

// Errorf is fmt.Errorf for an error that wraps Err.
func Errorf(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{Err}, args...)...)
}

// Objectf is Errorf for the damage of one object, whose path is the format's first operand.
func Objectf[Path ~string](format string, object Path, args ...any) error {
	return &objectError{string(object), Errorf(format, append([]any{object}, args...)...)}
}

// Object returns the path in an error of Objectf, or else the empty string.
func Object(err error) string {
	damaged, ok := errors.AsType[*objectError](err)
	if !ok {
		return ""
	}
	return damaged.path
}

type objectError struct {
	path string
	err  error
}

func (e *objectError) Error() string { return e.err.Error() }
func (e *objectError) Unwrap() error { return e.err }

type tolerateKey struct{}

// Tolerate returns a context in which a read returns what is left of a damaged object, and does
// not fail. It is only for callers that compare all that they read with digests.
func Tolerate(ctx context.Context) context.Context {
	return context.WithValue(ctx, tolerateKey{}, true)
}

// Tolerated reports whether a context comes from Tolerate.
func Tolerated(ctx context.Context) bool { return ctx.Value(tolerateKey{}) != nil }
