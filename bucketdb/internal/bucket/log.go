package bucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/store/retry"
	"github.com/stardustdb/stardust/objectstore"
)

// ErrNumberTaken means that another writer has already written a batch with the same number.
var ErrNumberTaken = errors.New("somebody else pushed meanwhile")

// ErrTooLarge means that a batch has more than bucketformat.MaxBatchSize bytes, and was not written.
var ErrTooLarge = errors.New("more than a batch can have")

// Writer appends batches to the bucket's log. It is not safe for concurrent use.
type Writer struct {
	*Bucket
	// Last is the batch after which the next one is appended, or nil if the log is empty.
	Last *batchlog.Batch
	// ID is the random writer id that each of this Writer's batches carries.
	ID bucketformat.Nonce

	now    func() time.Time
	random io.Reader
}

// NewWriter returns a Writer that takes timestamps from now, and ids, nonces and pack names from random.
func (b *Bucket) NewWriter(now func() time.Time, random io.Reader) *Writer {
	w := &Writer{Bucket: b, now: now, random: random}
	_, _ = io.ReadFull(random, w.ID[:]) // the random source never fails
	return w
}

// End returns the position after the last batch.
func (w *Writer) End() replica.Position {
	if w.Last == nil {
		return replica.Position{}
	}
	return w.Last.After
}

// Next returns a new, empty batch that follows w.Last, and repeats its claim. It writes nothing.
func (w *Writer) Next() *bucketformat.Batch {
	next := &bucketformat.Batch{Identity: w.Identity, Number: 1}
	var claim bucketformat.Claim
	if w.Last != nil {
		next, claim = w.Last.NextEmpty(), w.Last.Claim()
		next.Identity, next.Previous = w.Identity, w.Last.Sum
	}
	next.Writer, next.Time = w.ID, w.now().UTC().Truncate(time.Millisecond)
	_, _ = io.ReadFull(w.random, next.Nonce[:]) // the random source never fails
	next.SetClaim(claim)
	return next
}

// Append writes a batch that was made by Next, and sets w.Last to it. It returns ErrNumberTaken, ErrTooLarge, or
// the errors of [batchlog.Log.Append].
func (w *Writer) Append(ctx context.Context, b *bucketformat.Batch) error {
	if !b.After.IsAtLeast(b.Before) { // every reader would reject such a batch as damaged
		return fmt.Errorf("batch %d would end before it begins, and was not written", b.Number)
	}
	// A log is of format 3 from the first batch that needs it.
	b.IsFormat3 = b.IsFormat3 || b.RemovesRows() || b.Base.Number > 0 || len(b.Moves)+len(b.RetiredPacks) > 0
	data := b.Encode()
	if len(data) > bucketformat.MaxBatchSize {
		return fmt.Errorf("batch %d has %d bytes, %w", b.Number, len(data), ErrTooLarge)
	}
	if w.Log.CachedTrim().Covers(b.Number) {
		return ErrNumberTaken
	}
	sent := batchlog.NewBatch(b, data)
	ours, err := w.Log.Append(ctx, sent, w.ShouldRetry)
	if err == nil || errors.Is(err, objectstore.ErrAlreadyExists) {
		err = cmp.Or(w.checkUntrimmed(ctx, b.Number), err)
	}
	if err != nil {
		return err
	}
	if !ours {
		return ErrNumberTaken
	}
	w.Last = sent
	return nil
}

// checkUntrimmed returns batchlog.ErrUnknown if the trim covers batch n, or cannot be read. The store's answer to
// the PUT then proves nothing: the batch may have been written before its number was trimmed, or afterward, when
// the number was free again.
func (w *Writer) checkUntrimmed(ctx context.Context, n int64) error {
	trimmed := false
	err := w.Retry(ctx, func() (err error) {
		trimmed, err = w.Log.IsTrimmed(ctx, n, w.Last)
		return err
	})
	if trimmed {
		err = errors.New("gc has deleted the tombstone of that number")
	}
	if err != nil {
		return fmt.Errorf("%w (%q in %s): %w", batchlog.ErrUnknown, batchlog.Path(n), w.Store, err)
	}
	return nil
}

// NewPackName returns a random pack name whose timestamp is later than horizon, even if the clock is not. No batch
// may introduce a pack with an earlier timestamp.
func (w *Writer) NewPackName(horizon int64) (bucketformat.PackName, error) {
	name, err := ulid.New(max(ulid.Timestamp(w.now()), uint64(horizon)+1), w.random)
	if err != nil {
		err = fmt.Errorf("name a pack: %w", err)
	}
	return bucketformat.PackName(name), err
}

// NewCompressor returns a Compressor for the chunks that are written to the bucket, in its format. The caller closes it.
func (b *Bucket) NewCompressor() (*bucketformat.Compressor, error) {
	c, err := bucketformat.NewCompressor()
	if err == nil {
		c.UsesPlanes = b.Identity.HasPlanes()
	}
	return c, err
}

// PutPack writes a pack, and retries after transient errors. The name is random, so any existing object with that
// name is from an earlier attempt of ours, and retrying is safe.
func (b *Bucket) PutPack(ctx context.Context, name bucketformat.PackName, data []byte) error {
	lent := lend(data)
	defer lent.end()
	return b.PutPackBody(ctx, name, objectstore.ReaderAt(lent, int64(len(data))))
}

// PutPackBody is like PutPack, for bytes that can be read repeatedly.
func (b *Bucket) PutPackBody(ctx context.Context, name bucketformat.PackName, body objectstore.Body) error {
	return b.Retry(ctx, func() error { return b.createPack(ctx, PackPath(name), body) })
}

// createPack writes a pack with a create-only PUT. After a failure it checks whether the pack was stored all the
// same.
func (b *Bucket) createPack(ctx context.Context, path objectstore.Path, body objectstore.Body) error {
	// A driver may repeat a PUT that has succeeded, and a GC may delete the pack before our HEAD request. The pack
	// then "already exists" but is not found, so it is sent again.
	asksFirst := objectstore.WithExtension(objectstore.Extensions{}, retry.UnlessExists{}) // a HEAD is cheaper than the pack
	for tries := 1; ; tries++ {
		_, err := b.Store.Put(ctx, path, body, &objectstore.PutOptions{Mode: objectstore.Create, Extensions: asksFirst})
		if err == nil || ctx.Err() != nil {
			return err
		}
		meta, other := objectstore.Head(ctx, b.Store, path)
		switch {
		case other == nil && meta.Size == body.Size():
			return nil // the PUT succeeded, but its response was lost
		case other == nil:
			return b.WrongSizeError(path, meta.Size, body.Size())
		case !errors.Is(other, objectstore.ErrNotFound):
			return cmp.Or(ignoreAlreadyExists(err), other)
		case !errors.Is(err, objectstore.ErrAlreadyExists) || tries == maxPackTries:
			return err
		}
	}
}

// maxPackTries limits the attempts to write a pack to a store that keeps reporting it as both existing and not
// found.
const maxPackTries = 5

func ignoreAlreadyExists(err error) error {
	if errors.Is(err, objectstore.ErrAlreadyExists) {
		return nil
	}
	return err
}

// CheckFollows returns a damage error unless batch l is a valid successor of last. last is nil if l is the first
// batch.
//
// Rule 2: every reader of the log calls CheckFollows for every batch.
func (b *Bucket) CheckFollows(last, l *batchlog.Batch) error {
	if last == nil {
		last = &batchlog.Batch{Batch: new(bucketformat.Batch)}
	}
	wrong := func(format string, args ...any) error {
		return damage.ObjectErrorf("%q in %s %s", batchlog.Path(l.Number), b.Store, fmt.Sprintf(format, args...))
	}
	end, known := last.After, last.Number == 0 || last.Sum != digest.Digest{}
	if l.AbandonsChunks {
		end.Chunk = min(end.Chunk, l.Before.Chunk)
	}
	switch {
	case known && l.Previous != last.Sum, l.Before != end:
		return wrong("does not follow the batch before it: one of the two was replaced")
	case l.Horizon < last.Horizon:
		return wrong("moves the horizon backward")
	case last.IsFormat3 && !l.IsFormat3, last.Base.Number > 0 && l.Base != last.Base && l.Base.Number <= last.Base.Number:
		return wrong("does not move the base forward")
	}
	for _, pack := range l.Packs {
		if !pack.Name.IsEmbedded() && PackTimestamp(pack.Name) <= last.Horizon {
			return wrong("names %q, which lies before the horizon and may be deleted", PackPath(pack.Name))
		}
	}
	return nil
}
