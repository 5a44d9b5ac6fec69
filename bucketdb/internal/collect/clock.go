package collect

import (
	"context"
	"encoding/hex"
	"errors"
	"io"
	"time"

	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/objectstore"
)

// probeAge is how old a probe must be before a GC takes it for a leftover.
const probeAge = 24 * time.Hour

// now returns the time that ages are measured by.
func (c *collection) now(ctx context.Context) (_ time.Time, err error) {
	if c.DryRun {
		return c.Now(), nil
	}
	if c.time.IsZero() {
		if c.time, err = c.storeTime(ctx); err != nil {
			return c.time, err
		}
		err = c.deleteProbes(ctx)
	}
	return c.time, err
}

// storeTime returns the store's time, from an object that it creates.
func (c *collection) storeTime(ctx context.Context) (time.Time, error) {
	const maxTries = 5
	for tries := 1; ; tries++ {
		var id [16]byte
		_, _ = io.ReadFull(c.Random, id[:]) // it never fails
		path := objectstore.Path(bucket.ProbePrefix + hex.EncodeToString(id[:]))
		err := bucket.Create(ctx, c.bucket.Store, path, objectstore.Bytes(nil))
		// A repeated request may meet the object.
		if err != nil && !errors.Is(err, objectstore.ErrAlreadyExists) {
			return time.Time{}, err
		}
		meta, err := objectstore.Head(ctx, c.bucket.Store, path)
		_ = c.bucket.Store.Delete(context.WithoutCancel(ctx), path) // or else a later GC does
		// If this process has stalled, another GC may have taken the probe for a leftover.
		if !errors.Is(err, objectstore.ErrNotFound) || tries == maxTries {
			return meta.LastModified, err
		}
	}
}

// deleteProbes deletes leftover probes, including those of first pushes, if it may.
func (c *collection) deleteProbes(ctx context.Context) error {
	for old, err := range c.bucket.Store.List(ctx, &objectstore.ListOptions{Prefix: bucket.ProbePrefix}) {
		if err != nil {
			return err
		}
		if c.time.Sub(old.LastModified) > probeAge {
			_ = c.bucket.Store.Delete(ctx, old.Path) // it is empty, and a write-once bucket may keep it
		}
	}
	return nil
}
