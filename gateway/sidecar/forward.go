package sidecar

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/stardustdb/stardust/gateway/s3"
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

// A local copy may be stale, so nothing that is written is made from one. An S3 bucket gets every
// request that the mirror does not serve. In other stores the endpoint imitates S3's copies and
// tagging, with the store's own Copy or with what it reads from the store.

// s3UpstreamOf returns the sidecar's upstream as an [s3.Upstream], to which the endpoint can
// forward requests. It returns nil if the upstream is no S3 bucket.
func s3UpstreamOf(front *fallbackStore) s3.Upstream {
	forwarder, ok := front.upstream.(objectstore.S3Forwarder)
	if !ok {
		return nil
	}
	return mirroredBucket{forwarder, front.Mirror, front.metrics}
}

// mirroredBucket is an S3 bucket and its mirror.
type mirroredBucket struct {
	objectstore.S3Forwarder
	*mirror.Mirror
	metrics *metrics
}

// ForwardS3 implements s3.Upstream.
func (b mirroredBucket) ForwardS3(ctx context.Context, request *objectstore.S3Request) (*objectstore.S3Response, error) {
	if request.Op == storeop.Get {
		b.metrics.forwardedReads.Inc()
	}
	return b.S3Forwarder.ForwardS3(ctx, request)
}

// Invalidate implements s3.Upstream. After a request that is surely over, the bucket can say whether
// the bytes have changed. One whose answer was lost may still be applied.
func (b mirroredBucket) Invalidate(ctx context.Context, path objectstore.Path, err error) {
	if err == nil || errors.Is(err, objectstore.ErrPrecondition) || errors.Is(err, objectstore.ErrNotFound) {
		b.Refresh(ctx, path)
		return
	}
	b.Mirror.Invalidate(ctx, path, err)
}

// writeRequestMark marks the store calls of a request that writes, so that its reads bypass the local copies.
type writeRequestMark struct {
	tagging bool // an object is written again, for its tags
}

// callExtensions implements s3.Options.Extensions. It flags the store calls of a request that writes.
func callExtensions(r *http.Request, _ string, _ objectstore.Path) (e objectstore.Extensions) {
	if r.Method == http.MethodGet || r.Method == http.MethodHead {
		return e
	}
	return objectstore.WithExtension(e, writeRequestMark{tagging: r.URL.Query().Has("tagging")})
}

// getForWrite reads an object for a request that writes. It reads from the upstream, and not from a
// local copy.
func (c *fallbackStore) getForWrite(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions, write writeRequestMark) (*objectstore.GetResult, error) {
	if write.tagging && !options.Head && isCloud(c.upstream) {
		return nil, fmt.Errorf("%w: writing %q again for its tags would lose its encryption and storage class", objectstore.ErrUnsupported, string(path))
	}
	result, err := c.upstream.Get(ctx, path, options)
	if err == nil && options.Version == "" && result.Meta.ETag != "" {
		c.CompareETag(path, result.Meta.ETag)
	}
	return result, err
}

// isCloud reports whether a store is on S3, Google Cloud Storage or Azure. These keep more about an
// object than a Store shows.
func isCloud(store objectstore.Store) bool {
	scheme, _, _ := strings.Cut(store.String(), "://")
	return scheme == "s3" || scheme == "gs" || scheme == "az"
}

// Copy implements objectstore.Store, which a mirror refuses.
func (c *fallbackStore) Copy(ctx context.Context, from, to objectstore.Path, options *objectstore.CopyOptions) error {
	err := c.upstream.Copy(ctx, from, to, options)
	c.Invalidate(ctx, to, err)
	return err
}
