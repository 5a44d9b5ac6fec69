package objectstore

import (
	"context"
	"io"
)

// An S3Forwarder is a Store in an S3 bucket, to which it sends any request under its own
// signature. It is an optional interface, for an endpoint that stands in front of the bucket.
type S3Forwarder interface {
	// S3Location returns the bucket's name, and what precedes the Store's paths in its keys: "", or
	// a text that ends in "/".
	S3Location() (bucket, prefix string)
	// ForwardS3 sends a request, and returns the answer if its status is 2xx or 304. Requests and
	// answers name whole keys: it is the caller who keeps them within the prefix. An error has the
	// usual sentinels. It may be called concurrently.
	ForwardS3(ctx context.Context, request *S3Request) (*S3Response, error)
}

// S3Request is a request of S3's protocol, without its signature.
type S3Request struct {
	// Op is the operation under which the request is counted and limited, such as "get setting".
	Op     string
	Method string
	Key    Path   // empty for the bucket
	Query  string // encoded
	S3Verbatim
	Body Body
}

// S3Response is a bucket's answer. The caller closes Body, which is never nil.
type S3Response struct {
	Status int
	Header map[string][]string // by canonical names
	Body   io.ReadCloser
}

// S3Verbatim is an extension of a Put, and of the creation and completion of an upload. The S3
// driver sends these headers in place of those for the write's Attributes, adds no default and no
// checksum of its own, and sets PutResult.Headers. Other drivers ignore it.
type S3Verbatim struct {
	Header map[string][]string // by canonical names
	// Trailer names a checksum header that follows the body, or is empty. TrailerValue returns
	// its value, of TrailerLength bytes, once the body has been read.
	Trailer       string
	TrailerLength int
	TrailerValue  func() string
	// SHA256 is the body's digest in hexadecimal, or empty. The driver signs it instead of hashing
	// the body, and most buckets refuse a body that has another.
	SHA256 string
	// OnSHA256Signed, if not nil, is called before the body is sent, if the bucket is known to check SHA256, as Amazon
	// and MinIO are. The caller then need not check the body itself. So the bucket's refusal of the digest is taken as
	// final, not as damage on the way.
	OnSHA256Signed func()
}
