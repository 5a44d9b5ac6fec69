package s3

import (
	"context"
	"encoding/base64"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/gateway/s3/internal/auth"
	"github.com/stardustdb/stardust/gateway/s3/internal/checksum"
	"github.com/stardustdb/stardust/gateway/s3/internal/document"
	"github.com/stardustdb/stardust/internal/store/s3pass"
	"github.com/stardustdb/stardust/objectstore"
)

// In front of an S3 bucket, nothing is imitated. The Store gets a request only if all its headers
// and parameters are known here, and it is a read, a write or an upload that a Store can express.
// Every other request goes to the bucket (forward.go), so what S3 adds later needs no change here.

// Upstream is an S3 bucket, and the copies that a Store keeps of its objects. Paths are the Store's.
// Its methods are called concurrently.
type Upstream interface {
	objectstore.S3Forwarder
	// HasUpload reports whether the Store wants to see the parts of an upload that it has begun.
	HasUpload(path objectstore.Path, id string) bool
	// Compare is told what a forwarded listing says of some objects, before the client learns it. A
	// negative size means that there is no object.
	Compare(ctx context.Context, objects ...objectstore.ObjectMeta)
	// CompareETag is told likewise of a read's ETag, which is empty if there is no object.
	CompareETag(path objectstore.Path, etag string)
	// Invalidate is told likewise of a forwarded request that may have changed an object, and has
	// ended with err; Deleted, of one that has deleted it.
	Invalidate(ctx context.Context, path objectstore.Path, err error)
	Deleted(ctx context.Context, path objectstore.Path)
}

// upstream returns the Upstream of the request's bucket, or nil.
func (q *request) upstream() Upstream {
	if q.bucketName != q.options.Bucket {
		return nil
	}
	return q.options.Upstream
}

// forwarder returns the function that serves a request for a bucket with an Upstream. It returns
// nil if the bucket has no Upstream, or if the usual operation will do.
func (x *exchange) forwarder() func() error {
	if x.upstream() == nil {
		return nil
	}
	if x.header("X-Amz-Request-Payer") == "requester" {
		x.r = x.r.WithContext(s3pass.WithRequesterPays(x.context()))
	}
	x.provenOwner, _ = x.h.provenOwner.Load().(string)
	f := forwardOps{x}
	if x.key == "" {
		return f.bucketForwarder()
	}
	ownUpload := func() bool { return x.upstream().HasUpload(objectstore.Path(x.key), x.query.Get("uploadId")) }
	switch x.operation {
	case "GetObject", "HeadObject":
		if x.isPlainRead() {
			return f.read
		}
	case "PutObject":
		if x.isPlainWrite(isBodyDigest) && isPlainCondition(x.r.Header) {
			return f.put
		}
	case "CreateMultipartUpload":
		if x.isPlainWrite(choosesChecksum, "uploads") && readConditions(x.r.Header).isEmpty() {
			return f.createUpload
		}
	case "UploadPart":
		if x.hasOnlyKnownHeaders(isBodyDigest, "uploadId", "partNumber") && ownUpload() {
			return f.uploadPart
		}
	case "CompleteMultipartUpload":
		if x.hasOnlyKnownHeaders(isWholeObjectCheckHeader, "uploadId") && isPlainCondition(x.r.Header) && ownUpload() {
			return f.completeUpload
		}
	case "AbortMultipartUpload":
		if x.hasOnlyKnownHeaders(noHeaders, "uploadId") && ownUpload() {
			return multipartOps{x}.abort
		}
	}
	return f.forwardObject
}

// bucketForwarder returns the function that forwards a request without a key, or nil if the usual operation serves it.
func (x forwardOps) bucketForwarder() func() error {
	if x.isUnknownChange() {
		return nil // it might reach beyond the prefix
	}
	if sub, ok := x.subresource(isBucketSubresource); ok {
		if !x.forwardsSetting(sub) {
			return nil
		}
		return func() error { return x.forwardSetting(sub) }
	}
	switch {
	case x.operation == "DeleteObjects":
		return x.deleteMany
	case strings.HasPrefix(x.operation, "List") && !objectstore.OnlyDots(x.query.Get("prefix")):
		return x.list
	}
	return nil
}

// forwardsSetting reports whether a request for a bucket setting may go to the Upstream: it must
// not reach beyond the prefix that this endpoint serves.
func (x forwardOps) forwardsSetting(sub string) bool {
	_, prefix := x.upstream().S3Location()
	read := x.r.Method == http.MethodGet
	switch sub {
	case "location", "session": // clients must sign for this endpoint
		return false
	case "cors":
		return prefix == "" && len(x.options.CORSOrigins) == 0
	case "acl", "encryption", "object-lock", "ownershipControls", "publicAccessBlock", "requestPayment", "tagging", "versioning":
		return read || prefix == ""
	case "analytics", "inventory", "logging", "metadataAnnotationTable", "metadataConfiguration", "metadataInventoryTable",
		"metadataJournalTable", "metadataTable", "notification", "replication":
		return read && prefix == "" // these settings make the bucket write elsewhere
	}
	return prefix == "" // other settings may name keys outside the prefix
}

func (q *request) isPlainRead() bool {
	header := q.r.Header
	known := func(name string) bool { return name == "X-Amz-Checksum-Mode" }
	version := q.query.Get("versionId")
	return q.hasOnlyKnownHeaders(known, "versionId", "response-cache-control", "response-content-disposition", "response-content-encoding",
		"response-content-language", "response-content-type", "response-expires") &&
		(!q.query.Has("versionId") || version != "" && version != "null") &&
		header["If-Range"] == nil && (header["Range"] == nil || parseRange(header.Get("Range")) != nil)
}

// isPlainWrite reports whether a local copy of what the request writes can answer reads as the
// upstream bucket would.
func (q *request) isPlainWrite(known func(name string) bool, parameters ...string) bool {
	if !q.hasOnlyKnownHeaders(func(name string) bool { return isObjectMetadataHeader(name) || known(name) }, parameters...) {
		return false
	}
	for _, values := range q.headers(isObjectMetadataHeader) {
		if len(values) > 1 || strings.ContainsFunc(values[0], func(c rune) bool { return c < ' ' || c > '~' }) {
			return false // the bucket may store such characters in another form
		}
	}
	_, err := q.attributesFromHeaders()
	class := q.header("X-Amz-Storage-Class")
	return err == nil && class != "GLACIER" && class != "DEEP_ARCHIVE" // archived objects cannot be read
}

// isPlainCondition reports whether the condition of a write is one that a Store can check.
func isPlainCondition(header http.Header) bool {
	match, noneMatch := header.Get("If-Match"), header.Get("If-None-Match")
	if header["If-Modified-Since"] != nil || header["If-Unmodified-Since"] != nil {
		return false
	}
	if header["If-Match"] == nil {
		return noneMatch == "" || noneMatch == "*"
	}
	tags := objectstore.ParseETags(match, false)
	return noneMatch == "" && len(tags) == 1 && tags[0] != "*"
}

// hasOnlyKnownHeaders reports whether all of a request's x-amz- headers and parameters are among the given ones, or are common
// to all requests.
func (q *request) hasOnlyKnownHeaders(header func(name string) bool, parameters ...string) bool {
	for _, p := range q.query {
		if !isHeaderParameter(p.Key) && !isIncidentalParameter(p.Key) && !slices.Contains(parameters, p.Key) {
			return false
		}
	}
	known := true
	q.eachHeader(func(name string, values []string) {
		known = known && (header(name) || q.isHarmlessHeader(name, values[0]) || !strings.HasPrefix(name, "X-Amz-") && name != "Content-Range")
	})
	return known
}

// isHarmlessHeader reports whether a header has no bearing on what is read or written.
func (q *request) isHarmlessHeader(name, value string) bool {
	switch name {
	case "X-Amz-Request-Payer":
		return value == "requester" // the context carries it to the bucket
	case "X-Amz-Expected-Bucket-Owner":
		return value == q.provenOwner
	}
	return false
}

// localBucketName returns the name under which the Handler knows a bucket that a client names. An Upstream
// that is served whole answers to its own name too, so that a client need only change its endpoint.
func (q *request) localBucketName(bucket string) string {
	o := q.options
	if o.Upstream == nil || o.Buckets[bucket] != nil || o.OpenBucket != nil || o.CreateBucket != nil {
		return bucket
	}
	name, prefix := o.Upstream.S3Location()
	if bucket == name && prefix == "" {
		return o.Bucket
	}
	return bucket
}

// eachHeader calls see with the request's headers, by their canonical names, also those in a
// presigned URL. It leaves out headers that only concern the request's way to this endpoint.
func (q *request) eachHeader(see func(name string, values []string)) {
	show := func(name string, values []string) {
		switch name {
		case "X-Amz-Algorithm", "X-Amz-Api-Version", "X-Amz-Content-Sha256", "X-Amz-Credential", "X-Amz-Date",
			"X-Amz-Decoded-Content-Length", "X-Amz-Expires", "X-Amz-Region-Set", "X-Amz-S3session-Token", "X-Amz-Security-Token",
			"X-Amz-Signature", "X-Amz-Signedheaders", "X-Amz-Te", "X-Amz-Trailer", "X-Amz-User-Agent":
			return
		case "X-Amz-Expected-Bucket-Owner", "X-Amz-Source-Expected-Bucket-Owner":
			if values[0] == q.owner() {
				return
			}
		case "Content-Encoding":
			values = []string{contentEncoding(values)}
			if values[0] == "" {
				return
			}
		}
		see(name, values)
	}
	for name, values := range q.r.Header {
		if len(values) > 0 {
			show(name, values)
		}
	}
	for _, p := range q.query {
		if q.identity.Presigned && isHeaderParameter(p.Key) && q.r.Header.Values(p.Key) == nil {
			show(http.CanonicalHeaderKey(p.Key), []string{p.Value})
		}
	}
}

// headers returns the request's headers that wanted accepts, including those in a presigned URL.
func (q *request) headers(wanted func(name string) bool) http.Header {
	header := http.Header{}
	q.eachHeader(func(name string, values []string) {
		if wanted(name) {
			header[name] = append(header[name], values...)
		}
	})
	return header
}

// isHeaderParameter reports whether a parameter has the name of an x-amz- header. It counts as that in a
// presigned URL, and is never forwarded as a parameter: a bucket might take it for the header.
func isHeaderParameter(parameter string) bool {
	return len(parameter) > len("x-amz-") && strings.EqualFold(parameter[:len("x-amz-")], "x-amz-")
}

// isIncidentalParameter reports whether a parameter is an SDK's name of the operation, or belongs to a signature.
func isIncidentalParameter(parameter string) bool {
	return parameter == "x-id" || parameter == "AWSAccessKeyId" || parameter == "Expires" || parameter == "Signature"
}

func noHeaders(string) bool { return false }

// isObjectMetadataHeader reports whether a header of a write says how to keep the object, and nothing else.
func isObjectMetadataHeader(name string) bool {
	switch name {
	case "Cache-Control", "Content-Disposition", "Content-Encoding", "Content-Language", "Content-Type", "Expires",
		"X-Amz-Acl", "X-Amz-Storage-Class", "X-Amz-Tagging", "X-Amz-Website-Redirect-Location":
		return true
	}
	return strings.HasPrefix(name, "X-Amz-Meta-") && !writesOtherKeys(name) || strings.HasPrefix(name, "X-Amz-Grant-") || strings.HasPrefix(name, "X-Amz-Object-Lock-") ||
		strings.HasPrefix(name, "X-Amz-Server-Side-Encryption") && !strings.Contains(name, "-Customer-")
}

// isBodyDigest reports whether a header is a digest of the request's body.
func isBodyDigest(name string) bool {
	return name == "Content-Md5" || name == "X-Amz-Sdk-Checksum-Algorithm" || name == "X-Amz-Checksum-Algorithm" || algorithmOf(name) != ""
}

// choosesChecksum reports whether a header says which checksum an upload is to have.
func choosesChecksum(name string) bool {
	return name == "X-Amz-Checksum-Algorithm" || name == "X-Amz-Sdk-Checksum-Algorithm" || name == "X-Amz-Checksum-Type"
}

// isWholeObjectCheckHeader reports whether a header of a completion is a check of the whole object.
func isWholeObjectCheckHeader(name string) bool {
	return name == "X-Amz-Mp-Object-Size" || choosesChecksum(name) || algorithmOf(name) != ""
}

// algorithmOf returns the algorithm of a header that holds a checksum, and else "".
func algorithmOf(header string) checksum.Algorithm {
	name, found := strings.CutPrefix(header, "X-Amz-Checksum-")
	if !found {
		return ""
	}
	algorithm, known := checksum.Parse(name)
	if !known {
		return ""
	}
	return algorithm
}

// writesOtherKeys reports whether a header has some servers write other keys than the request names.
func writesOtherKeys(name string) bool {
	return name == "X-Amz-Rename-Source" || strings.HasPrefix(name, "X-Amz-Meta-Snowball-") || strings.HasPrefix(name, "X-Amz-Meta-Minio-Snowball-")
}

// The methods below serve the requests that the Store gets in front of an Upstream. The bucket gets the headers of a
// write as they came, and is the one to check them.

// read serves a plain GetObject or HeadObject. A range that the local copy lacks is left to the
// upstream bucket: the object may have grown, and servers differ about ranges of an empty object.
func (x forwardOps) read() error {
	err := objectOps(x).read(x.head)
	if _, refused := errors.AsType[*s3pass.Error](err); refused || x.status != 0 || !errors.Is(err, objectstore.ErrInvalidRange) {
		return err
	}
	x.w.Header().Del("Content-Range")
	return x.forwardObject()
}

// put serves a PutObject for a bucket with an Upstream, if the request asks for nothing that a
// Store cannot do.
func (x forwardOps) put() error {
	attributes, err := x.attributesFromHeaders()
	if err != nil {
		return err
	}
	condition, err := x.putCondition()
	if err != nil {
		return err
	}
	p, err := x.openPayload(x.options.MaxPutSize)
	if err != nil {
		return err
	}
	body, release, err := x.bodyForStore(p)
	if err != nil {
		return err
	}
	defer release()
	result, err := x.bucket.store.Put(x.context(), x.path, body, &objectstore.PutOptions{
		Mode: condition.mode, UpdateVersion: condition.version, Attributes: attributes, Extensions: x.writeExtensions(p),
	})
	if err != nil {
		return err
	}
	x.setWriteResultHeaders(result, checksum.Declared{})
	x.writeEmpty()
	return nil
}

// writeExtensions returns the extensions for the Store's Put of a payload. For an Upstream they
// include the payload's digests.
func (q *request) writeExtensions(p *auth.Payload) objectstore.Extensions {
	e := q.extensions()
	verbatim, ok := objectstore.ExtensionOf[objectstore.S3Verbatim](e)
	if !ok || q.upstream() == nil {
		return e
	}
	maps.Copy(verbatim.Header, q.headers(isBodyDigest))
	return objectstore.WithExtension(e, q.passThroughOptions(verbatim.Header, p))
}

// passThroughOptions returns the headers and checksums with which a write is passed on to the upstream
// bucket. While the payload is unread, its checksum stays a trailer, and a client that expects 100
// Continue waits for the bucket's. The bucket is also left to check the payload's SHA-256, which is
// the largest cost of a write; no copy is kept before the bucket has agreed.
func (q *request) passThroughOptions(header http.Header, p *auth.Payload) objectstore.S3Verbatim {
	if p.Received() < p.Size() && strings.EqualFold(q.r.Header.Get("Expect"), "100-continue") {
		header.Set("Expect", "100-continue")
	}
	verbatim := objectstore.S3Verbatim{Header: header, SHA256: p.SHA256()}
	if p.Received() < p.Size() {
		verbatim.OnSHA256Signed = p.SkipSHA256
	}
	switch declared := p.Declared(); {
	case !declared.Trailer:
	case declared.Value != "":
		header.Set(declared.Algorithm.Header(), declared.Value)
	default:
		verbatim.Trailer = declared.Algorithm.Header()
		verbatim.TrailerLength = base64.StdEncoding.EncodedLen(declared.Algorithm.New().Size())
		verbatim.TrailerValue = func() string { return p.Declared().Value }
	}
	return verbatim
}

// createUpload serves a CreateMultipartUpload for a bucket with an Upstream, if the request asks
// for nothing that a Store cannot do.
func (x forwardOps) createUpload() error {
	attributes, err := x.attributesFromHeaders()
	if err != nil {
		return err
	}
	extensions := x.extensionsWithHeaders(func(name string) bool { return isObjectMetadataHeader(name) || choosesChecksum(name) })
	id, err := x.bucket.uploads.CreateMultipart(x.context(), x.path, &objectstore.MultipartOptions{Attributes: attributes, Extensions: extensions})
	if err != nil {
		return err
	}
	x.relayHeader(x.headers(choosesChecksum))
	return x.writeDocument(http.StatusOK, document.InitiateMultipartUploadResult{Bucket: x.calledName, Key: x.key, UploadID: id})
}

// extensionsWithHeaders returns extensions with which the bucket gets some of the request's headers.
func (x forwardOps) extensionsWithHeaders(wanted func(name string) bool) objectstore.Extensions {
	return objectstore.WithExtension(x.extensions(), objectstore.S3Verbatim{Header: x.headers(wanted)})
}

// uploadPart serves UploadPart for an upload that the Store has seen.
func (x forwardOps) uploadPart() error {
	id, number, err := x.partParameters()
	if err != nil {
		return err
	}
	p, err := x.openPayload(x.options.MaxPutSize)
	if err != nil {
		return err
	}
	body, release, err := x.bodyForStore(p)
	if err != nil {
		return err
	}
	defer release()
	ctx := s3pass.WithPart(x.context(), x.passThroughOptions(x.headers(isBodyDigest), p))
	part, err := x.bucket.uploads.UploadPart(ctx, x.path, id, number, body)
	if err != nil {
		return err
	}
	x.setWriteResultHeaders(&objectstore.PutResult{ETag: part.ETag, Headers: part.Headers}, checksum.Declared{})
	x.writeEmpty()
	return nil
}

// completeUpload serves CompleteMultipartUpload for an upload that the Store has seen.
func (x forwardOps) completeUpload() error {
	named, err := multipartOps(x).readNamedParts()
	if err != nil {
		return err
	}
	parts := make([]objectstore.Part, len(named))
	for i, part := range named {
		parts[i] = part.Part
		if part.checksum != "" {
			parts[i].Headers = objectstore.S3Headers(http.CanonicalHeaderKey(part.checksum.Header()) + ": " + part.value + "\n")
		}
	}
	condition, err := x.putCondition()
	if err != nil {
		return err
	}
	result, err := x.bucket.uploads.CompleteMultipart(x.context(), x.path, x.query.Get("uploadId"), parts, &objectstore.CompleteOptions{
		Mode: condition.mode, UpdateVersion: condition.version, Extensions: x.extensionsWithHeaders(isWholeObjectCheckHeader),
	})
	if err != nil {
		return err
	}
	x.setWriteResultHeaders(result, checksum.Declared{})
	answer := document.CompleteMultipartUploadResult{Location: x.objectURL(), Bucket: x.calledName, Key: x.key, ETag: document.ETag(result.ETag)}
	for name, value := range result.Headers.All() {
		algorithm := algorithmOf(name)
		switch {
		case algorithm != "":
			answer.Value = document.NewElement(algorithm.Element(), value)
		case name == "X-Amz-Checksum-Type":
			answer.Kind = value
		}
	}
	return x.writeDocument(http.StatusOK, answer)
}
