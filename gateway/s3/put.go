package s3

import (
	"strconv"

	"github.com/stardustdb/stardust/gateway/s3/internal/auth"
	"github.com/stardustdb/stardust/gateway/s3/internal/checksum"
	"github.com/stardustdb/stardust/gateway/s3/internal/document"
	"github.com/stardustdb/stardust/objectstore"
)

// put serves PutObject.
func (x objects) put() error {
	if err := x.refuseUnsupported(); err != nil {
		return err
	}
	options, condition, err := x.putOptions()
	if err != nil {
		return err
	}
	p, err := x.openBody(x.options.MaxPutSize, x.lookup, false)
	if err != nil {
		return err
	}
	result, err := x.store(p, options)
	if err != nil {
		return x.writeError(err, condition)
	}
	x.setWritten(result, p.Declared())
	x.w.Header().Set("X-Amz-Object-Size", strconv.FormatInt(p.Received(), 10))
	x.writeEmpty()
	return nil
}

// store writes the body of a PutObject.
func (x objects) store(p *auth.Payload, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	if p.Size() < 0 {
		reserveChecksum(&options.Attributes, p.Declared())
		return x.putUnsized(p, options)
	}
	body, release, err := x.body(p)
	if err != nil {
		return nil, err
	}
	defer release()
	reserveChecksum(&options.Attributes, p.Declared())
	return x.bucket.store.Put(x.r.Context(), x.path, body, options)
}

// putOptions reads what the headers say about the object that is written: its
// conditions, attributes and tags.
func (x *exchange) putOptions() (_ *objectstore.PutOptions, c putCondition, _ error) {
	attributes, err := x.givenAttributes()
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

// setWritten sets the headers that describe an object that was just written.
func (w *response) setWritten(result *objectstore.PutResult, declared checksum.Declared) {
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
