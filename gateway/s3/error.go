package s3

import (
	"context"
	"errors"
	"os"
	"strings"

	"github.com/stardustdb/stardust/gateway/s3/s3err"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/retry"
	"github.com/stardustdb/stardust/objectstore/uploads"
)

// Failure is an error as S3 reports it to clients. Hooks may return one, made
// from an [s3err.Row], to choose what a client sees.
type Failure = s3err.Failure

// ErrBusy is for a Store to wrap when it has too much to do: the client gets SlowDown.
var ErrBusy = errors.New("the store is busy")

// KeyError is for a Store to return when it cannot hold a key. Unlike a Store's other errors, it tells the client why.
type KeyError struct {
	// Err is or wraps the error of package objectstore that chooses S3's error code.
	Err error
	// Reason names nothing but the key and its parts. It has no capital and no full stop.
	Reason string
}

// Error implements error.
func (e *KeyError) Error() string { return e.Err.Error() + ": " + e.Reason }

// Unwrap returns Err.
func (e *KeyError) Unwrap() error { return e.Err }

// asFailure turns an error of a Store, of a body or of this package into what
// the client is told. Its cause stays in the chain for the log.
//
// A connection that broke or timed out is the Store's. The errors of the client's own are
// made Failures where it is read and written.
func asFailure(err error) *Failure {
	if failure, ok := errors.AsType[*Failure](err); ok {
		return failure
	}
	row := s3err.InternalError
	if objectstore.IsThrottled(err) {
		row = s3err.BehindTooSlow
	}
	for _, known := range [...]struct {
		err error
		row s3err.Row
	}{
		// The write may have been refused because of its own first attempt, so it must not be
		// reported as one that did not happen.
		{retry.ErrAmbiguous, s3err.InternalError},
		{objectstore.ErrNotFound, s3err.NoSuchKey},
		{objectstore.ErrNoBucket, s3err.NoBucketBehind},
		{objectstore.ErrRedirected, s3err.BehindRedirects}, // a client that followed would bypass this endpoint
		{objectstore.ErrAlreadyExists, s3err.PreconditionFailed},
		{objectstore.ErrPrecondition, s3err.PreconditionFailed},
		{objectstore.ErrNotModified, s3err.NotModified},
		{objectstore.ErrPermissionDenied, s3err.AccessBehindDenied},
		{objectstore.ErrUnauthenticated, s3err.CredentialsBehindRefused},
		{objectstore.ErrUnsupported, s3err.BehindNotImplemented},
		{objectstore.ErrInvalidPath, s3err.KeyUnfit},
		{objectstore.ErrInvalidRange, s3err.InvalidRange},
		{uploads.ErrTooMany, s3err.TooManyUploads},
		{objectstore.ErrUploadNotFound, s3err.NoSuchUpload},
		{objectstore.ErrInvalidPart, s3err.InvalidPart},
		{objectstore.ErrInvalidOption, s3err.ArgumentUnfit},
		{objectstore.ErrNoSpace, s3err.NoSpace},
		{ErrBusy, s3err.BehindTooSlow},
		{objectstore.ErrClosed, s3err.ShuttingDown},
		{context.DeadlineExceeded, s3err.BehindTooSlow},
		{os.ErrDeadlineExceeded, s3err.BehindTooSlow},
	} {
		if errors.Is(err, known.err) {
			row = known.row
			break
		}
	}
	failure := row.Wrap(err)
	refused, ok := errors.AsType[*KeyError](err)
	if ok {
		failure.Message = strings.TrimSuffix(failure.Message, ".") + ": " + refused.Reason + "."
	}
	return failure
}
