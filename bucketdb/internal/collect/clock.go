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

// staleProbeAge is the age beyond which a GC deletes a probe object as a leftover.
const staleProbeAge = 24 * time.Hour

// now returns the time against which the ages of objects are measured: the store's time, or the local time in a dry
// run. The first call outside a dry run also deletes stale probes.
func (c *gcAttempt) now(ctx context.Context) (_ time.Time, err error) {
	if c.DryRun {
		return c.Now(), nil
	}
	if c.storeNow.IsZero() {
		if c.storeNow, err = c.storeTime(ctx); err != nil {
			return c.storeNow, err
		}
		err = c.deleteProbes(ctx)
	}
	return c.storeNow, err
}

// storeTime returns the store's current time. It creates a probe object and reads its modification time.
func (c *gcAttempt) storeTime(ctx context.Context) (time.Time, error) {
	const maxTries = 5
	for tries := 1; ; tries++ {
		var id [16]byte
		_, _ = io.ReadFull(c.Random, id[:]) // the random source never fails
		path := objectstore.Path(bucket.ProbePrefix + hex.EncodeToString(id[:]))
		err := bucket.Create(ctx, c.bucket.Store, path, objectstore.Bytes(nil))
		// A retried PUT may find the object that its first attempt created.
		if err != nil && !errors.Is(err, objectstore.ErrAlreadyExists) {
			return time.Time{}, err
		}
		meta, err := objectstore.Head(ctx, c.bucket.Store, path)
		_ = c.bucket.Store.Delete(context.WithoutCancel(ctx), path) // if this fails, a later GC deletes the probe
		// If this process has stalled, another GC may have deleted the probe as stale.
		if !errors.Is(err, objectstore.ErrNotFound) || tries == maxTries {
			return meta.LastModified, err
		}
	}
}

// deleteProbes deletes stale probe objects, including those of first pushes. It ignores failed deletions.
func (c *gcAttempt) deleteProbes(ctx context.Context) error {
	for old, err := range c.bucket.Store.List(ctx, &objectstore.ListOptions{Prefix: bucket.ProbePrefix}) {
		if err != nil {
			return err
		}
		if c.storeNow.Sub(old.LastModified) > staleProbeAge {
			_ = c.bucket.Store.Delete(ctx, old.Path) // a probe is empty, and a write-once bucket may refuse to delete it
		}
	}
	return nil
}
