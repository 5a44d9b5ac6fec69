package s3

import (
	"bytes"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/stardustdb/stardust/gateway/s3/internal/auth"
	"github.com/stardustdb/stardust/internal/gateway/s3err"
	"github.com/stardustdb/stardust/objectstore"
)

// openPayload prepares the request's body, at most limit bytes. Nothing is
// read, so that a client which expects 100-continue has not sent it yet.
func (x *exchange) openPayload(limit int64) (*auth.Payload, error) {
	return x.openPayloadWith(limit, x.lookupHeader)
}

// openPayloadWith prepares the request's body, of at most limit bytes, with the checksum headers that lookup returns.
func (x *exchange) openPayloadWith(limit int64, lookup func(string) (string, bool)) (*auth.Payload, error) {
	return x.openBody(limit, lookup, true)
}

// openBody prepares the request's body. Unless needsLength is true, it accepts a body of unknown length: the
// payload's size is then negative, and the caller must enforce the limit.
func (x *exchange) openBody(limit int64, lookup func(string) (string, bool), needsLength bool) (*auth.Payload, error) {
	p, err := x.identity.Payload(x.r, x.rawBody(), lookup)
	if err != nil {
		return nil, err
	}
	if p.Size() < 0 && needsLength {
		return nil, s3err.ContentLengthMissing.New()
	}
	if p.Size() > limit {
		return nil, s3err.EntityTooLarge.New().
			With("ProposedSize", strconv.FormatInt(p.Size(), 10)).With("MaxSizeAllowed", strconv.FormatInt(limit, 10))
	}
	x.payload = p
	if x.expectsContinueForEmptyBody() {
		x.w.WriteHeader(http.StatusContinue)
		x.continued = true
	}
	return p, nil
}

// rawBody returns the request's undecoded body. Reading it fails if the client stalls, or loses its right to write.
func (x *exchange) rawBody() io.Reader {
	body := io.Reader(x.r.Body)
	if x.options.StallTimeout > 0 {
		body = &stallTimeoutBody{Reader: body, control: http.NewResponseController(x.w), limit: x.options.StallTimeout}
	}
	if x.options.Authorize != nil {
		body = revocableBody{body, x}
	}
	return body
}

// revocableBody fails once its sender may no longer write the object.
type revocableBody struct {
	io.Reader
	x *exchange
}

func (b revocableBody) Read(p []byte) (int, error) {
	n, err := b.Reader.Read(p)
	if b.x.key != "" { // a form upload names its key later
		if denied := b.x.checkAccess(b.x.bucketName, b.x.key, true); denied != nil {
			return 0, denied
		}
	}
	return n, err
}

// expectsContinueForEmptyBody reports whether the client waits for 100 Continue before it
// sends an empty body. net/http answers for others when they are read; S3
// answers all, and without that botocore misreads the next answer on the
// connection.
func (x *exchange) expectsContinueForEmptyBody() bool {
	return x.r.ContentLength == 0 && x.r.ProtoMajor == 1 && !x.continued &&
		strings.EqualFold(x.r.Header.Get("Expect"), "100-continue")
}

// bodyForStore returns the payload as a Store takes it: small ones read whole and
// verified, so that the Store can repeat its write, larger ones as a stream.
// release gives the memory back after the write.
func (x *exchange) bodyForStore(p *auth.Payload) (body objectstore.Body, release func(), err error) {
	if p.Size() > x.options.BufferSize || !x.h.memory.TryAcquire(p.Size()) {
		return objectstore.Stream(p, p.Size()), func() {}, nil
	}
	release = func() { x.h.memory.Release(p.Size()) }
	var b bytes.Buffer
	b.Grow(int(p.Size()) + bytes.MinRead)
	if _, err := b.ReadFrom(p); err != nil {
		release()
		return objectstore.Body{}, nil, err
	}
	return objectstore.Bytes(b.Bytes()), release, nil
}

// reserveMemory takes n bytes of the memory for bodies or asks the client to come back.
// release gives them back.
func (x *exchange) reserveMemory(n int64) (release func(), err error) {
	if !x.h.memory.TryAcquire(n) {
		x.w.Header().Set("Retry-After", "1")
		return nil, s3err.TooManyBodies.New()
	}
	return func() { x.h.memory.Release(n) }, nil
}

// reserveDocumentMemory reserves memory for a multiple of the size of the request's XML body, unless that body is small.
func (x *exchange) reserveDocumentMemory(times int64) (release func(), err error) {
	size := x.payload.Size()
	if size <= maxUnreservedDocument {
		return func() {}, nil
	}
	return x.reserveMemory(min(times*size, x.options.MaxBufferedBytes))
}

// readDocument reads and verifies a request's XML body. required says that it
// must come with a digest, as S3 demands where a damaged body could do harm.
// What child keeps may be as large as the body, so it counts against
// Options.MaxBufferedBytes unless it is small.
func (x *exchange) readDocument(root string, required bool, child func(xmlChild) error) error {
	lookup := x.lookupHeader
	if root == "CompleteMultipartUpload" {
		// This request's x-amz-checksum- headers describe the object, not the body.
		lookup = func(string) (string, bool) { return "", false }
	}
	p, err := x.openPayloadWith(maxDocument, lookup)
	if err != nil {
		return err
	}
	release, err := x.reserveDocumentMemory(2)
	if err != nil {
		return err
	}
	defer release()
	if required && p.Declared().Algorithm == "" && x.r.Header.Get("Content-Md5") == "" && !x.identity.Hashed() {
		return s3err.DigestMissing.New()
	}
	parseErr := parseDocument(p, root, child)
	if parseErr != nil {
		// A wrong digest explains a malformed document better.
		_, _ = io.Copy(io.Discard, p)
	}
	if err := p.Failure(); err != nil {
		return err
	}
	return parseErr
}

// stallTimeoutBody fails a read of a request's body if the client sends nothing for too long.
type stallTimeoutBody struct {
	io.Reader
	control *http.ResponseController
	limit   time.Duration
	next    time.Time // when to move the deadline on
}

// Read implements io.Reader.
func (b *stallTimeoutBody) Read(p []byte) (int, error) {
	if now := time.Now(); now.After(b.next) { //nolint:forbidigo // the network knows no other clock
		_ = b.control.SetReadDeadline(now.Add(b.limit))
		b.next = now.Add(b.limit / 8)
	}
	n, err := b.Reader.Read(p)
	if err != nil {
		_ = b.control.SetReadDeadline(time.Time{})
	}
	return n, err
}
