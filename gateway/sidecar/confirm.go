package sidecar

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/retry"
	"github.com/stardustdb/stardust/slatedb"
)

// A HEAD or a conditional GET asks the bucket; only bytes come from the copy.
//
// Clients decide by such answers: to skip an upload, to delete what they have moved, to join ranges.
// So a copy that another client has made stale must not give them. There are two exceptions. An
// object that is written once cannot be stale. And in an outage the copy is all that there is.
// Neither holds for SlateDB's boundary files, by which a writer learns that it is fenced.

const (
	// The bucket counts as down once it has failed a question confirmTries times, or has left it
	// unanswered for confirmTimeout. Some clients give up after three seconds of silence.
	confirmTimeout = 2 * time.Second
	confirmTries   = 3
	confirmPause   = 50 * time.Millisecond
)

var errOutage = errors.New("the upstream does not answer")

// ifRange is the extension of a read with an If-Range, a condition that GetOptions lack.
type ifRange struct{}

// read answers a client's GET or HEAD.
func (c *fallback) read(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	if slatedb.IsBoundary(path) {
		return c.upstream.Get(ctx, path, options)
	}
	if c.isWrittenOnce(path) || !isQuestion(options) && !isNumbered(path) {
		return c.readMirror(ctx, path, options)
	}
	now, err := c.confirm(ctx, path, options)
	if errors.Is(err, errOutage) {
		return c.readUnconfirmed(ctx, path, options)
	}
	if err != nil {
		return nil, err
	}
	if now == nil {
		return c.readMirror(ctx, path, options)
	}
	if options.Version == "" {
		c.unconfirmed.forget(path)
	}
	if err := options.Check(now.Meta); err != nil {
		return nil, withValidators(err, now)
	}
	if options.Head {
		return now, nil
	}
	pinned := &objectstore.GetOptions{Range: options.Range, Version: options.Version, IfMatch: now.Meta.ETag, Extensions: options.Extensions}
	result, err := c.readMirror(ctx, path, pinned)
	if errors.Is(err, objectstore.ErrPrecondition) {
		return c.upstream.Get(ctx, path, options) // it has changed again
	}
	return result, err
}

// readUnconfirmed lets the copy answer a question, and keeps the answer for checkDelete.
func (c *fallback) readUnconfirmed(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	result, err := c.readMirror(ctx, path, options)
	if err == nil && options.Version == "" {
		c.unconfirmed.add(path, result.Meta.ETag)
	}
	return result, err
}

// isQuestion reports whether a read asks what the object is now.
func isQuestion(o *objectstore.GetOptions) bool {
	_, ranged := objectstore.ExtensionOf[ifRange](o.Extensions)
	return o.Head || ranged || o.IfMatch != "" || o.IfNoneMatch != "" || !o.IfModifiedSince.IsZero() || !o.IfUnmodifiedSince.IsZero()
}

// isNumbered reports whether a path is that of a manifest, or another of SlateDB's numbered files.
// Every read of one is a question. SlateDB looks for the newest by plain GETs and then writes the next,
// and a database that is restored or made again uses the same numbers.
func isNumbered(path objectstore.Path) bool {
	name, ok := slatedb.ParseName(path)
	return ok && name.Kind != slatedb.KindCompacted
}

// isWrittenOnce reports whether a path never gets other bytes. A compacted SST's name is a ULID.
func (c *fallback) isWrittenOnce(path objectstore.Path) bool {
	name, ok := slatedb.ParseName(path)
	return c.writeOnce || ok && name.Kind == slatedb.KindCompacted
}

// confirm returns the bucket's answer to a HEAD. It returns nil where the mirror is to answer: it
// has no bytes and will ask by itself. It returns errOutage if the bucket is down.
func (c *fallback) confirm(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	bounded, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	once := &objectstore.GetOptions{Version: options.Version, Extensions: objectstore.WithExtension(options.Extensions, retry.Once{})}
	for try := 1; ; try++ {
		now, err := c.Confirm(bounded, path, once)
		if err == nil || ctx.Err() != nil || !objectstore.IsTransient(err) && bounded.Err() == nil {
			return now, err
		}
		if try == confirmTries || c.clock.Sleep(bounded, confirmPause) != nil {
			c.metrics.unconfirmed.Inc()
			c.logger.Warn("the upstream does not answer; a copy answers in its place", "path", path.String(), "error", err)
			return nil, errOutage
		}
	}
}

// withValidators adds to ErrNotModified the headers of a 304, for which the endpoint would make
// another call. Other errors pass, and so does a bucket's own 304.
func withValidators(err error, object *objectstore.GetResult) error {
	_, answered := errors.AsType[*objectstore.S3Error](err)
	if answered || !errors.Is(err, objectstore.ErrNotModified) {
		return err
	}
	header := http.Header{"Etag": {`"` + object.Meta.ETag + `"`}}
	if !object.Meta.LastModified.IsZero() {
		header.Set("Last-Modified", object.Meta.LastModified.UTC().Format(http.TimeFormat))
	}
	if object.Attributes.CacheControl != "" {
		header.Set("Cache-Control", object.Attributes.CacheControl)
	}
	if object.Meta.Version != "" {
		header.Set("X-Amz-Version-Id", object.Meta.Version)
	}
	return &objectstore.S3Error{Status: http.StatusNotModified, Header: header, Err: err}
}
