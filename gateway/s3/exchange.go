package s3

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/gateway/s3/internal/auth"
	"github.com/stardustdb/stardust/gateway/s3/internal/document"
	"github.com/stardustdb/stardust/internal/gateway/latest"
	"github.com/stardustdb/stardust/internal/gateway/s3err"
	"github.com/stardustdb/stardust/internal/gateway/s3store"
	"github.com/stardustdb/stardust/internal/gateway/unread"
	"github.com/stardustdb/stardust/internal/store/retry"
	"github.com/stardustdb/stardust/internal/store/uploads"
	"github.com/stardustdb/stardust/objectstore"
)

// exchange is one request and its response. Only one goroutine uses it. S3's operations are methods of types that
// embed it, one for each group, such as objectOps and copyOps.
type exchange struct {
	request
	response
	h *Handler

	bucket    *bucket
	operation string
	payload   *auth.Payload // set once a body is asked for
	// continued says that 100 Continue was sent for an empty body.
	continued bool
}

// serve answers the request or returns the error to answer with.
func (x *exchange) serve() error {
	if !x.h.slots.TryAcquire(1) {
		x.operation = "Refused"
		x.w.Header().Set("Retry-After", "1")
		return s3err.TooManyRequests.New(x.options.MaxConcurrentRequests)
	}
	defer x.h.slots.Release(1)
	var err error
	if x.query, err = auth.ParseQuery(x.r.URL.RawQuery); err != nil {
		return err
	}
	x.calledName, x.key = splitPath(x.r, x.options.BasePath, x.options.Domain)
	x.bucketName = x.localBucketName(x.calledName)
	op, err := x.route()
	if err != nil {
		return err
	}
	op = x.withKnownParameters(op)
	x.operation = op.name
	if op.open {
		return op.serve()
	}
	if err := x.setCORSHeaders(); err != nil {
		return err
	}
	if auth.IsV2(x.r, x.query) {
		x.r = x.r.Clone(x.context())
		x.identity, x.query, err = x.h.auth.VerifyV2(x.r, x.query, x.calledName, x.key)
	} else {
		x.identity, err = x.h.auth.Verify(x.r, x.query)
	}
	if err != nil {
		return err
	}
	if err := x.begin(); err != nil {
		return err
	}
	forward := x.forwarder()
	if owner := x.header("X-Amz-Expected-Bucket-Owner"); owner != "" && owner != x.owner() && forward == nil {
		return s3err.AccessDenied.New()
	}
	if err := x.authorize(); err != nil {
		return err
	}
	if x.bucketName != "" && !op.noBucket {
		if x.bucket, err = x.h.bucket(x.r.Context(), x.bucketName); err != nil {
			return err
		}
	}
	if x.key != "" {
		if x.path, err = parseKey(x.key); err != nil {
			return err
		}
	}
	if forward != nil {
		return forward()
	}
	if err := x.refuseEmptyRestrictions(); err != nil {
		return err
	}
	if x.key != "" {
		if err := x.refuseUnsafeHeaders(); err != nil {
			return err
		}
		x.setEncryptionHeader()
	}
	return op.serve()
}

// begin prepares a request whose signature is verified.
func (x *exchange) begin() error {
	if x.options.Context != nil {
		x.r = x.r.WithContext(x.options.Context(x.context(), x.identity.AccessKey))
	}
	err := x.checkUnsignedOrigin()
	prepare := x.options.BeforeRead
	if latest.IsNeeded(x.r) {
		prepare = x.options.CatchUp
	}
	if err == nil && prepare != nil {
		return prepare(x.context(), x.bucketName)
	}
	return err
}

// authorize asks whether the request may go on. DeleteObjects and the source of a
// copy ask again, for the keys that they name elsewhere.
func (x *exchange) authorize() error {
	read := x.r.Method == http.MethodGet || x.r.Method == http.MethodHead
	key := x.key
	// A bucket's settings are about all of it, whatever prefix the request names.
	if key == "" && (strings.HasPrefix(x.operation, "List") || x.operation == "HeadBucket") {
		key = x.query.Get("prefix")
	}
	if x.key == "" && x.r.Method == http.MethodPost && x.query.Has("delete") {
		return nil // DeleteObjects authorizes each of its keys
	}
	return x.checkAccess(x.bucketName, key, !read)
}

// stat returns the metadata of the version that the request is about, without
// conditions.
func (x *exchange) stat() (*objectstore.GetResult, error) { return x.statVersion(x.version()) }

// statVersion returns the metadata of a version of the request's object; "" means the latest.
func (x *exchange) statVersion(version string) (*objectstore.GetResult, error) {
	o := &objectstore.GetOptions{Head: true, Version: version, Extensions: x.extensions()}
	result, err := x.bucket.store.Get(x.r.Context(), x.path, o)
	return result, versionFailure(err, o)
}

// fail answers with an error, if that is still possible, and returns it.
func (x *exchange) fail(err error) *Failure {
	failure := x.failureOf(err)
	switch {
	case x.status != 0:
		x.broken = true
	case failure.Row == s3err.NotModified:
		x.writeStatus(failure.Status())
	default:
		if x.expectsContinueForEmptyBody() {
			x.w.Header().Set("Connection", "close")
		}
		if x.payload == nil || !x.payload.IsReceived() {
			unread.Abandon(x.w, x.r)
		}
		x.writeFailure(failure)
	}
	return failure
}

func (x *exchange) failureOf(err error) *Failure {
	// The body knows best why it failed; a Store may have lost that in wrapping.
	if x.payload != nil && x.payload.Failure() != nil {
		return asFailure(x.payload.Failure())
	}
	if failure := x.relayedFailure(err); failure != nil {
		return failure
	}
	var known *Failure
	if x.options.Failure != nil && !errors.As(err, &known) {
		if failure := x.options.Failure(err); failure != nil {
			if failure.Err == nil {
				failure.Err = err
			}
			return failure
		}
	}
	return asFailure(err)
}

// writeFailure sends an error document.
func (x *exchange) writeFailure(failure *Failure) {
	x.w.Header().Set("X-Amz-Id-2", x.id)
	d := document.Error{
		Code: failure.Code(), Message: failure.Message, BucketName: x.bucketName, Key: x.key,
		Resource: x.r.URL.Path, RequestID: x.id, HostID: x.id,
	}
	if failure.Fields["BucketName"] != "" {
		d.BucketName = ""
	}
	for _, name := range slices.Sorted(maps.Keys(failure.Fields)) {
		d.Fields = append(d.Fields, document.NewElement(name, failure.Fields[name]))
	}
	_ = x.writeDocument(failure.Status(), d) // a document of strings cannot fail to encode
}

// Failure is an error as S3 reports it to clients. Hooks may return one, made
// from an [s3err.Row], to choose what a client sees.
type Failure = s3err.Failure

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
		{s3store.ErrBusy, s3err.BehindTooSlow},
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
	refused, ok := errors.AsType[*s3store.KeyError](err)
	if ok {
		failure.Message = strings.TrimSuffix(failure.Message, ".") + ": " + refused.Reason + "."
	}
	return failure
}
