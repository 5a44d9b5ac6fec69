package resend

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/stardustdb/stardust/internal/base/silence"
	"github.com/stardustdb/stardust/objectstore"
)

// body is the body of an answer. If the body falls silent, its rest is requested again, once.
type body struct {
	io.ReadCloser
	ctx      context.Context //nolint:containedctx // that of the call whose body this is
	store    *store
	path     objectstore.Path
	request  *request[*objectstore.GetResult]
	etag     string
	at, end  int64         // the range of the object that is still to be read
	waited   time.Duration // for the store, in all reads
	canRetry bool
}

func newBody(ctx context.Context, store *store, path objectstore.Path, r *request[*objectstore.GetResult]) *body {
	r.timer.Pause()
	got := r.result
	b := &body{ReadCloser: got.Body, ctx: ctx, store: store, path: path, request: r, etag: got.Meta.ETag, at: got.Start, end: got.End}
	// Without an ETag, the rest could belong to another object. An expired timer cannot measure a later silence.
	b.canRetry = b.etag != "" && r.timer.Err() == nil
	if b.canRetry {
		context.AfterFunc(r.timer, r.cancel)
	}
	return b
}

// Read implements io.Reader.
func (b *body) Read(p []byte) (int, error) {
	timer := b.request.timer
	timer.Reset()
	began := now()
	n, err := b.ReadCloser.Read(p)
	timer.Pause()
	if n > 0 {
		b.at += int64(n)
		b.waited += time.Since(began)
		b.store.line.received(b.waited)
	}
	wasSilent := err != nil && !errors.Is(err, io.EOF) && timer.Err() != nil && b.ctx.Err() == nil
	if !wasSilent || !b.canRetry {
		return n, err
	}
	b.canRetry = false
	if b.at == b.end {
		return n, io.EOF
	}
	return n, b.requestRest(began)
}

func (b *body) requestRest(silentSince time.Time) error {
	rest, err := b.store.Store.Get(silence.Resent(b.ctx), b.path, &objectstore.GetOptions{IfMatch: b.etag, Range: objectstore.Bounded(b.at, b.end)})
	if errors.Is(err, objectstore.ErrPrecondition) || errors.Is(err, objectstore.ErrNotFound) {
		// A GC has replaced or deleted the object meanwhile, which a new request will show.
		return objectstore.Transient(fmt.Errorf("%q changed while it was read", b.path), 0)
	}
	if err != nil {
		return err
	}
	silence.Moved(b.ctx, silentSince) // the store answers, so the lost request must not use up the caller's timeout
	_ = b.ReadCloser.Close()          // its request has ended
	b.ReadCloser = rest.Body
	return nil
}

// Close implements io.Closer.
func (b *body) Close() error {
	defer b.request.end()
	return b.ReadCloser.Close()
}
