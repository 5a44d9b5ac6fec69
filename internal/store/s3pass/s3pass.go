// Package s3pass has what the S3 endpoint and the S3 driver tell each other through the stores between them, so that a
// sidecar can pass a client's request to the bucket, and the bucket's answer back.
package s3pass

import (
	"context"

	"github.com/stardustdb/stardust/objectstore"
)

type (
	partKey          struct{}
	requesterPaysKey struct{}
)

// WithPart returns the context for an UploadPart, which has no options to carry an [objectstore.S3Verbatim].
// The S3 driver sends the part with those headers, and sets Part.Headers.
func WithPart(ctx context.Context, verbatim objectstore.S3Verbatim) context.Context {
	return context.WithValue(ctx, partKey{}, verbatim)
}

// PartOf returns what [WithPart] has put into a context.
func PartOf(ctx context.Context) (objectstore.S3Verbatim, bool) {
	verbatim, ok := ctx.Value(partKey{}).(objectstore.S3Verbatim)
	return verbatim, ok
}

// WithRequesterPays returns a context whose calls accept the charges of an S3 bucket with Requester Pays.
func WithRequesterPays(ctx context.Context) context.Context {
	return context.WithValue(ctx, requesterPaysKey{}, true)
}

// RequesterPays reports whether a context comes from [WithRequesterPays].
func RequesterPays(ctx context.Context) bool { return ctx.Value(requesterPaysKey{}) != nil }

// Error is a bucket's refusal of a request, or its 304, as a client of an endpoint in front of it may see it.
// Refusals that are about the Store's own credentials or configuration have none.
type Error struct {
	Status        int
	Code, Message string              // empty after a HEAD, whose answer has no body
	Header        map[string][]string // by canonical names
	Err           error
}

// Error implements error.
func (e *Error) Error() string { return e.Err.Error() }

// Unwrap returns the driver's error.
func (e *Error) Unwrap() error { return e.Err }

// AskChecksum is an extension of a Get with Head. It asks for the checksum of the whole object,
// which a Get of all its bytes has without asking: see GetResult.CRC and GetResult.Headers.
type AskChecksum struct{}
