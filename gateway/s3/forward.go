package s3

import (
	"bytes"
	"encoding/xml"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/gateway/s3/internal/auth"
	"github.com/stardustdb/stardust/gateway/s3/s3err"
	"github.com/stardustdb/stardust/objectstore"
)

// forwards are the requests that go to an Upstream; see upstream.go. They are sent with the
// Store's credentials, which may reach further than its prefix. So every key that a request names, in
// its path, a header or its body, gets the prefix here, and whatever else might name one is refused.
type forwards struct{ *exchange }

// object forwards a request for an object.
func (x forwards) object() error {
	request, err := x.objectRequest()
	if err != nil {
		return err
	}
	if request.Op == objectstore.OpDelete && !x.query.Has("versionId") && x.header("If-Match") == "" {
		if err := x.checkDelete(x.path); err != nil {
			return err
		}
	}
	release, err := x.attachBody(request)
	if err != nil {
		return err
	}
	defer release()
	response, err := x.upstream().ForwardS3(x.context(), request)
	x.compareRead(response, err)
	if err != nil {
		x.changed(request, err)
		return err
	}
	defer response.Body.Close()
	for _, owner := range request.Header["X-Amz-Expected-Bucket-Owner"] {
		x.h.provenOwner.Store(owner)
	}
	if request.Op == objectstore.OpGet || request.Op == objectstore.OpHead {
		return x.relay(response)
	}
	answer, err := x.receive(response)
	_ = response.Body.Close() // its call is over before the Store makes one
	x.changed(request, err)
	if err != nil {
		return err
	}
	x.compareAttributes(answer)
	if x.query.Has("uploads") || x.query.Has("uploadId") {
		answer = x.renamed(answer).Document
	}
	return x.relayDocument(response, answer)
}

// objectRequest returns the request for the bucket, without its body.
func (x forwards) objectRequest() (*objectstore.S3Request, error) {
	key, err := x.wholeKey(x.key)
	if err != nil {
		return nil, err
	}
	// Some servers take a key of nothing but slashes for the bucket itself.
	if strings.Trim(string(key), "/") == "" && x.isUnsignedChange() {
		return nil, s3err.UnsignedSetting.New()
	}
	if _, err := x.overrides(); err != nil {
		return nil, err
	}
	var query []auth.Param
	for _, p := range x.query {
		switch {
		case isHeader(p.Key), isIncidental(p.Key):
		case p.Key == "uploadId" && (leadsAway(p.Value) || strings.Trim(p.Value, `/\`) == ""):
			return nil, s3err.NoSuchUpload.New()
		case p.Key == "versionId" && leadsAway(p.Value):
			return nil, s3err.NoSuchVersion.New()
		case p.Key == "renameObject":
			return nil, x.notImplemented()
		default:
			query = append(query, p)
		}
	}
	request, err := x.newRequest(x.objectOp(), query)
	if err != nil {
		return nil, err
	}
	request.Key = key
	return request, nil
}

// objectOp returns the Store's name for what the request does to an object.
func (x forwards) objectOp() string {
	switch x.operation {
	case "GetObject", "GetObject?torrent", "POSTObject?select":
		return objectstore.OpGet
	case "HeadObject":
		return objectstore.OpHead
	case "PutObject":
		return objectstore.OpPut
	case "CopyObject":
		return objectstore.OpCopy
	case "DeleteObject":
		return objectstore.OpDelete
	case "GetObject?tagging":
		return objectstore.OpTags
	case "CreateMultipartUpload":
		return objectstore.OpCreateMultipart
	case "UploadPart", "UploadPartCopy":
		return objectstore.OpUploadPart
	case "CompleteMultipartUpload":
		return objectstore.OpCompleteMultipart
	case "AbortMultipartUpload":
		return objectstore.OpAbortMultipart
	case "ListParts":
		return objectstore.OpListParts
	}
	return x.settingOp()
}

func (x forwards) settingOp() string {
	if x.r.Method == http.MethodGet || x.r.Method == http.MethodHead {
		return objectstore.OpGetSetting
	}
	return objectstore.OpSetSetting
}

// changed tells the Upstream what a request for an object may have done to it.
func (x forwards) changed(request *objectstore.S3Request, err error) {
	switch request.Op {
	case objectstore.OpDelete:
		if err == nil && !x.query.Has("versionId") {
			x.upstream().Deleted(x.context(), x.path)
			return
		}
	case objectstore.OpSetSetting:
		if err != nil && slices.ContainsFunc([]string{"acl", "legal-hold", "restore", "retention", "tagging"}, x.query.Has) {
			return // even if it was applied, the bytes are the same
		}
	case objectstore.OpPut, objectstore.OpCopy, objectstore.OpCompleteMultipart:
	default:
		return
	}
	x.upstream().Invalidate(x.context(), x.path, err)
}

// compareRead tells the Upstream what the answer to a read says of the latest version.
func (x forwards) compareRead(response *objectstore.S3Response, err error) {
	if x.query.Has("versionId") {
		return
	}
	ofObject := x.operation == "GetObject" || x.operation == "HeadObject"
	refusal, refused := errors.AsType[*objectstore.S3Error](err)
	switch {
	case ofObject && errors.Is(err, objectstore.ErrNotFound):
		x.upstream().CompareETag(x.path, "")
	case ofObject && err == nil && response.Header["Etag"] != nil:
		x.upstream().CompareETag(x.path, strings.Trim(response.Header["Etag"][0], `"`))
	case x.r.Method == http.MethodGet && refused && refusal.Code == s3err.NoSuchKey.Code():
		x.upstream().CompareETag(x.path, "") // other codes may mean that only a setting is absent
	}
}

// compareAttributes is compareRead for the document of a GetObjectAttributes.
func (x forwards) compareAttributes(answer []byte) {
	if !x.query.Has("attributes") || x.query.Has("versionId") {
		return
	}
	var attributes struct{ ETag string }
	if err := xml.Unmarshal(answer, &attributes); err == nil && attributes.ETag != "" {
		x.upstream().CompareETag(x.path, strings.Trim(attributes.ETag, `"`))
	}
}

func (x forwards) isUnsignedChange() bool {
	return x.identity.AccessKey == "" && x.settingOp() == objectstore.OpSetSetting
}

// setting forwards a request for a setting of the bucket.
func (x forwards) setting(sub string) error {
	if x.isUnsignedChange() {
		return s3err.UnsignedSetting.New()
	}
	request, err := x.newRequest(x.settingOp(), x.parameters(sub, "id", "continuation-token"))
	if err != nil {
		return err
	}
	release, err := x.attachBody(request)
	if err != nil {
		return err
	}
	defer release()
	response, err := x.upstream().ForwardS3(x.context(), request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	return x.relay(response)
}

// parameters returns the first of each of some parameters.
func (x forwards) parameters(names ...string) (query []auth.Param) {
	for _, name := range names {
		if x.query.Has(name) {
			query = append(query, auth.Param{Key: name, Value: x.query.Get(name)})
		}
	}
	return query
}

// newRequest returns a request for the bucket with the client's method and headers.
func (x forwards) newRequest(op string, query []auth.Param) (*objectstore.S3Request, error) {
	header := x.headers(func(name string) bool {
		return strings.HasPrefix(name, "X-Amz-") || strings.HasPrefix(name, "If-") || name == "Range" || name == "Content-Range" ||
			describesObject(name) || protectsBody(name)
	})
	for name := range header {
		// S3 ignores Content-Range, and would replace the whole object by the piece.
		if leavesKey(name) || name == "Content-Range" {
			return nil, unimplemented(name)
		}
	}
	if sources := header["X-Amz-Copy-Source"]; sources != nil {
		source, err := x.wholeSource(sources[0])
		if err != nil {
			return nil, err
		}
		header.Set("X-Amz-Copy-Source", source)
	}
	return &objectstore.S3Request{Op: op, Method: x.r.Method, Query: encodeQuery(query), S3Verbatim: objectstore.S3Verbatim{Header: header}}, nil
}

func encodeQuery(query []auth.Param) string {
	pairs := make([]string, len(query))
	for i, p := range query {
		pairs[i] = auth.Escape(p.Key, false) + "=" + auth.Escape(p.Value, false)
	}
	return strings.Join(pairs, "&")
}

// wholeKey returns the key that an object has in the Upstream.
func (x forwards) wholeKey(key string) (objectstore.Path, error) {
	_, prefix := x.upstream().S3Location()
	path, err := parseKey(prefix + key)
	if err != nil {
		return "", err
	}
	return path, objectstore.CheckDots(path)
}

// leadsAway reports whether the id of an upload or a version would name something else on a server
// that makes a file name of it.
func leadsAway(id string) bool {
	return objectstore.CheckDots(objectstore.Path(strings.ReplaceAll(id, `\`, "/"))) != nil
}

// wholeSource returns the x-amz-copy-source for the Upstream.
func (x forwards) wholeSource(header string) (string, error) {
	source, err := parseCopySource(header)
	if err != nil {
		return "", err
	}
	source.bucket = x.ownName(source.bucket)
	if err := x.allow(source.bucket, source.key, false); err != nil {
		return "", err
	}
	if source.bucket != x.bucketName {
		return "", noSuchBucket(source.bucket)
	}
	key, err := x.wholeKey(source.key)
	if err != nil {
		return "", err
	}
	if err := x.checkSource(source); err != nil {
		return "", err
	}
	bucket, _ := x.upstream().S3Location()
	whole := bucket + "/" + auth.Escape(string(key), true)
	_, version, named := strings.Cut(header, "?versionId=")
	if !named {
		return whole, nil
	}
	version, err = url.PathUnescape(version)
	if err != nil || leadsAway(version) {
		return "", s3err.NoSuchVersion.New()
	}
	return whole + "?versionId=" + auth.Escape(version, false), nil
}

// attachBody gives a request the client's body, which is verified as it passes. release gives its
// memory back.
func (x forwards) attachBody(request *objectstore.S3Request) (release func(), err error) {
	_, copied := request.Header["X-Amz-Copy-Source"]
	if copied || request.Op == objectstore.OpCreateMultipart || x.r.Method != http.MethodPut && x.r.Method != http.MethodPost {
		return func() {}, nil
	}
	limit, lookup := int64(maxDocument), x.lookup
	switch request.Op {
	case objectstore.OpPut, objectstore.OpUploadPart:
		limit = x.options.MaxPutSize
	case objectstore.OpCompleteMultipart:
		lookup = func(string) (string, bool) { return "", false } // its checksums are about the object
	}
	p, err := x.openPayloadWith(limit, lookup)
	if err != nil {
		return nil, err
	}
	request.Body, release, err = x.body(p)
	if err != nil {
		return nil, err
	}
	request.S3Verbatim = x.verbatim(request.Header, p)
	if x.query.Has("restore") && !hasNoOutputLocation(request.Body) {
		release()
		return nil, s3err.OperationNotImplemented.New("a restore into another location")
	}
	return release, nil
}

// hasNoOutputLocation reports whether the body of a RestoreObject certainly has no OutputLocation element.
func hasNoOutputLocation(body objectstore.Body) bool {
	if !body.Replayable() {
		return false
	}
	data, err := body.ReadAll()
	if err != nil || len(data) == 0 {
		return err == nil
	}
	return parseDocument(bytes.NewReader(data), "RestoreRequest", func(c xmlChild) error {
		if strings.EqualFold(c.name(), "OutputLocation") {
			return errors.New("an OutputLocation")
		}
		return c.skip()
	}) == nil
}
