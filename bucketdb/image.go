package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/lazy"
	"github.com/stardustdb/stardust/bucketdb/internal/lineage"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/objectstore"
)

// An image is a compressed copy of a replica's tables in the bucket. A new cache downloads it, and replays only the tail of the
// log that follows it.
//
// Invariants:
//
//   - An image is only a shortcut. After any failure, the log is replayed.
//   - The log does not prove an image. So only a Cache uses one, and Check can compare it with the log.
//   - An image has no bytes of what was forgotten before its batch. GC deletes one that a forget follows, and so does its writer
//     if the forget came during the upload.

const (
	// An image is due once the tail has minTailNodes new nodes and commits, and one in tailNodesDivisor of all.
	minTailNodes, tailNodesDivisor = 2000, 100
	// It is also due once the tail has minTailBytes, and one in tailBytesDivisor of the last image's bytes.
	minTailBytes, tailBytesDivisor = 2 << 20, 4
)

// mayMakeImageDue reports whether the writer of a batch should find out if an image is due, which takes a few requests.
func mayMakeImageDue(b *batchlog.Batch) bool {
	const nodesPerLook, batchesPerLook, largeBatchBytes = minTailNodes / 4, 32, 128 << 10
	if len(b.Data) >= largeBatchBytes {
		return true
	}
	isSmall := b.After.Transaction < minTailNodes && b.Number < minTailBytes/defaultMaxEmbeddedPack
	return !isSmall && (b.RemovesRows() || b.Number%batchesPerLook == 0 || b.After.Transaction/nodesPerLook > b.Before.Transaction/nodesPerLook)
}

// imageWriter writes the image of one batch.
type imageWriter struct {
	bucket *bucket.Bucket
	head   *batchlog.Batch
	older  []bucket.Snapshot // the images that the bucket has
}

// findDueImage returns a writer if the bucket should get an image of batch head, and otherwise nil.
func findDueImage(ctx context.Context, b *bucket.Bucket, head *batchlog.Batch) (*imageWriter, error) {
	snapshots, err := b.Snapshots(ctx)
	if err != nil || head == nil {
		return nil, err
	}
	w := &imageWriter{bucket: b, head: head, older: bucket.Images(snapshots)}
	if isDue, err := w.isDue(ctx); err != nil || !isDue {
		return nil, err
	}
	return w, nil
}

func (w *imageWriter) isDue(ctx context.Context) (bool, error) {
	nodes, tailNodes, tailStart, mostBytes := w.head.After.Transaction, w.head.After.Transaction, w.head.Base.Number, int64(minTailBytes)
	if len(w.older) > 0 {
		newest := w.older[len(w.older)-1]
		if newest.Number >= w.head.Number {
			return false, nil
		}
		after, err := w.bucket.Log.GetRequired(ctx, newest.Number)
		if err != nil {
			return false, err
		}
		if mayDelete := w.delete(ctx, w.older[:len(w.older)-1]); !mayDelete { // so that they take a bounded share of the bucket
			return nodes >= after.After.Transaction*3/2, nil
		}
		w.older = w.older[len(w.older)-1:]
		if newest.Number >= tailStart && after.After.Forgets == w.head.After.Forgets {
			tailNodes, tailStart, mostBytes = nodes-after.After.Transaction, newest.Number, max(mostBytes, newest.Size/tailBytesDivisor)
		}
	}
	if tailNodes >= max(minTailNodes, nodes/tailNodesDivisor) {
		return true, nil
	}
	for meta, err := range w.bucket.Store.List(ctx, &objectstore.ListOptions{Prefix: batchlog.Prefix, Offset: string(batchlog.Path(tailStart))}) {
		if mostBytes -= meta.Size; err != nil || mostBytes <= 0 {
			return err == nil, err
		}
	}
	return false, nil
}

// delete deletes images, and reports whether they are gone.
func (w *imageWriter) delete(ctx context.Context, images []bucket.Snapshot) bool {
	for _, s := range images {
		if err := w.bucket.Store.Delete(ctx, s.Path()); err != nil && !errors.Is(err, objectstore.ErrNotFound) {
			return false
		}
	}
	return true
}

// errImageOvertaken means that the tables have left the batch of which an image was to be made.
var errImageOvertaken = errors.New("the database has changed meanwhile")

// encode copies the tables of a replica to a new file at path, which has no URL, and makes the image from that.
func (w *imageWriter) encode(ctx context.Context, from *stardust.DB, path string) (*bucket.EncodedSnapshot, error) {
	if err := copyTables(ctx, from, path, "", w.head); err != nil {
		return nil, err
	}
	copied, err := stardust.Open(path, &stardust.Options{ReadOnly: true, Encryption: &stardust.Encryption{Like: (*core.DB)(from), Optional: true}})
	if err != nil {
		return nil, err
	}
	defer copied.Close()
	file := (*core.DB)(copied).Engine().Container
	size, err := file.TablesSize()
	if err != nil {
		return nil, err
	}
	return w.bucket.EncodeImage(ctx, w.head, filepath.Dir(path), size, file.ReadPages)
}

// upload puts an image into the bucket, in place of the older ones.
func (w *imageWriter) upload(ctx context.Context, image *bucket.EncodedSnapshot) error {
	err := bucket.Create(ctx, w.bucket.Store, image.Path(), image.Body())
	if errors.Is(err, objectstore.ErrAlreadyExists) {
		return nil // another writer was first
	}
	// Even an upload that seems to have failed may have arrived, so this goes on after ctx has ended.
	checking, cancel := context.WithTimeout(context.WithoutCancel(ctx), closePatience)
	defer cancel()
	if err == nil {
		var head *batchlog.Batch
		if head, err = w.bucket.Log.HeadFrom(checking, w.head.Number); err == nil && head.After.Forgets != w.head.After.Forgets {
			err = errImageOvertaken
		}
	}
	if err != nil {
		w.delete(checking, []bucket.Snapshot{image.Snapshot})
		return err
	}
	w.delete(checking, w.older)
	return nil
}

// copyTables makes a base at path from an open replica. If head is not nil, the replica must be in the state after that batch.
func copyTables(ctx context.Context, from *stardust.DB, path, url string, head *batchlog.Batch) error {
	return (*core.DB)(from).Replica().CopyTables(ctx, path, func(tx *catalog.Tx) error {
		origin, _, err := tx.Origin()
		if err != nil {
			return err
		}
		err = cmp.Or(tx.SetOrigin(replica.Origin{URL: url, Identity: origin.Identity}), tx.MakePartial(lazy.KeepRead.Setting()))
		if err != nil || head == nil {
			return err
		}
		if at, err := tx.Position(); err != nil || at != head.After {
			return cmp.Or(err, errImageOvertaken)
		}
		return tx.SetSetting(replica.SettingKnownHead, encodeKnownHead(head))
	})
}

// writeImageFromLog gives a bucket an image, if one is due. It makes that from the log alone.
func writeImageFromLog(ctx context.Context, b *bucket.Bucket) error {
	head, err := b.Head(ctx)
	if err != nil {
		return err
	}
	w, err := findDueImage(ctx, b, head)
	if w == nil {
		return err
	}
	dir, err := system.MkdirTemp("stardust-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	options := &PullOptions{Keep: KeepRead, onHead: func(cloned *batchlog.Batch) { w.head = cloned }}
	if _, err := Clone(ctx, b.Store, replicaPathIn(dir), options); err != nil {
		return err
	}
	db, err := stardust.Open(replicaPathIn(dir), cachedReplicaOptions(stardust.Options{ReadOnly: true}, b.Store))
	if err != nil {
		return err
	}
	defer db.Close()
	image, err := w.encode(ctx, db, filepath.Join(dir, "copy"))
	if err != nil {
		return err
	}
	defer image.Close()
	return w.upload(ctx, image)
}

// downloadImage makes a database file at path from an image, and checks that it is in the state after the image's batch.
func downloadImage(ctx context.Context, b *bucket.Bucket, image *bucket.Image, path string) error {
	file, err := container.CreatePageFile(path, container.NewIdentity(), sealingOf(b.Store))
	if err != nil {
		return err
	}
	if err = b.DownloadImage(ctx, image, file.WritePages); err == nil {
		err = file.Finish()
	}
	if err := cmp.Or(err, file.Close()); err != nil {
		return err
	}
	db, err := stardust.Open(path, cachedReplicaOptions(stardust.Options{ReadOnly: true}, b.Store))
	if errors.Is(err, catalog.ErrNewer) {
		return bucket.ErrOtherImageFormat
	}
	if err != nil {
		return err
	}
	defer db.Close()
	return checkIsImageOf(ctx, newFileDatabase(db), image)
}

func checkIsImageOf(ctx context.Context, file fileDatabase, image *bucket.Image) error {
	if isCurrent, err := file.IsCurrent(ctx); err != nil || !isCurrent {
		return cmp.Or(err, bucket.ErrOtherImageFormat)
	}
	origin, _, errOrigin := file.Origin(ctx)
	at, errAt := file.Position(ctx)
	hasTip, errTip := lineage.HadTip(ctx, file, at, image.After)
	if err := cmp.Or(errOrigin, errAt, errTip); err != nil {
		return err
	}
	if origin.Identity != image.Identity || at != image.After.After || !hasTip {
		return fmt.Errorf("its tables are not those after batch %d", image.Number)
	}
	return nil
}
