package bucketdb

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/batch"
	"github.com/stardustdb/stardust/internal/replica"
	"github.com/stardustdb/stardust/objectstore"
)

// snapshotRows is the minimum number of rows, in total and since the last snapshot,
// before another snapshot is due. Replaying that many takes a second or two.
func (b *bucket) snapshotRows() int64 { return 4 * b.log.BundleSizes[len(b.log.BundleSizes)-1] }

func snapshotPath(n int64) objectstore.Path {
	return objectstore.Path(fmt.Sprintf("%s%020d", snapshotPrefix, n))
}

// listSnapshots returns the snapshots of both kinds, ascending. Other names belong to a later
// version.
func (b *bucket) listSnapshots(ctx context.Context) (all []objectstore.ObjectMeta, err error) {
	for meta, err := range b.store.List(ctx, &objectstore.ListOptions{Prefix: snapshotPrefix}) {
		if err != nil {
			return nil, err
		}
		if n, ok := snapshotNumber(meta.Path); ok {
			all = append(all, meta)
			if meta.Path != snapshotPath(n) {
				b.near(n - 1) // its own batch may not have been written
			}
		}
	}
	return all, nil
}

// snapshots returns the numbers of the batches that have snapshots of format 1, the newest first.
func (b *bucket) snapshots(ctx context.Context) (numbers []int64, err error) {
	all, err := b.listSnapshots(ctx)
	for _, meta := range slices.Backward(all) { // a list ascends, and all names have 20 digits
		if n, _ := snapshotNumber(meta.Path); snapshotPath(n) == meta.Path {
			numbers = append(numbers, n)
		}
	}
	return numbers, err
}

// rowsUpTo returns about how many rows there are up to a position.
func rowsUpTo(p replica.Position) int64 { return p.Transaction + p.Chunk + p.Payload }

// passes reports whether it is time to see whether a snapshot is due.
func (b *bucket) passes(from, to replica.Position) bool {
	return rowsUpTo(to)/b.snapshotRows() > rowsUpTo(from)/b.snapshotRows()
}

// due reports whether the log has grown by half since the last snapshot, and returns
// that snapshot's number, or zero. So all snapshots together have a few times the bytes
// of the last, and at most a third of the log is replayed.
func (b *bucket) due(ctx context.Context, at replica.Position) (last int64, due bool, err error) {
	numbers, err := b.snapshots(ctx)
	if err != nil || len(numbers) == 0 {
		return 0, rowsUpTo(at) >= b.snapshotRows(), err
	}
	l, err := b.log.MustGet(ctx, numbers[0])
	if err != nil || l.Expired != nil {
		return 0, false, err
	}
	then := rowsUpTo(l.After)
	return numbers[0], rowsUpTo(at)-then >= max(b.snapshotRows(), then/2), nil
}

// snapshot writes a snapshot of the database's current state if one is due. reach
// returns the batch at which the log reaches that state, or nil if there is none.
func (b *bucket) snapshot(ctx context.Context, db database, reach func(context.Context, replica.Position) (*batchlog.Batch, error)) error {
	at, err := db.Position(ctx)
	if err != nil || db.Sealed() || at.Forgets > 0 {
		return err
	}
	last, due, err := b.due(ctx, at)
	if err != nil || !due {
		return err
	}
	dir, err := os.MkdirTemp("", "stardust-snapshot-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	image := filepath.Join(dir, "image")
	if at, err = db.WriteImage(ctx, image); err != nil {
		return err
	}
	l, err := reach(ctx, at)
	if err != nil || l == nil || l.Expiring || l.Expired != nil { // which has bases instead
		return err
	}
	w := snapshotWriter{bucket: b, db: db, image: image, of: l}
	if w.file, err = os.Create(filepath.Join(dir, "object")); err != nil {
		return err
	}
	defer w.file.Close()
	return w.write(ctx, last)
}

// snapshotWriter writes the snapshot of one batch.
type snapshotWriter struct {
	bucket *bucket
	db     database
	image  string          // path of the tables
	of     *batchlog.Batch // the batch
	file   *os.File        // the object, before it is sent
}

// write makes the object in the file and sends it. last is the number of an earlier
// snapshot, or zero.
func (w *snapshotWriter) write(ctx context.Context, last int64) error {
	stubs, err := w.stubs(ctx, last)
	if last != 0 && errors.Is(err, batchlog.ErrFallback) {
		w.bucket.tell(err)
		stubs, err = w.stubs(ctx, 0)
	}
	if err != nil {
		return err
	}
	image, err := os.Open(w.image)
	if err != nil {
		return err
	}
	defer image.Close()
	frame, err := batch.NewFrame(w.file)
	if err != nil {
		return err
	}
	_, err = io.Copy(frame, image)
	if err := errors.Join(err, frame.Close()); err != nil {
		return err
	}
	size, err := w.file.Seek(0, io.SeekCurrent)
	if err != nil {
		return err
	}
	header := batch.Snapshot{Identity: w.bucket.identity, Number: w.of.Number, Sum: w.of.Sum, Stubs: stubs}
	if _, err := w.file.WriteAt(header.Encode(), 0); err != nil {
		return err
	}
	_, err = w.bucket.store.Put(ctx, snapshotPath(w.of.Number), objectstore.ReaderAt(w.file, size), &objectstore.PutOptions{Mode: objectstore.Create})
	if errors.Is(err, objectstore.ErrAlreadyExists) {
		err = nil // written by another writer with the same state, or by our own retry
	}
	return err
}

// stubs writes the stubs of all batches after the header, and returns their size. On
// the way it rebuilds the batches from them and the image and compares them with the
// log, so that no wrong snapshot is written.
func (w *snapshotWriter) stubs(ctx context.Context, last int64) (int64, error) {
	const start = int64(batch.SnapshotHeader)
	if err := w.file.Truncate(start); err != nil {
		return 0, err
	}
	if _, err := w.file.Seek(start, io.SeekStart); err != nil {
		return 0, err
	}
	frame, err := batch.NewFrame(w.file)
	if err != nil {
		return 0, err
	}
	records, err := w.db.OpenImage(w.image)
	if err != nil {
		return 0, err
	}
	defer records.Close()
	chain := chain{identity: w.bucket.identity, records: records}
	var buffer []byte
	add := func(b *batch.Batch) error {
		buffer = batch.AppendStub(buffer[:0], b)
		if _, err := frame.Write(buffer); err != nil {
			return err
		}
		return chain.add(ctx, b)
	}
	if last != 0 {
		if err := w.earlier(ctx, last, &chain, add); err != nil {
			return 0, err
		}
	}
	for l, err := range w.bucket.log.Range(ctx, last+1, w.of.Number) {
		if err != nil {
			return 0, err
		}
		if err := add(l.Batch); err != nil {
			return 0, err
		}
	}
	if chain.sum != w.of.Sum {
		return 0, damage.Errorf("the file's transactions up to %d are not those of the log of %s", w.of.After.Transaction, w.bucket.store)
	}
	if err := frame.Close(); err != nil {
		return 0, err
	}
	end, err := w.file.Seek(0, io.SeekCurrent)
	return end - start, err
}

// earlier adds the stubs of an earlier snapshot.
func (w *snapshotWriter) earlier(ctx context.Context, n int64, chain *chain, add func(*batch.Batch) error) error {
	s, err := w.bucket.getSnapshot(ctx, n)
	if err != nil {
		return err
	}
	defer s.Close()
	for stub, err := range batch.Stubs(s.stubs()) {
		if err == nil {
			err = add(stub)
		}
		if err != nil {
			return s.readError(err)
		}
	}
	if chain.sum != s.Sum || chain.number != n {
		return s.wrong("has other batches than the log")
	}
	return nil
}
