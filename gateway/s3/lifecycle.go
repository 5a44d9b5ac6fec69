package s3

import (
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/stardustdb/stardust/gateway/s3/internal/auth"
	"github.com/stardustdb/stardust/gateway/s3/internal/document"
	"github.com/stardustdb/stardust/gateway/s3/internal/lifecycle"
	"github.com/stardustdb/stardust/internal/gateway/s3err"
	"github.com/stardustdb/stardust/objectstore"
)

// Lifecycle rules count days, so they are applied a while after the start and then hourly.
const (
	firstExpiry = time.Minute
	expiryEvery = time.Hour
	// expiryBatch bounds the keys whose versions are deleted in one call.
	expiryBatch = 10_000
)

// lifecycleOf returns a bucket's configuration, nil if it has none.
func (h *Handler) lifecycleOf(ctx context.Context, bucket string) (*lifecycle.Configuration, error) {
	if h.options.LoadLifecycle == nil {
		return nil, nil
	}
	text, err := h.options.LoadLifecycle(ctx, bucket)
	if err != nil || text == nil {
		return nil, err
	}
	var c lifecycle.Configuration
	if err := xml.Unmarshal(text, &c); err != nil {
		return nil, fmt.Errorf("the lifecycle configuration of %s: %w", bucket, err)
	}
	return &c, c.Check()
}

// areRulesInForce reports whether the key that set a bucket's rules could still set them.
func (h *Handler) areRulesInForce(ctx context.Context, bucket string, c *lifecycle.Configuration) bool {
	if c.SetBy == "" {
		return true
	}
	for access, secret := range h.options.Keys() {
		// Release 0.8 stored the fingerprint of an empty secret, so its rules name only the access key.
		if c.SetBy == auth.Fingerprint(access, secret) || c.SetBy == auth.Fingerprint(access, "") {
			authorize := h.options.Authorize
			return authorize == nil || authorize(ctx, Access{AccessKey: access, Bucket: bucket, Write: true})
		}
	}
	return false
}

// getLifecycle serves GetBucketLifecycleConfiguration.
func (x settingOps) getLifecycle() error {
	c, err := x.h.lifecycleOf(x.r.Context(), x.bucketName)
	if err != nil || c == nil {
		return cmp.Or(err, error(s3err.NoSuchLifecycle.New()))
	}
	if !x.h.areRulesInForce(x.r.Context(), x.bucketName, c) {
		for i := range c.Rules {
			c.Rules[i].Status = "Disabled"
		}
	}
	c.SetBy = ""
	c.XMLName = document.Name("LifecycleConfiguration")
	x.setTransitionMinimum()
	return x.writeDocument(http.StatusOK, c)
}

// putLifecycle serves PutBucketLifecycleConfiguration.
func (x settingOps) putLifecycle() error {
	if x.options.SaveLifecycle == nil {
		return s3err.LifecycleUnsupported.New("a lifecycle configuration")
	}
	c := lifecycle.Configuration{XMLName: xml.Name{Local: "LifecycleConfiguration"}, SetBy: x.identity.Fingerprint()}
	err := x.readDocument("LifecycleConfiguration", false, func(child xmlChild) error {
		if child.name() != "Rule" {
			return child.skip()
		}
		if len(c.Rules) == lifecycle.MaxRules {
			return errors.New("too many rules")
		}
		c.Rules = append(c.Rules, lifecycle.Rule{})
		return child.decode(&c.Rules[len(c.Rules)-1])
	})
	if err != nil {
		return err
	}
	if err := c.Check(); err != nil {
		return err
	}
	text, err := xml.Marshal(c)
	if err == nil {
		err = x.options.SaveLifecycle(x.r.Context(), x.bucketName, text)
	}
	if err == nil {
		x.setTransitionMinimum()
		x.writeEmpty()
	}
	return err
}

// setTransitionMinimum answers with S3's default for the smallest object that changes its
// storage class. None does here, but Terraform waits until it reads the default back.
func (x settingOps) setTransitionMinimum() {
	x.w.Header().Set("X-Amz-Transition-Default-Minimum-Object-Size", "all_storage_classes_128K")
}

// deleteLifecycle serves DeleteBucketLifecycle.
func (x settingOps) deleteLifecycle() error {
	if x.options.SaveLifecycle == nil {
		return s3err.LifecycleUnsupported.New("a lifecycle configuration")
	}
	if err := x.options.SaveLifecycle(x.r.Context(), x.bucketName, nil); err != nil {
		return err
	}
	x.writeStatus(http.StatusNoContent)
	return nil
}

// expirePeriodically calls Expire now and then, until ctx ends.
func (h *Handler) expirePeriodically(ctx context.Context) {
	next := time.NewTimer(firstExpiry)
	defer next.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-next.C:
		}
		if h.options.Anonymous || len(h.options.Keys()) > 0 {
			if err := h.Expire(ctx); err != nil && ctx.Err() == nil {
				h.options.Logger.Warn("s3 lifecycle", "error", err)
			}
		}
		next.Reset(expiryEvery)
	}
}

// Expire applies the lifecycle rules of all buckets once, at Options.Now. With
// Options.SaveLifecycle the Handler does that by itself every hour. It goes on past failures,
// and returns the first of each bucket. It is safe for concurrent use.
func (h *Handler) Expire(ctx context.Context) error {
	each, err := h.eachBucket(ctx)
	if err != nil {
		return err
	}
	for listed := range each {
		if ctx.Err() != nil {
			return errors.Join(err, ctx.Err())
		}
		if failed := h.expire(ctx, listed.name); failed != nil {
			err = errors.Join(err, fmt.Errorf("bucket %s: %w", listed.name, failed))
		}
	}
	return err
}

func (h *Handler) expire(ctx context.Context, name string) (first error) {
	c, err := h.lifecycleOf(ctx, name)
	if err != nil || c == nil {
		return err
	}
	if !h.areRulesInForce(ctx, name, c) {
		h.options.Logger.Warn("s3 lifecycle rules are disabled, since the key that set them has lost its access; set them again, or delete them", "bucket", name)
		return nil
	}
	b, err := h.bucket(ctx, name)
	if err != nil {
		return err
	}
	now := h.options.Now()
	for upload, err := range b.uploads.ListMultiparts(ctx, "") {
		if err == nil && c.Abandoned(upload, now) {
			err = b.uploads.AbortMultipart(ctx, upload.Path, upload.ID)
		}
		first = cmp.Or(first, err)
	}
	store, ok := b.store.(interface {
		objectstore.VersionedStore
		objectstore.VersionDeleter
	})
	if !ok {
		return cmp.Or(first, objectstore.ErrUnsupported)
	}
	// Deleting versions would change a running listing, so each listing ends before its deletes.
	for after, more := objectstore.Path(""), true; more; {
		going := make(map[objectstore.Path][]string)
		more = false
		for versions, err := range store.Versions(ctx, &objectstore.ListOptions{Offset: string(after)}) {
			if err != nil {
				return err
			}
			latest := versions[0]
			object, ids := c.Expired(versions, now)
			if object {
				if _, err := store.DeleteVersioned(ctx, latest.Path, latest.ETag); !errors.Is(err, objectstore.ErrPrecondition) {
					first = cmp.Or(first, err)
				}
			}
			if ids != nil {
				going[latest.Path] = ids
			}
			if after, more = latest.Path, len(going) == expiryBatch; more {
				break
			}
		}
		for _, err := range store.DeleteVersions(ctx, going) {
			first = cmp.Or(first, err)
		}
	}
	return first
}
