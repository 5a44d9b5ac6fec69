package bucketdb

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"os"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/check"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/objectstore"
)

// checkImages adds to the result of a check the images that lie beyond the log's end. With Read, it also compares the images
// with the log.
func checkImages(ctx context.Context, c *check.Result, o *CheckOptions) error {
	for _, s := range c.Images {
		err := c.Bucket.CheckEndNotLost(ctx, c.Head, []bucket.Snapshot{s})
		if err == nil && o.Read && c.IsLogIntact && c.Head != nil && s.Number >= c.Head.Base.Number && s.Number <= c.Head.Number {
			err = compareImage(ctx, c, s)
		}
		if err == nil || errors.Is(err, bucket.ErrOtherImageFormat) {
			continue
		}
		if _, gone := objectstore.Head(ctx, c.Bucket.Store, s.Path()); errors.Is(gone, objectstore.ErrNotFound) {
			continue // a writer has replaced it
		}
		if ctx.Err() != nil || !mayBeCausedByReplica(err) {
			return err
		}
		if damage.ObjectPath(err) != string(s.Path()) {
			err = damage.ObjectErrorf("%q in %s, which only saves time, disagrees with the log: %s", s.Path(), c.Bucket.Store, err.Error())
		}
		c.Damaged++
		c.Problems, c.BadSpareSnapshots = append(c.Problems, err), append(c.BadSpareSnapshots, s)
		if o.Problem != nil {
			o.Problem(err)
		}
	}
	return nil
}

// compareImage uses an image as a cache would, checks that the resulting tables agree with each other, and compares their
// rows with those of the log.
func compareImage(ctx context.Context, c *check.Result, s bucket.Snapshot) error {
	image, err := c.Bucket.OpenImage(ctx, s)
	if err != nil {
		return err
	}
	dir, err := system.MkdirTemp("stardust-")
	if err != nil {
		return &objectstore.Error{Op: "check", Path: string(s.Path()), Err: err} // which is no fault of the image
	}
	defer os.RemoveAll(dir)
	if err := downloadImage(ctx, c.Bucket, image, replicaPathIn(dir)); err != nil {
		return err
	}
	db, err := stardust.Open(replicaPathIn(dir), cachedReplicaOptions(stardust.Options{}, c.Bucket.Store))
	if err != nil {
		return err
	}
	defer db.Close()
	if _, err := Pull(ctx, db, c.Bucket.Store, &PullOptions{Keep: KeepRead}); err != nil {
		return err
	}
	if report, err := db.Check(ctx, nil); err != nil || report.Damaged > 0 {
		return cmp.Or(err, errors.New("its tables contradict each other"))
	}
	return compareRows(ctx, newFileDatabase(db), c.State)
}

// compareRows compares a file with an earlier or equal state. It finds nothing if a forget lies between them.
func compareRows(ctx context.Context, file database, s *bucket.State) error {
	if at, err := file.Position(ctx); err != nil || at.Forgets != s.Position.Forgets {
		return err
	}
	p := newPuller(file, PullOptions{})
	p.localPosition = s.Position
	missing, err := p.compareContent(ctx, s.State)
	if err != nil {
		return err
	}
	differences := len(missing.Chunks) + len(missing.Payloads) + len(missing.Removal.Chunks) + len(missing.Removal.Payloads)
	last := s.Position.Transaction
	err = replica.Join(replica.RecordsOf(ctx, file, 0, last), replica.RecordsOf(ctx, s, 0, last), func(own, theirs *replica.Record) {
		if own == nil || theirs == nil || !bytes.Equal(own.Bytes, theirs.Bytes) {
			differences++
		}
	})
	if err == nil && differences > 0 {
		return errors.New("it has other commits or content")
	}
	return err
}
