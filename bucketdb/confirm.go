package bucketdb

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/batch"
	"github.com/stardustdb/stardust/internal/digest"
	"github.com/stardustdb/stardust/internal/replica"
	"github.com/stardustdb/stardust/objectstore"
)

// The protocol deletes nothing that is named, but people empty buckets and restore them from
// older copies. This file has the checks that notice it (decision 0072).

// confirm implements replica.Confirm.
func (b *bucket) confirm(ctx context.Context, w replica.Whereabouts) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	there, err := b.holds(ctx, &w)
	if err == nil && !there || errors.Is(err, objectstore.ErrNotFound) || errors.Is(err, ErrDamaged) {
		return fmt.Errorf("%w: %q in %s is missing or changed; see stardust fsck", replica.ErrNotThere, packPath(w.Places.Pack), b.store)
	}
	return err
}

// holds reports whether the pack of a chunk is what the file knows.
func (b *bucket) holds(ctx context.Context, w *replica.Whereabouts) (bool, error) {
	n, inLog := batch.Name(w.Places.Pack).LogNumber()
	if !inLog {
		meta, err := objectstore.Head(ctx, b.store, packPath(w.Places.Pack))
		return meta.Size == w.Places.Size, err
	}
	// Unlike the name of a pack, the number of a batch can be used again.
	l, err := b.log.Get(ctx, n)
	if err != nil {
		return false, err
	}
	want, _ := w.Places.Find(w.Chunk.ID)
	for i, c := range l.Rows.Chunks {
		if pack := l.Packs[l.Places[i].Pack]; c.Digest == w.Chunk.Digest {
			return pack.Name.InLog() && pack.Size == w.Places.Size && l.Places[i].Offset == want.Offset, nil
		}
	}
	return false, nil
}

// mark identifies a batch.
type mark struct {
	number int64
	sum    digest.Digest
}

// witness watches that the log still has what a live database builds on. A create-only write
// does not notice that the batch before it is gone.
type witness struct {
	latest atomic.Pointer[mark]  // the last batch that the file has
	lost   atomic.Pointer[error] // why writes are refused, or nil

	// Only the poll uses these.
	watched *mark
	etag    string // that its object had when it was last compared
}

// look checks the batch that was the latest at the last look, and that none is missing since.
func (w *witness) look(ctx context.Context, b *bucket) (err error) {
	latest, after := w.latest.Load(), int64(0)
	if w.watched != nil {
		after, err = w.watched.number, w.compare(ctx, b)
	}
	if err == nil && latest != nil {
		err = b.log.CheckBetween(ctx, after, latest.number)
	}
	if errors.Is(err, objectstore.ErrNotFound) || errors.Is(err, ErrDamaged) {
		err = damage.Errorf("%s was emptied, or restored from an older copy: %s", b.store, err.Error())
		w.lost.Store(&err)
	}
	if err != nil {
		return err
	}
	if w.lost.Store(nil); latest != w.watched {
		w.watched, w.etag = latest, ""
	}
	return nil
}

func (w *witness) compare(ctx context.Context, b *bucket) error {
	meta, err := objectstore.Head(ctx, b.store, batchlog.Path(w.watched.number))
	if err != nil || w.etag != "" && meta.ETag == w.etag {
		return err
	}
	l, err := b.log.Get(ctx, w.watched.number)
	if err != nil {
		return err
	}
	if l.Sum != w.watched.sum {
		return damage.Errorf("%q is not the batch that this file has", batchlog.Path(l.Number))
	}
	w.etag = meta.ETag
	return nil
}
