package bucket

import (
	"context"
	"io"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// State is the state that a log has after some batch.
type State struct {
	*bucketformat.State
	Last   *batchlog.Batch // nil before the first
	bucket *Bucket
}

// Empty returns the state before the first batch.
func (b *Bucket) Empty() *State { return &State{State: bucketformat.NewState(), bucket: b} }

// StateAt returns the state that a base stands for.
func (b *Bucket) StateAt(ctx context.Context, base bucketformat.Base) (*State, error) {
	if base.Number == 0 {
		return b.Empty(), nil
	}
	return b.ReadSnapshot(ctx, SnapshotOf(base))
}

// Number returns that of the last batch, or zero.
func (s *State) Number() int64 {
	if s.Last == nil {
		return 0
	}
	return s.Last.Number
}

// Each calls fn with the batches after the state's and up to head, once they are known to follow.
// Each becomes Last afterward.
func (s *State) Each(ctx context.Context, head *batchlog.Batch, fn func(*batchlog.Batch) error) error {
	visit := func(l *batchlog.Batch) error {
		err := s.bucket.Follows(s.Last, l)
		if err == nil {
			err = fn(l)
		}
		s.Last = l
		return err
	}
	for l, err := range s.bucket.Log.Range(ctx, s.Number()+1, head.Number-1) {
		if err == nil {
			err = visit(l)
		}
		if err != nil {
			return err
		}
	}
	if s.Number() >= head.Number {
		return nil
	}
	return visit(head)
}

// Take applies the next batch, and its snapshot if it has one.
func (s *State) Take(ctx context.Context, l *batchlog.Batch) error {
	s.Last = l
	if err := s.Apply(l.Batch); err != nil || l.Snapshot == (digest.Digest{}) {
		return s.blame(l, err)
	}
	return s.bucket.withSnapshot(ctx, Snapshot{Number: l.Number, Sum: l.Snapshot}, func(object *io.SectionReader) error {
		return s.Replace(object, s.bucket.Identity, l.Number, l.Snapshot)
	})
}

// Verify returns damage if a row refers to what is not there. There must be a last batch.
func (s *State) Verify(ctx context.Context) error { return s.blame(s.Last, s.Check(ctx)) }

func (s *State) blame(l *batchlog.Batch, err error) error {
	return s.bucket.decodeError(batchlog.Path(l.Number), err)
}

// Load returns the state after the head.
func (b *Bucket) Load(ctx context.Context, head *batchlog.Batch) (*State, error) {
	s, err := b.StateAt(ctx, head.Base)
	if err == nil {
		err = s.Each(ctx, head, func(l *batchlog.Batch) error { return s.Take(ctx, l) })
	}
	if err == nil {
		err = s.Verify(ctx)
	}
	if err != nil {
		return nil, err
	}
	return s, nil
}

// LoadUpTo returns the rows of the first batch from a base on that has reached a revision and a
// payload's row, before what was forgotten later, in the places that they have after the head.
func (b *Bucket) LoadUpTo(ctx context.Context, base bucketformat.Base, head *batchlog.Batch, revision, payload int64) (*State, error) {
	s, err := b.StateAt(ctx, base)
	if err != nil {
		return nil, err
	}
	err = s.Each(ctx, head, func(l *batchlog.Batch) error {
		if s.Position.Transaction < revision || s.Position.Payload < payload {
			return s.Take(ctx, l)
		}
		s.Abandon(l.Batch) // their numbers are used again
		// What was forgotten since is not moved, and stays in a retired pack until that is deleted.
		return s.blame(l, s.ApplyMoves(&bucketformat.Batch{Packs: l.Packs, Moves: l.Moves}))
	})
	return s, err
}

// LoadLocations returns a state with nothing but chunks, in the places that they have after the head.
// It may lack the chunks up to a row, which saves reading their batches.
func (b *Bucket) LoadLocations(ctx context.Context, head *batchlog.Batch, after int64) (s *State, err error) {
	skipped := int64(0) // batches
	if after > 0 {
		first, err := batchlog.Search(ctx, b.Log.MustGet, head, func(l *batchlog.Batch) (bool, error) { return l.After.Chunk > after, nil })
		if err != nil {
			return nil, err
		}
		skipped = first.Number - 1
		s = b.Empty()
		s.Last = &batchlog.Batch{Batch: &bucketformat.Batch{Number: skipped, After: first.Before}}
	}
	if skipped == 0 || skipped < head.Base.Number {
		if s, err = b.StateAt(ctx, head.Base); err != nil {
			return nil, err
		}
		s.DropRows()
	}
	return s, s.Each(ctx, head, func(l *batchlog.Batch) error { return s.blame(l, s.ApplyLocations(l.Batch)) })
}

// TrustedBase returns the newest base whose own batch is a tombstone. Any writer can commit a
// base, but only GC may overwrite, and it first compares the snapshot with the log.
func (b *Bucket) TrustedBase(ctx context.Context, head *batchlog.Batch) (bucketformat.Base, error) {
	for l := head; l.Base.Number > 0; {
		base := l.Base
		own, err := b.Log.MustGet(ctx, base.Number)
		if err == nil && own.Trimmed { // the head is out of date, or a writer has forged the trim
			err = &batchlog.ExpiredError{Number: own.Number}
		}
		if err != nil || own.Expired != nil {
			return base, err
		}
		// The batch before the one that brought the base has the base before it.
		l, err = batchlog.Search(ctx, b.Log.MustGet, l, func(l *batchlog.Batch) (bool, error) { return l.Base.Number >= base.Number, nil })
		if err == nil {
			l, err = b.Log.MustGet(ctx, l.Number-1)
		}
		if err == nil && l.Expired != nil {
			err = &batchlog.ExpiredError{Number: l.Number}
		}
		if err != nil {
			return base, err
		}
	}
	return bucketformat.Base{}, nil
}

// View is the log up to one head, for one goroutine. It reads the state at most once.
type View struct {
	bucket *Bucket
	head   *batchlog.Batch
	state  *State
}

// View returns the log up to a head, which is nil if it is empty.
func (b *Bucket) View(head *batchlog.Batch) *View { return &View{bucket: b, head: head} }

// Head returns the last batch, or nil.
func (v *View) Head() *batchlog.Batch { return v.head }

// Get returns a batch or its tombstone.
func (v *View) Get(ctx context.Context, n int64) (*batchlog.Batch, error) {
	return v.bucket.Log.MustGet(ctx, n)
}

// State returns the state after the head, which must not be nil.
func (v *View) State(ctx context.Context) (_ *State, err error) {
	if v.state == nil {
		v.state, err = v.bucket.Load(ctx, v.head)
	}
	return v.state, err
}

// Rows is State for a caller that only reads rows.
func (v *View) Rows(ctx context.Context) (replica.Reader, error) { return v.State(ctx) }
