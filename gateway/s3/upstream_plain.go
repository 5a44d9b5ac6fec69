package s3

import (
	"encoding/base64"
	"errors"
	"maps"
	"net/http"
	"strings"

	"github.com/stardustdb/stardust/gateway/s3/internal/auth"
	"github.com/stardustdb/stardust/gateway/s3/internal/checksum"
	"github.com/stardustdb/stardust/gateway/s3/internal/document"
	"github.com/stardustdb/stardust/objectstore"
)

// These are the requests that the Store gets in front of an Upstream. The bucket gets the headers
// of a write as they came, and is the one to check them.

// read serves a plain GetObject or HeadObject. A range that a copy does not have is left to the
// bucket: the object may have grown, and servers differ about ranges of an empty one.
func (x forwards) read() error {
	err := objects(x).read(x.head)
	if _, refused := errors.AsType[*objectstore.S3Error](err); refused || x.status != 0 || !errors.Is(err, objectstore.ErrInvalidRange) {
		return err
	}
	x.w.Header().Del("Content-Range")
	return x.object()
}

// put serves a plain PutObject.
func (x forwards) put() error {
	attributes, err := x.givenAttributes()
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
	body, release, err := x.body(p)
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
	x.setWritten(result, checksum.Declared{})
	x.writeEmpty()
	return nil
}

// writeExtensions are the extensions of a Put of a payload. An Upstream gets its digests too.
func (q *request) writeExtensions(p *auth.Payload) objectstore.Extensions {
	e := q.extensions()
	verbatim, ok := objectstore.ExtensionOf[objectstore.S3Verbatim](e)
	if !ok || q.upstream() == nil {
		return e
	}
	maps.Copy(verbatim.Header, q.headers(protectsBody))
	return objectstore.WithExtension(e, q.verbatim(verbatim.Header, p))
}

// verbatim adds to a header what depends on whether the payload has been read. Until then its
// checksum stays a trailer, and a client that waits for consent waits for the bucket's.
func (q *request) verbatim(header http.Header, p *auth.Payload) objectstore.S3Verbatim {
	if p.Received() < p.Size() && strings.EqualFold(q.r.Header.Get("Expect"), "100-continue") {
		header.Set("Expect", "100-continue")
	}
	verbatim := objectstore.S3Verbatim{Header: header, SHA256: p.SHA256()}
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

// create serves a plain CreateMultipartUpload.
func (x forwards) create() error {
	attributes, err := x.givenAttributes()
	if err != nil {
		return err
	}
	extensions := x.sending(func(name string) bool { return describesObject(name) || choosesChecksum(name) })
	id, err := x.bucket.uploads.CreateMultipart(x.context(), x.path, &objectstore.MultipartOptions{Attributes: attributes, Extensions: extensions})
	if err != nil {
		return err
	}
	x.relayHeader(x.headers(choosesChecksum))
	return x.writeDocument(http.StatusOK, document.InitiateMultipartUploadResult{Bucket: x.calledName, Key: x.key, UploadID: id})
}

// sending returns extensions with which the bucket gets some of the request's headers.
func (x forwards) sending(wanted func(name string) bool) objectstore.Extensions {
	return objectstore.WithExtension(x.extensions(), objectstore.S3Verbatim{Header: x.headers(wanted)})
}

// part serves UploadPart for an upload that the Store has seen.
func (x forwards) part() error {
	id, number, err := x.partParameters()
	if err != nil {
		return err
	}
	p, err := x.openPayload(x.options.MaxPutSize)
	if err != nil {
		return err
	}
	body, release, err := x.body(p)
	if err != nil {
		return err
	}
	defer release()
	ctx := objectstore.WithS3Part(x.context(), x.verbatim(x.headers(protectsBody), p))
	part, err := x.bucket.uploads.UploadPart(ctx, x.path, id, number, body)
	if err != nil {
		return err
	}
	x.setWritten(&objectstore.PutResult{ETag: part.ETag, Headers: part.Headers}, checksum.Declared{})
	x.writeEmpty()
	return nil
}

// complete serves CompleteMultipartUpload for an upload that the Store has seen.
func (x forwards) complete() error {
	named, err := multiparts(x).document()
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
		Mode: condition.mode, UpdateVersion: condition.version, Extensions: x.sending(protectsObject),
	})
	if err != nil {
		return err
	}
	x.setWritten(result, checksum.Declared{})
	answer := document.CompleteMultipartUploadResult{Location: x.location(), Bucket: x.calledName, Key: x.key, ETag: document.ETag(result.ETag)}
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
