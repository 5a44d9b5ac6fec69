package s3

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/stardustdb/stardust/gateway/s3/internal/auth"
	"github.com/stardustdb/stardust/gateway/s3/internal/document"
	"github.com/stardustdb/stardust/gateway/s3/internal/rename"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/gateway/inert"
	"github.com/stardustdb/stardust/internal/gateway/s3err"
	"github.com/stardustdb/stardust/internal/store/retry"
	"github.com/stardustdb/stardust/internal/store/s3pass"
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/objectstore"
)

// forwardOps serves the requests that go to an Upstream; see upstream.go. They are sent with the Store's credentials,
// which may reach further than its prefix. So every key that a request names, in its path, a header or its body, gets
// the prefix here, and whatever else might name one is refused.
type forwardOps struct{ *exchange }

// forwardObject forwards a request for an object.
func (x forwardOps) forwardObject() error {
	request, err := x.objectRequest()
	if err != nil {
		return err
	}
	release, err := x.attachBody(request)
	if err != nil {
		return err
	}
	defer release()
	response, err := x.upstream().ForwardS3(x.context(), request)
	x.reportETagOfRead(response, err)
	if err != nil {
		x.invalidateAfter(request, err)
		return err
	}
	defer response.Body.Close()
	for _, owner := range request.Header["X-Amz-Expected-Bucket-Owner"] {
		x.h.provenOwner.Store(owner)
	}
	if request.Op == storeop.Get || request.Op == storeop.Head {
		return x.relay(response)
	}
	answer, err := x.receiveDocument(response)
	_ = response.Body.Close() // end the forwarded call before the Store makes another
	x.invalidateAfter(request, err)
	if err != nil {
		return err
	}
	x.reportETagOfAttributes(answer)
	if x.query.Has("uploads") || x.query.Has("uploadId") {
		answer = x.withClientNames(answer).Document
	}
	return x.relayDocument(response, answer)
}

// objectRequest returns the request that is sent to the upstream bucket for an object, without its
// body.
func (x forwardOps) objectRequest() (*objectstore.S3Request, error) {
	key, err := x.upstreamKey(x.key)
	if err != nil {
		return nil, err
	}
	// Some servers take a key of nothing but slashes for the bucket itself.
	if strings.Trim(string(key), "/") == "" && x.isUnsignedChange() {
		return nil, s3err.UnsignedSetting.New()
	}
	if _, err := x.responseHeaderOverrides(); err != nil {
		return nil, err
	}
	var query []auth.Param
	for _, p := range x.query {
		switch {
		case isHeaderParameter(p.Key), isIncidentalParameter(p.Key):
		case p.Key == "uploadId" && (hasPathTraversal(p.Value) || strings.Trim(p.Value, `/\`) == ""):
			return nil, s3err.NoSuchUpload.New()
		case p.Key == "versionId" && hasPathTraversal(p.Value):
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
func (x forwardOps) objectOp() string {
	switch x.operation {
	case "GetObject", "GetObject?part", "GetObject?torrent", "POSTObject?select":
		return storeop.Get
	case "HeadObject":
		return storeop.Head
	case "PutObject":
		return storeop.Put
	case "CopyObject":
		return storeop.Copy
	case "DeleteObject":
		return storeop.Delete
	case "GetObject?tagging":
		return storeop.Tags
	case "CreateMultipartUpload":
		return storeop.CreateMultipart
	case "UploadPart", "UploadPartCopy":
		return storeop.UploadPart
	case "CompleteMultipartUpload":
		return storeop.CompleteMultipart
	case "AbortMultipartUpload":
		return storeop.AbortMultipart
	case "ListParts":
		return storeop.ListParts
	}
	return x.settingOp()
}

func (x forwardOps) settingOp() string {
	if x.r.Method == http.MethodGet || x.r.Method == http.MethodHead {
		return storeop.GetSetting
	}
	return storeop.SetSetting
}

// invalidateAfter tells the Upstream what a request for an object may have done to it.
func (x forwardOps) invalidateAfter(request *objectstore.S3Request, err error) {
	switch request.Op {
	case storeop.Delete:
		if err == nil && !x.query.Has("versionId") {
			x.upstream().Deleted(x.context(), x.path)
			return
		}
	case storeop.SetSetting:
		if err != nil && slices.ContainsFunc([]string{"acl", "legal-hold", "restore", "retention", "tagging"}, x.query.Has) {
			return // even if it was applied, the bytes are the same
		}
	case storeop.Put, storeop.Copy, storeop.CompleteMultipart:
	default:
		return
	}
	x.upstream().Invalidate(x.context(), x.path, err)
}

// reportETagOfRead tells the Upstream what the answer to a read says of the latest version.
func (x forwardOps) reportETagOfRead(response *objectstore.S3Response, err error) {
	if x.query.Has("versionId") {
		return
	}
	ofObject := x.operation == "GetObject" || x.operation == "HeadObject"
	refusal, refused := errors.AsType[*s3pass.Error](err)
	switch {
	case ofObject && errors.Is(err, objectstore.ErrNotFound):
		x.upstream().CompareETag(x.path, "")
	case ofObject && err == nil && response.Header["Etag"] != nil:
		x.upstream().CompareETag(x.path, strings.Trim(response.Header["Etag"][0], `"`))
	case x.r.Method == http.MethodGet && refused && refusal.Code == s3err.NoSuchKey.Code():
		x.upstream().CompareETag(x.path, "") // other codes may mean that only a setting is absent
	}
}

// reportETagOfAttributes tells the Upstream what the answer to a GetObjectAttributes says of the latest version.
func (x forwardOps) reportETagOfAttributes(answer []byte) {
	if !x.query.Has("attributes") || x.query.Has("versionId") {
		return
	}
	var attributes struct{ ETag string }
	if err := xml.Unmarshal(answer, &attributes); err == nil && attributes.ETag != "" {
		x.upstream().CompareETag(x.path, strings.Trim(attributes.ETag, `"`))
	}
}

func (x forwardOps) isUnsignedChange() bool {
	return x.identity.AccessKey == "" && x.settingOp() == storeop.SetSetting
}

// forwardSetting forwards a request for a setting of the bucket.
func (x forwardOps) forwardSetting(sub string) error {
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

// parameters returns the first value of each named query parameter that the request has.
func (x forwardOps) parameters(names ...string) (query []auth.Param) {
	for _, name := range names {
		if x.query.Has(name) {
			query = append(query, auth.Param{Key: name, Value: x.query.Get(name)})
		}
	}
	return query
}

// newRequest returns a request for the upstream bucket, with the client's method and headers.
func (x forwardOps) newRequest(op string, query []auth.Param) (*objectstore.S3Request, error) {
	header := x.headers(func(name string) bool {
		return strings.HasPrefix(name, "X-Amz-") || strings.HasPrefix(name, "If-") || name == "Range" || name == "Content-Range" ||
			isObjectMetadataHeader(name) || isBodyDigest(name)
	})
	for name := range header {
		// S3 ignores Content-Range, and would replace the whole object by the piece.
		if writesOtherKeys(name) || name == "Content-Range" {
			return nil, unsupportedHeaderFailure(name)
		}
	}
	if sources := header["X-Amz-Copy-Source"]; sources != nil {
		source, err := x.upstreamCopySource(sources[0])
		if err != nil {
			return nil, err
		}
		header.Set("X-Amz-Copy-Source", source)
	}
	return &objectstore.S3Request{Op: op, Method: x.r.Method, Query: encodeQuery(query), Header: header}, nil
}

func encodeQuery(query []auth.Param) string {
	pairs := make([]string, len(query))
	for i, p := range query {
		pairs[i] = auth.Escape(p.Key, false) + "=" + auth.Escape(p.Value, false)
	}
	return strings.Join(pairs, "&")
}

// upstreamKey returns the key that an object has in the Upstream.
func (x forwardOps) upstreamKey(key string) (objectstore.Path, error) {
	_, prefix := x.upstream().S3Location()
	path, err := parseKey(prefix + key)
	if err != nil {
		return "", err
	}
	return path, objectstore.CheckDots(path)
}

// hasPathTraversal reports whether the id of an upload or a version would name something else on a server
// that makes a file name of it.
func hasPathTraversal(id string) bool {
	return objectstore.CheckDots(objectstore.Path(strings.ReplaceAll(id, `\`, "/"))) != nil
}

// upstreamCopySource returns the x-amz-copy-source for the Upstream.
func (x forwardOps) upstreamCopySource(header string) (string, error) {
	source, err := parseCopySource(header)
	if err != nil {
		return "", err
	}
	source.bucket = x.localBucketName(source.bucket)
	if err := x.checkAccess(source.bucket, source.key, false); err != nil {
		return "", err
	}
	if source.bucket != x.bucketName {
		return "", noSuchBucket(source.bucket)
	}
	key, err := x.upstreamKey(source.key)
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
	if err != nil || hasPathTraversal(version) {
		return "", s3err.NoSuchVersion.New()
	}
	return whole + "?versionId=" + auth.Escape(version, false), nil
}

// attachBody gives a request the client's body, which is verified as it passes. release gives its
// memory back.
func (x forwardOps) attachBody(request *objectstore.S3Request) (release func(), err error) {
	_, copied := request.Header["X-Amz-Copy-Source"]
	if copied || request.Op == storeop.CreateMultipart || x.r.Method != http.MethodPut && x.r.Method != http.MethodPost {
		return func() {}, nil
	}
	limit, lookup := int64(maxDocument), x.lookupHeader
	switch {
	case request.Op == storeop.Put, request.Op == storeop.UploadPart, x.isUnknownChange():
		limit = x.options.MaxPutSize
	case request.Op == storeop.CompleteMultipart:
		lookup = func(string) (string, bool) { return "", false } // a completion's checksum headers describe the object, not the body
	}
	p, err := x.openPayloadWith(limit, lookup)
	if err != nil {
		return nil, err
	}
	request.Body, release, err = x.bodyForStore(p)
	if err != nil {
		return nil, err
	}
	request.S3Verbatim = x.passThroughOptions(request.Header, p)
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

// maxUpstreamDocument bounds a document of an Upstream, in bytes: a page has 1000 keys of 1024 bytes, which
// escaping may make six times as long.
const maxUpstreamDocument = 32 << 20

// relayHeader copies the headers of the Upstream's answer to the client, except those that concern only that
// connection.
func (w *response) relayHeader(from map[string][]string) {
	header := w.w.Header()
	for name, values := range from {
		switch {
		case name == "Etag":
			header["ETag"] = values
		case strings.HasPrefix(name, "X-Amz-Meta-"):
			header[strings.ToLower(name)] = values // as S3 spells them, which some clients keep
		case name == "X-Amz-Request-Id", name == "X-Amz-Id-2", name == "X-Amz-Bucket-Region":
		case strings.HasPrefix(name, "X-Amz-"), isObjectMetadataHeader(name),
			name == "Accept-Ranges", name == "Content-Range", name == "Last-Modified", name == "Retry-After":
			header[name] = values
		}
	}
}

// relay streams the Upstream's answer to the client as it arrives.
func (x forwardOps) relay(response *objectstore.S3Response) error {
	x.relayHeader(response.Header)
	inert.AllowPDF(x.w.Header())
	if length := response.Header["Content-Length"]; length != nil {
		x.w.Header()["Content-Length"] = length
	}
	x.writeStatus(response.Status)
	buffer := x.buffers.Get().(*[]byte)
	defer x.buffers.Put(buffer)
	_, err := io.CopyBuffer(bodyWriter{&x.response}, response.Body, *buffer)
	return err
}

// receiveDocument reads the document of an answer. During a long copy or completion S3 sends white space
// before it, which keeps the connection alive. That is passed on at once, with the header.
func (x forwardOps) receiveDocument(response *objectstore.S3Response) ([]byte, error) {
	var answer bytes.Buffer
	var piece [512]byte
	for x.r.Method != http.MethodGet && response.Header["Content-Length"] == nil {
		n, err := response.Body.Read(piece[:])
		answer.Write(piece[:n])
		if err != nil || !rename.IsProlog(answer.Bytes()) {
			break // the next read returns the same error
		}
		if x.status == 0 {
			x.relayHeader(response.Header)
			x.writeStatus(response.Status)
		}
		// A client that has gone shows in the context.
		_ = x.write(answer.Bytes())
		_ = http.NewResponseController(x.w).Flush()
		answer.Reset()
	}
	if _, err := answer.ReadFrom(io.LimitReader(response.Body, maxUpstreamDocument+1)); err != nil {
		return nil, s3err.InternalError.Wrap(fmt.Errorf("reading the bucket's answer: %w", err))
	}
	if answer.Len() > maxUpstreamDocument {
		return nil, fmt.Errorf("the bucket's answer is longer than %d bytes", maxUpstreamDocument)
	}
	return answer.Bytes(), nil
}

// relayDocument sends the client an answer of the Upstream whose XML document has been read
// already.
func (x forwardOps) relayDocument(response *objectstore.S3Response, answer []byte) error {
	if x.status == 0 {
		x.relayHeader(response.Header)
		if response.Status != http.StatusNoContent {
			x.w.Header().Set("Content-Length", strconv.Itoa(len(answer)))
		}
		x.writeStatus(response.Status)
	}
	if len(answer) > 0 {
		_ = x.write(answer) // a client that went away is no error of ours
	}
	return nil
}

// withClientNames returns a document of the Upstream with the names that clients know.
func (x forwardOps) withClientNames(answer []byte) rename.Result {
	_, prefix := x.upstream().S3Location()
	return rename.Document(answer, rename.Names{Bucket: x.calledName, Prefix: prefix, Location: x.objectURL()})
}

// relayedFailure returns the Upstream's own refusal if that is what err says, and else nil.
func (x *exchange) relayedFailure(err error) *Failure {
	refusal, ok := errors.AsType[*s3pass.Error](err)
	if !ok || x.upstream() == nil || errors.Is(err, retry.ErrAmbiguous) || x.status != 0 || x.isTransferFailure(refusal) {
		return nil
	}
	for _, name := range [...]string{"Allow", "Retry-After", "X-Amz-Delete-Marker", "X-Amz-Version-Id"} {
		if values := refusal.Header[name]; values != nil {
			x.w.Header()[name] = values
		}
	}
	switch {
	case refusal.Code != "":
		return s3err.Relayed(refusal.Status, refusal.Code, refusal.Message, err)
	case x.head:
		return s3err.Relayed(refusal.Status, asFailure(err).Code(), "", err)
	}
	return nil
}

// isTransferFailure reports whether a refusal says that a request was late, cut or damaged between this
// endpoint and the Upstream. The client has no part in that.
func (x *exchange) isTransferFailure(refusal *s3pass.Error) bool {
	switch refusal.Code {
	case s3err.IncompleteBody.Code(), s3err.RequestTimeout.Code():
		return true
	case s3err.ContentSHA256Mismatch.Code():
		return !x.payload.SkipsSHA256()
	}
	return refusal.Status == http.StatusRequestTimeout
}

// list forwards a listing of objects, versions or uploads. Other parameters than those of listings
// are left out: to some server they may mean a setting of the whole bucket.
func (x forwardOps) list() error {
	_, prefix := x.upstream().S3Location()
	op, marker, query := storeop.List, "marker", x.parameters("delimiter", "encoding-type", "max-keys")
	switch x.operation {
	case "ListObjectsV2":
		marker, query = "start-after", append(query, x.parameters("list-type", "continuation-token", "fetch-owner")...)
	case "ListObjectVersions":
		op, marker, query = storeop.Versions, "key-marker", append(query, x.parameters("versions", "version-id-marker")...)
	case "ListMultipartUploads":
		op, marker, query = storeop.ListMultiparts, "key-marker", append(query, x.parameters("uploads", "upload-id-marker", "max-uploads")...)
	}
	if whole := prefix + x.query.Get("prefix"); whole != "" {
		query = append(query, auth.Param{Key: "prefix", Value: whole})
	}
	after := x.query.Get(marker)
	fromMarker := append(slices.Clip(query), auth.Param{Key: marker, Value: prefix + after})
	if after != "" {
		query = fromMarker
	}
	response, page, err := x.listPage(op, query)
	if err == nil && page.HadPrefixItself && after == "" {
		// The object whose key is the prefix itself has no name for clients, and would waste an entry of the page.
		response, page, err = x.listPage(op, fromMarker)
	}
	if err != nil {
		return err
	}
	x.upstream().Compare(x.context(), page.Latest...)
	return x.relayDocument(response, page.Document)
}

func (x forwardOps) listPage(op string, query []auth.Param) (*objectstore.S3Response, rename.Result, error) {
	request, err := x.newRequest(op, query)
	if err != nil {
		return nil, rename.Result{}, err
	}
	return x.fetchDocument(request)
}

// fetchDocument sends a request to the upstream bucket, and returns its answer with the bucket name
// and keys that clients know.
func (x forwardOps) fetchDocument(request *objectstore.S3Request) (*objectstore.S3Response, rename.Result, error) {
	response, err := x.upstream().ForwardS3(x.context(), request)
	if err != nil {
		return nil, rename.Result{}, err
	}
	defer response.Body.Close()
	answer, err := x.receiveDocument(response)
	return response, x.withClientNames(answer), err
}

// deleteObjectsBody is the body of a DeleteObjects.
type deleteObjectsBody struct {
	XMLName xml.Name `xml:"http://s3.amazonaws.com/doc/2006-03-01/ Delete"`
	Object  []deletedObject
	Quiet   bool `xml:",omitempty"`
}

// deleteMany forwards a DeleteObjects. Its body is written anew, so that the bucket cannot read
// other keys in it than were read here.
func (x forwardOps) deleteMany() error {
	asked, refused, err := x.readDeleteObjectsBody()
	if err != nil {
		return err
	}
	release, err := x.reserveDocumentMemory(deleteMemoryFactor)
	if err != nil {
		return err
	}
	defer release()
	if len(asked.Object) == 0 {
		return x.writeDocument(http.StatusOK, document.DeleteResult{Error: refused})
	}
	request, err := x.deletionRequest(asked)
	if err != nil {
		return err
	}
	response, answer, err := x.fetchDocument(request)
	_, prefix := x.upstream().S3Location()
	ctx := clock.WithSharedWait(x.context())
	for _, object := range asked.Object {
		key := strings.TrimPrefix(object.Key, prefix)
		if err == nil && object.VersionID == nil && answer.Root == "DeleteResult" && !answer.Failed[key] {
			x.upstream().Deleted(ctx, objectstore.Path(key))
		} else {
			x.upstream().Invalidate(ctx, objectstore.Path(key), err)
		}
	}
	if err != nil {
		return err
	}
	var more bytes.Buffer
	if err := xml.NewEncoder(&more).EncodeElement(refused, xml.StartElement{Name: xml.Name{Local: "Error"}}); err != nil {
		return err
	}
	return x.relayDocument(response, rename.Append(answer.Document, more.Bytes()))
}

// readDeleteObjectsBody parses the body of a DeleteObjects. It returns the request with the Upstream's keys,
// and an error for each object that the client may not name.
func (x forwardOps) readDeleteObjectsBody() (asked deleteObjectsBody, refused []document.DeleteError, _ error) {
	err := x.readDocument("Delete", true, func(c xmlChild) error {
		switch c.name() {
		case "Quiet":
			text, err := c.text()
			asked.Quiet = strings.TrimSpace(text) == "true"
			return err
		case "Object":
		default:
			return c.skip()
		}
		var object deletedObject
		if err := c.decode(&object); err != nil {
			return err
		}
		if object.Key == "" || len(asked.Object)+len(refused) == maxDeletes {
			return errors.New("an Object without Key, or more than 1000")
		}
		key, err := x.upstreamKey(object.Key)
		if err == nil {
			err = x.checkAccess(x.bucketName, object.Key, true)
		}
		if err == nil && object.VersionID != nil && hasPathTraversal(*object.VersionID) {
			err = s3err.NoSuchVersion.New()
		}
		if err != nil {
			refused = append(refused, deleteError(object.Key, asFailure(err)))
			return nil
		}
		object.Key = string(key)
		asked.Object = append(asked.Object, object)
		return nil
	})
	if err == nil && len(asked.Object)+len(refused) == 0 {
		err = malformedXML(errors.New("no keys"))
	}
	return asked, refused, err
}

func (x forwardOps) deletionRequest(asked deleteObjectsBody) (*objectstore.S3Request, error) {
	body, err := document.Marshal(asked)
	if err != nil {
		return nil, err
	}
	request, err := x.newRequest(storeop.DeleteAll, x.parameters("delete"))
	if err != nil {
		return nil, err
	}
	for name := range request.Header {
		if isBodyDigest(name) {
			delete(request.Header, name)
		}
	}
	sum := md5.Sum(body)
	request.Header["Content-Md5"] = []string{base64.StdEncoding.EncodeToString(sum[:])}
	request.Body = objectstore.Bytes(body)
	return request, nil
}
