package bucketdb

import (
	"context"
	"errors"
	"fmt"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/batch"
	"github.com/stardustdb/stardust/internal/digest"
	"github.com/stardustdb/stardust/objectstore"
)

// logState is the state that a log has after some batch.
type logState struct {
	*batch.State
	bucket *bucket
	last   *batchlog.Batch // nil before the first; of a base only the number and end are known
}

// stateAt returns the state that a base stands for.
func (b *bucket) stateAt(ctx context.Context, base batch.Base) (*logState, error) {
	if base.Number == 0 {
		return &logState{State: batch.NewState(), bucket: b}, nil
	}
	s, err := b.getState(ctx, base.Number, base.Snapshot)
	if err != nil {
		return nil, err
	}
	return &logState{s, b, &batchlog.Batch{Batch: &batch.Batch{Number: base.Number, After: s.Position}}}, nil
}

// getState reads a snapshot that the log names.
func (b *bucket) getState(ctx context.Context, n int64, sum digest.Digest) (*batch.State, error) {
	path := statePath(n, sum)
	object, _, err := objectstore.ReadAll(ctx, b.store, path)
	if errors.Is(err, objectstore.ErrNotFound) {
		return nil, b.missing(path)
	}
	if err != nil {
		return nil, err
	}
	s, err := batch.DecodeState(object, b.identity, n, sum)
	if err != nil {
		return nil, batchlog.DecodeError(b.store, path, err)
	}
	return s, nil
}

func (b *bucket) missing(path objectstore.Path) error {
	return damage.Errorf("%q in %s is missing, although the log refers to it: somebody deleted it", path, b.store)
}

// putState writes the snapshot that a batch is about to name. Whatever has its name is the same.
func (b *bucket) putState(ctx context.Context, n int64, sum digest.Digest, object []byte) error {
	_, err := b.store.Put(ctx, statePath(n, sum), objectstore.Bytes(object), &objectstore.PutOptions{Mode: objectstore.Create})
	if !errors.Is(err, objectstore.ErrAlreadyExists) {
		return err
	}
	_, err = b.getState(ctx, n, sum) // unless it was forged
	return err
}

// number returns that of the last batch.
func (s *logState) number() int64 {
	if s.last == nil {
		return 0
	}
	return s.last.Number
}

// each calls fn with the batches after the state's and up to head, once they are known to follow.
func (s *logState) each(ctx context.Context, head *batchlog.Batch, fn func(*batchlog.Batch) error) error {
	for l, err := range s.bucket.log.Range(ctx, s.number()+1, head.Number-1) {
		if err == nil {
			err = s.visit(l, fn)
		}
		if err != nil {
			return err
		}
	}
	if s.number() >= head.Number {
		return nil
	}
	return s.visit(head, fn)
}

func (s *logState) visit(l *batchlog.Batch, fn func(*batchlog.Batch) error) error {
	err := s.bucket.follows(s.last, l)
	if err == nil {
		err = fn(l)
	}
	s.last = l
	return err
}

// apply applies the next batch.
func (s *logState) apply(ctx context.Context, l *batchlog.Batch) error {
	err := s.Apply(l.Batch)
	if err == nil && l.Snapshot != (digest.Digest{}) {
		var with *batch.State
		if with, err = s.bucket.getState(ctx, l.Number, l.Snapshot); err != nil {
			return err
		}
		err = s.Replace(with)
	}
	return s.about(l, err)
}

// about returns an error of package batch, or nil, as damage to a batch.
func (s *logState) about(l *batchlog.Batch, err error) error {
	if err == nil {
		return nil
	}
	return batchlog.DecodeError(s.bucket.store, batchlog.Path(l.Number), err)
}

// load returns the state after the head.
func (b *bucket) load(ctx context.Context, head *batchlog.Batch) (*logState, error) {
	s, err := b.stateAt(ctx, head.Base)
	if err == nil {
		err = s.each(ctx, head, func(l *batchlog.Batch) error { return s.apply(ctx, l) })
	}
	if err != nil {
		return nil, err
	}
	return s, s.about(head, s.Check())
}

// loadUpTo returns the rows of the first batch from a base on that has a revision, before what was
// forgotten later, in the places that they have after the head.
func (b *bucket) loadUpTo(ctx context.Context, base batch.Base, head *batchlog.Batch, revision int64) (*logState, error) {
	s, err := b.stateAt(ctx, base)
	if err != nil {
		return nil, err
	}
	err = s.each(ctx, head, func(l *batchlog.Batch) error {
		if s.Position.Transaction >= revision {
			s.Abandon(l.Batch) // their numbers are used again
			// What was forgotten since is not moved, and stays in a retired pack until that is deleted.
			return s.about(l, s.ApplyMoves(&batch.Batch{Packs: l.Packs, Moves: l.Moves}))
		}
		return s.apply(ctx, l)
	})
	return s, err
}

// trustedBase returns the newest base whose own batch is a tombstone. Any writer can commit a
// base, but only GC may overwrite, and it first compares the snapshot with the log.
func (b *bucket) trustedBase(ctx context.Context, head *batchlog.Batch) (batch.Base, error) {
	for l := head; l.Base.Number > 0; {
		base := l.Base
		own, err := b.log.MustGet(ctx, base.Number)
		if err != nil || own.Expired != nil {
			return base, err
		}
		// The batch before the one that brought the base has the base before it.
		n, _, err := b.search(ctx, l.Number, func(l *batchlog.Batch) (bool, error) { return l.Base.Number >= base.Number, nil })
		if err == nil {
			l, err = b.log.MustGet(ctx, n-1)
		}
		if err == nil && l.Expired != nil {
			err = &batchlog.ExpiredError{Number: l.Number}
		}
		if err != nil {
			return base, err
		}
	}
	return batch.Base{}, nil
}

// besideGC calls fn again after an error that a GC causes when it deletes or overwrites what fn
// was about to read. The same error twice is damage.
func (b *bucket) besideGC(ctx context.Context, fn func() error) error {
	for seen := make(map[string]bool); ; {
		err := fn()
		expired := batchlog.IsExpired(err)
		if !expired && !errors.Is(err, ErrDamaged) {
			return err
		}
		if expired {
			err = damage.Errorf("%s in %s, but no base stands for it", err.Error(), b.store)
		}
		if seen[err.Error()] || !expired && !b.expires(ctx) {
			return err
		}
		seen[err.Error()] = true
	}
}

// expires reports whether the log may be of format 3 by now.
func (b *bucket) expires(ctx context.Context) bool {
	head, err := b.head(ctx)
	return err == nil && head != nil && head.Expiring || err != nil && !errors.Is(err, ErrDamaged)
}

// follows refuses a batch that does not follow another, which is nil for the first.
func (b *bucket) follows(last, l *batchlog.Batch) error {
	if last == nil {
		last = &batchlog.Batch{Batch: new(batch.Batch)}
	}
	wrong := func(format string, args ...any) error {
		return damage.Errorf("%q in %s %s", batchlog.Path(l.Number), b.store, fmt.Sprintf(format, args...))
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
		if !pack.Name.InLog() && timeOf(pack.Name) <= last.Horizon {
			return wrong("names %q, which lies before the horizon and may be deleted", packPath(pack.Name))
		}
	}
	return nil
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
