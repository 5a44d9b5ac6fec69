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
	"github.com/stardustdb/stardust/objectstore"
)

// ErrTaken says that another batch has the number of the one to be written.
var ErrTaken = errors.New("somebody else pushed meanwhile")

// ErrTooLarge says that a batch has more than bucketformat.MaxSize bytes. It was not written.
var ErrTooLarge = errors.New("more than a batch can have")

// Writer appends to the log, for one goroutine.
type Writer struct {
	*Bucket
	// Last is the batch that the next one follows, or nil if that is the first.
	Last *batchlog.Batch
	// ID is in each of its batches.
	ID bucketformat.Nonce

	now    func() time.Time
	random io.Reader
}

// NewWriter returns a Writer that takes its times and names from a clock and a source of bytes.
func (b *Bucket) NewWriter(now func() time.Time, random io.Reader) *Writer {
	w := &Writer{Bucket: b, now: now, random: random}
	_, _ = io.ReadFull(random, w.ID[:]) // it never fails
	return w
}

// End returns the position after the last batch.
func (w *Writer) End() replica.Position {
	if w.Last == nil {
		return replica.Position{}
	}
	return w.Last.After
}

// Next returns the batch after the last, without any content.
func (w *Writer) Next() *bucketformat.Batch {
	next := &bucketformat.Batch{Identity: w.Identity, Number: 1}
	if w.Last != nil {
		next = w.Last.Next()
		next.Identity, next.Previous = w.Identity, w.Last.Sum
	}
	next.Writer, next.Time = w.ID, w.now().UTC().Truncate(time.Millisecond)
	_, _ = io.ReadFull(w.random, next.Nonce[:]) // it never fails
	return next
}

// Append writes a batch that Next began, which becomes Last. It returns ErrTaken, ErrTooLarge, or the
// errors of [batchlog.Log.Append].
func (w *Writer) Append(ctx context.Context, b *bucketformat.Batch) error {
	if !b.After.Reaches(b.Before) { // every reader would take it for damage
		return fmt.Errorf("batch %d would end before it begins, and was not written", b.Number)
	}
	// The log keeps the format that all releases read until a batch needs more.
	b.Expiring = b.Expiring || b.Removes() || b.Base.Number > 0 || len(b.Moves)+len(b.Retired) > 0
	data := b.Encode()
	if len(data) > bucketformat.MaxSize {
		return fmt.Errorf("batch %d has %d bytes, %w", b.Number, len(data), ErrTooLarge)
	}
	if w.Log.SeenTrim().Covers(b.Number) {
		return ErrTaken
	}
	sent := batchlog.NewBatch(b, data)
	ours, err := w.Log.Append(ctx, sent, w.Again)
	if err == nil || errors.Is(err, objectstore.ErrAlreadyExists) {
		err = cmp.Or(w.checkUntrimmed(ctx, b.Number), err)
	}
	if err != nil {
		return err
	}
	if !ours {
		return ErrTaken
	}
	w.Last = sent
	return nil
}

// checkUntrimmed returns batchlog.ErrUnknown unless the store's answer to the write of batch n counts.
// If the number is trimmed, the batch may have come first before that, or may be a stray.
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

// NewPackName returns a name after a horizon, whatever the time is: no batch may introduce another.
func (w *Writer) NewPackName(horizon int64) (bucketformat.Name, error) {
	name, err := ulid.New(max(ulid.Timestamp(w.now()), uint64(horizon)+1), w.random)
	if err != nil {
		err = fmt.Errorf("name a pack: %w", err)
	}
	return bucketformat.Name(name), err
}

// PutPack writes a pack. Its name is random, so any object with that name is ours, and the pack
// can be sent again.
func (b *Bucket) PutPack(ctx context.Context, name bucketformat.Name, data []byte) error {
	return b.Retry(ctx, func() error { return b.tryPack(ctx, PackPath(name), data) })
}

func (b *Bucket) tryPack(ctx context.Context, path objectstore.Path, data []byte) error {
	// A driver may repeat a request that has arrived, and a GC may then delete the pack before it is
	// looked at. It "already exists" and is not found, so it is sent again.
	for tries := 1; ; tries++ {
		err := Create(ctx, b.Store, path, objectstore.Bytes(data))
		if err == nil || ctx.Err() != nil {
			return err
		}
		meta, other := objectstore.Head(ctx, b.Store, path)
		switch {
		case other == nil && meta.Size == int64(len(data)):
			return nil // the answer was lost
		case other == nil:
			return b.WrongSize(path, meta.Size, int64(len(data)))
		case !errors.Is(other, objectstore.ErrNotFound):
			return cmp.Or(unlessExists(err), other)
		case !errors.Is(err, objectstore.ErrAlreadyExists) || tries == maxPackTries:
			return err
		}
	}
}

// maxPackTries ends the tries at a store that always says both.
const maxPackTries = 5

func unlessExists(err error) error {
	if errors.Is(err, objectstore.ErrAlreadyExists) {
		return nil
	}
	return err
}

// Follows refuses a batch that does not follow another, which is nil for the first.
//
// Rule 2: every reader of the log calls this for every batch.
func (b *Bucket) Follows(last, l *batchlog.Batch) error {
	if last == nil {
		last = &batchlog.Batch{Batch: new(bucketformat.Batch)}
	}
	wrong := func(format string, args ...any) error {
		return damage.Objectf("%q in %s %s", batchlog.Path(l.Number), b.Store, fmt.Sprintf(format, args...))
	}
	end, known := last.After, last.Number == 0 || last.Sum != digest.Digest{}
	if l.Abandons {
		end.Chunk = min(end.Chunk, l.Before.Chunk)
	}
	switch {
	case known && l.Previous != last.Sum, l.Before != end:
		return wrong("does not follow the batch before it: one of the two was replaced")
	case l.Horizon < last.Horizon:
		return wrong("moves the horizon backward")
	case last.Expiring && !l.Expiring, last.Base.Number > 0 && l.Base != last.Base && l.Base.Number <= last.Base.Number:
		return wrong("does not move the base forward")
	}
	for _, pack := range l.Packs {
		if !pack.Name.InLog() && TimeOf(pack.Name) <= last.Horizon {
			return wrong("names %q, which lies before the horizon and may be deleted", PackPath(pack.Name))
		}
	}
	return nil
}
