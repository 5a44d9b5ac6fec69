package sidecar

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"

	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/retry"
	"github.com/stardustdb/stardust/slatedb"
)

// A read is confirmed by a HEAD in the bucket, and only its bytes come from the copy. Each read makes
// its own: one that is under way may be older than a write, and waiting for the next would double the time.
// A read whose bytes are not here needs only its GET.
//
// With Options.Consistent that holds for every read, and with Options.WriteOnce for none. By default
// it holds for questions: HEADs and conditional GETs. Clients decide by those to skip an upload, to
// delete what they have moved, or to join ranges. In an outage (outage.go) the copy answers them all
// the same, unless Options.WithoutOutageFallback is set.
//
// In every mode, immutable objects need no confirming, and SlateDB's boundary files come from the
// bucket: a writer learns by them that it is fenced.

const (
	// confirmTimeout is how long the HEAD that confirms a read is retried before the client gets the error. It is
	// longer than it takes to notice an outage.
	confirmTimeout = 15 * time.Second
	// outagePoll is how often a read that waits for its confirmation checks whether the bucket is down. So it is also
	// how long the bucket has, in an outage, to show that it is back.
	outagePoll = time.Second
)

// confirmBackoff gives the pauses between the attempts to confirm a read.
var confirmBackoff = objectstore.Backoff{Init: 100 * time.Millisecond, Max: 2 * time.Second}

var errOutage = errors.New("the upstream does not answer")

// ifRangeMark is the extension of a read with an If-Range, a condition that GetOptions lack.
type ifRangeMark struct{}

// read answers a client's GET or HEAD.
func (c *fallbackStore) read(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	if slatedb.IsBoundary(path) {
		return c.upstream.Get(ctx, path, options)
	}
	asks := c.consistent || asksCurrentState(options) || isNumberedFile(path)
	if !asks || c.writeOnce || c.immutable(path) {
		return c.readMirror(ctx, path, options)
	}
	result, err := c.GetMissing(ctx, path, options)
	if result != nil || err != nil {
		return result, err
	}
	now, err := c.confirmWithBucket(ctx, path, options)
	switch {
	case errors.Is(err, errOutage):
		return c.readUnconfirmed(ctx, path, options)
	case err != nil && (options.Head || objectstore.IsTransient(err)):
		return nil, err
	case errors.Is(err, objectstore.ErrNotFound) && options.Version == "":
		return nil, err
	case err != nil:
		return c.upstream.Get(ctx, path, options) // the refusal of a HEAD has no body, and so no code
	case now == nil:
		return c.readMirror(ctx, path, options)
	}
	if options.Version == "" {
		c.unconfirmed.forget(path)
	}
	if err := options.Check(now.Meta); err != nil {
		return nil, withNotModifiedHeaders(err, now)
	}
	if options.Head {
		return now, nil
	}
	return c.readConfirmed(ctx, path, options, now)
}

// readConfirmed answers a GET with the version that the bucket has just named, or a later one.
func (c *fallbackStore) readConfirmed(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions, now *objectstore.GetResult) (*objectstore.GetResult, error) {
	if now.Meta.ETag == "" {
		return c.upstream.Get(ctx, path, options) // nothing shows that the copy is of that version
	}
	pinned := &objectstore.GetOptions{Range: options.Range, Version: options.Version, IfMatch: now.Meta.ETag}
	pinned.Extensions = objectstore.WithExtension(options.Extensions, mirror.Confirmed{})
	result, err := c.readMirror(ctx, path, pinned)
	if errors.Is(err, objectstore.ErrPrecondition) {
		return c.upstream.Get(ctx, path, options) // the object has changed again
	}
	if err == nil && result.Meta.Size == now.Meta.Size { // an ETag stands only for the bytes
		result.Meta, result.Attributes, result.Headers = now.Meta, now.Attributes, now.Headers
	}
	return result, err
}

// readUnconfirmed answers a HEAD or conditional GET from the local copy without asking the bucket, and records that
// answer for checkDelete.
func (c *fallbackStore) readUnconfirmed(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	result, err := c.readMirror(ctx, path, options)
	if err == nil && options.Version == "" {
		c.unconfirmed.add(path, result.Meta.ETag)
	}
	return result, err
}

// asksCurrentState reports whether a read asks about the object's current state, as a HEAD or a conditional GET does.
func asksCurrentState(o *objectstore.GetOptions) bool {
	_, ranged := objectstore.ExtensionOf[ifRangeMark](o.Extensions)
	return o.Head || ranged || o.IfMatch != "" || o.IfNoneMatch != "" || !o.IfModifiedSince.IsZero() || !o.IfUnmodifiedSince.IsZero()
}

// isNumberedFile reports whether a path is that of a manifest, or another of SlateDB's numbered files. Every read of such
// a file is confirmed with the bucket. SlateDB looks for the newest by plain GETs and then writes the next, and a
// database that is restored or made again uses the same numbers.
func isNumberedFile(path objectstore.Path) bool {
	name, ok := slatedb.ParseName(path)
	return ok && name.Kind != slatedb.KindCompacted
}

// confirmWithBucket returns the bucket's answer to a HEAD. It returns nil if there is no local copy
// to confirm, since the mirror will then ask the bucket itself. It returns errOutage if the bucket
// is down.
func (c *fallbackStore) confirmWithBucket(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	asking, cancel := context.WithCancelCause(ctx)
	var looking sync.WaitGroup
	defer looking.Wait()
	defer cancel(nil)
	looking.Go(func() {
		for (mirror.SystemClock{}).Sleep(asking, outagePoll) == nil {
			c.outage.requestProbe()
			if c.outage.isDown() {
				cancel(errOutage)
			}
		}
	})
	now, err := c.headWithRetries(asking, path, options)
	if errors.Is(err, errOutage) || errors.Is(err, context.Canceled) && errors.Is(context.Cause(asking), errOutage) {
		c.metrics.unconfirmed.Inc()
		c.logger.Warn("the upstream does not answer, so a copy does; if another client has changed the object, a move or a sync "+
			"can now lose a file; --consistent prevents that", "path", path.String(), "error", c.outage.calls.Failure())
		return nil, errOutage
	}
	return now, err
}

// headWithRetries repeats a HEAD until the bucket answers it, is down, or has failed it for confirmTimeout.
func (c *fallbackStore) headWithRetries(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	clock := mirror.SystemClock{}
	deadline := clock.Now().Add(confirmTimeout)
	once := &objectstore.GetOptions{Version: options.Version, Extensions: objectstore.WithExtension(options.Extensions, retry.Once{})}
	for try := 0; ; try++ {
		now, err := c.Confirm(ctx, path, once)
		if !objectstore.IsTransient(err) {
			return now, err
		}
		if isOutageError(err) && c.outage.isDown() {
			return nil, errOutage
		}
		pause := max(confirmBackoff.Delay(try, rand.Float64()), objectstore.RetryAfter(err))
		if clock.Now().Add(pause).After(deadline) {
			return nil, err
		}
		if err := clock.Sleep(ctx, pause); err != nil {
			return nil, err
		}
	}
}

// withNotModifiedHeaders adds to ErrNotModified the headers of a 304, for which the endpoint would make
// another call. Other errors pass, and so does a bucket's own 304.
func withNotModifiedHeaders(err error, object *objectstore.GetResult) error {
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
