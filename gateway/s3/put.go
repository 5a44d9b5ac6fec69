package s3

import (
	"context"
	"io"
	"strconv"
	"time"

	"github.com/stardustdb/stardust/gateway/s3/internal/auth"
	"github.com/stardustdb/stardust/gateway/s3/internal/checksum"
	"github.com/stardustdb/stardust/gateway/s3/internal/document"
	"github.com/stardustdb/stardust/internal/gateway/s3err"
	"github.com/stardustdb/stardust/objectstore"
)

// put serves PutObject.
func (x objectOps) put() error {
	if err := x.refuseUnsupported(); err != nil {
		return err
	}
	options, condition, err := x.putOptions()
	if err != nil {
		return err
	}
	p, err := x.openBody(x.options.MaxPutSize, x.lookupHeader, false)
	if err != nil {
		return err
	}
	result, err := x.store(p, options)
	if err != nil {
		return x.failureOfWrite(err, condition)
	}
	x.setWriteResultHeaders(result, p.Declared())
	x.w.Header().Set("X-Amz-Object-Size", strconv.FormatInt(p.Received(), 10))
	x.writeEmpty()
	return nil
}

// store writes the body of a PutObject.
func (x objectOps) store(p *auth.Payload, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	if p.Size() < 0 {
		storeChecksum(&options.Attributes, p.Declared())
		return x.putUnsized(p, options)
	}
	body, release, err := x.bodyForStore(p)
	if err != nil {
		return nil, err
	}
	defer release()
	storeChecksum(&options.Attributes, p.Declared())
	return x.bucket.store.Put(x.r.Context(), x.path, body, options)
}

// putOptions reads what the headers say about the object that is written: its
// conditions, attributes and tags.
func (x *exchange) putOptions() (_ *objectstore.PutOptions, c putCondition, _ error) {
	attributes, err := x.attributesFromHeaders()
	if err != nil {
		return nil, c, err
	}
	tags, err := x.headerTags()
	if err != nil {
		return nil, c, err
	}
	c, err = x.putCondition()
	return &objectstore.PutOptions{Mode: c.mode, UpdateVersion: c.version, Attributes: attributes, Tags: tags, Extensions: x.extensions()}, c, err
}

// setWriteResultHeaders sets the headers that describe an object that was just written.
func (w *response) setWriteResultHeaders(result *objectstore.PutResult, declared checksum.Declared) {
	h := w.w.Header()
	if result.ETag != "" {
		h["ETag"] = []string{document.ETag(result.ETag)}
	}
	if result.Version != "" {
		h.Set("X-Amz-Version-Id", result.Version)
	}
	for name, value := range result.Headers.All() {
		h.Set(name, value)
	}
	if declared.Value != "" {
		h.Set(declared.Algorithm.Header(), declared.Value)
		h.Set("X-Amz-Checksum-Type", fullObject)
	}
}

// A Store needs the length of a body before it reads it. The file of a form has none, and neither
// has a PUT in HTTP's chunks. So those are read into memory, a piece at a time.
const (
	// unsizedPiece is the size of a piece, in bytes. A longer body is stored in parts of that size.
	unsizedPiece = 8 << 20
	// unsizedStart is how many bytes are read before the memory for a piece is taken. Most bodies end sooner.
	unsizedStart = 64 << 10
	// abortTimeout bounds the removal of an unfinished upload of pieces.
	abortTimeout = 30 * time.Second
)

// putUnsized stores a payload of unknown length: in one write, or in parts if it is long. A payload
// that fails its verification is not stored.
func (x *exchange) putUnsized(p *auth.Payload, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	size := min(unsizedPiece, x.options.MaxBufferedBytes)
	if x.r.ContentLength >= 0 { // a form's file is no longer than the whole form
		size = min(size, x.r.ContentLength+1)
	}
	piece, last, err := x.fillPiece(p, make([]byte, 0, min(size, unsizedStart)))
	if err != nil {
		return nil, err
	}
	if !last {
		release, err := x.reserveMemory(size)
		if err != nil {
			return nil, err
		}
		defer release()
		piece, last, err = x.fillPiece(p, append(make([]byte, 0, size), piece...))
		if err != nil {
			return nil, err
		}
	}
	if last {
		return x.bucket.store.Put(x.context(), x.path, objectstore.Bytes(piece), options)
	}
	upload, err := x.bucket.store.PutMultipart(x.context(), x.path, &objectstore.MultipartOptions{
		Mode: options.Mode, UpdateVersion: options.UpdateVersion, Attributes: options.Attributes, Tags: options.Tags, Extensions: x.extensions(),
	})
	if err != nil {
		return nil, err
	}
	result, err := x.uploadPieces(upload, p, piece)
	if err != nil {
		x.abortPieces(upload)
	}
	return result, err
}

// fillPiece reads the request's body into a buffer, until the buffer is full or the body ends.
func (x *exchange) fillPiece(p *auth.Payload, piece []byte) (_ []byte, last bool, _ error) {
	for len(piece) < cap(piece) {
		n, err := p.Read(piece[len(piece):cap(piece)])
		piece = piece[:len(piece)+n]
		switch {
		case err != nil && err != io.EOF:
			return nil, false, p.Explain(err)
		case p.Received() > x.options.MaxPutSize:
			return nil, false, s3err.EntityTooLarge.New()
		case err == io.EOF:
			return piece, true, nil
		}
	}
	return piece, false, nil
}

// uploadPieces uploads the first piece and the rest of a payload, and completes the upload.
func (x *exchange) uploadPieces(upload objectstore.Upload, p *auth.Payload, piece []byte) (*objectstore.PutResult, error) {
	last := false
	for number := 1; len(piece) > 0; number++ {
		err := upload.PutPart(x.context(), number, objectstore.Bytes(piece))
		piece = piece[:0]
		if err == nil && !last {
			piece, last, err = x.fillPiece(p, piece)
		}
		if err != nil {
			return nil, err
		}
	}
	return upload.Complete(x.context())
}

// abortPieces removes an upload that no client knows, also if the request has ended.
func (x *exchange) abortPieces(upload objectstore.Upload) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(x.context()), abortTimeout)
	defer cancel()
	err := upload.Abort(ctx)
	if err != nil {
		x.options.Logger.Warn("cannot abort the upload of a body without a length", "key", x.key, "error", err)
	}
}
