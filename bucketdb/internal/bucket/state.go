package bucket

import (
	"context"
	"io"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// State holds the database's rows as of some batch of the log, and can be advanced by later batches.
type State struct {
	*bucketformat.State
	Last   *batchlog.Batch // the last batch applied; nil before the first batch
	bucket *Bucket
}

// EmptyState returns the state before the first batch.
func (b *Bucket) EmptyState() *State { return &State{State: bucketformat.NewState(), bucket: b} }

// StateAt returns the state in a base's snapshot, or the empty state for the zero base.
func (b *Bucket) StateAt(ctx context.Context, base bucketformat.Base) (*State, error) {
	if base.Number == 0 {
		return b.EmptyState(), nil
	}
	return b.ReadSnapshot(ctx, SnapshotOf(base))
}

// Number returns the number of the last batch applied, or zero.
func (s *State) Number() int64 {
	if s.Last == nil {
		return 0
	}
	return s.Last.Number
}

// EachLaterBatch calls fn with each batch after s.Last, up to head. It first checks that the batch follows its
// predecessor, and afterward sets s.Last to it.
func (s *State) EachLaterBatch(ctx context.Context, head *batchlog.Batch, fn func(*batchlog.Batch) error) error {
	handle := func(l *batchlog.Batch) error {
		err := s.bucket.CheckFollows(s.Last, l)
		if err == nil {
			err = fn(l)
		}
		s.Last = l
		return err
	}
	for l, err := range s.bucket.Log.Range(ctx, s.Number()+1, head.Number-1) {
		if err == nil {
			err = handle(l)
		}
		if err != nil {
			return err
		}
	}
	if s.Number() >= head.Number {
		return nil
	}
	return handle(head)
}

// ApplyBatch applies the next batch to the state, including the batch's snapshot if it has one.
func (s *State) ApplyBatch(ctx context.Context, l *batchlog.Batch) error {
	s.Last = l
	if err := s.Apply(l.Batch); err != nil || l.Snapshot == (digest.Digest{}) {
		return s.asBatchError(l, err)
	}
	return s.bucket.withSnapshot(ctx, Snapshot{Number: l.Number, Sum: l.Snapshot}, func(object *io.SectionReader) error {
		return s.ReplaceFromSnapshot(object, s.bucket.Identity, l.Number, l.Snapshot)
	})
}

// Verify returns a damage error if a row refers to a missing pack, chunk or payload. s.Last must not be nil.
func (s *State) Verify(ctx context.Context) error { return s.asBatchError(s.Last, s.Check(ctx)) }

// asBatchError turns a decoding or consistency error into an error about the object of batch l.
func (s *State) asBatchError(l *batchlog.Batch, err error) error {
	return s.bucket.decodeError(batchlog.Path(l.Number), err)
}

// Load reads and verifies the state after batch head, starting from its base.
func (b *Bucket) Load(ctx context.Context, head *batchlog.Batch) (*State, error) {
	s, err := b.StateAt(ctx, head.Base)
	if err == nil {
		err = s.EachLaterBatch(ctx, head, func(l *batchlog.Batch) error { return s.ApplyBatch(ctx, l) })
	}
	if err == nil {
		err = s.Verify(ctx)
	}
	if err != nil {
		return nil, err
	}
	return s, nil
}

// LoadUpTo returns an earlier state, before later forgets. Starting from base, it applies batches until the state
// has reached both revision and the payload row id. From the remaining batches up to head it applies only chunk
// moves, so that the locations are current.
func (b *Bucket) LoadUpTo(ctx context.Context, base bucketformat.Base, head *batchlog.Batch, revision, payload int64) (*State, error) {
	s, err := b.StateAt(ctx, base)
	if err != nil {
		return nil, err
	}
	err = s.EachLaterBatch(ctx, head, func(l *batchlog.Batch) error {
		if s.Position.Transaction < revision || s.Position.Payload < payload {
			return s.ApplyBatch(ctx, l)
		}
		s.DropAbandonedChunks(l.Batch) // later batches reuse the row ids of abandoned chunks
		// Chunks that were forgotten since are not moved. They remain in their retired pack until a GC deletes it,
		// so keep retired packs.
		return s.asBatchError(l, s.ApplyMoves(&bucketformat.Batch{Packs: l.Packs, Moves: l.Moves}))
	})
	return s, err
}

// LoadLocations returns a state that has only chunks, with their locations as of batch head. Chunks with row ids up
// to after may be omitted, which saves reading their batches.
func (b *Bucket) LoadLocations(ctx context.Context, head *batchlog.Batch, after int64) (s *State, err error) {
	skipped := int64(0) // number of leading batches that need not be read
	if after > 0 {
		first, err := batchlog.Search(ctx, b.Log.GetRequired, head, func(l *batchlog.Batch) (bool, error) { return l.After.Chunk > after, nil })
		if err != nil {
			return nil, err
		}
		skipped = first.Number - 1
		s = b.EmptyState()
		s.Last = &batchlog.Batch{Batch: &bucketformat.Batch{Number: skipped, After: first.Before}}
	}
	if skipped == 0 || skipped < head.Base.Number {
		if s, err = b.StateAt(ctx, head.Base); err != nil {
			return nil, err
		}
		s.DropRows()
	}
	return s, s.EachLaterBatch(ctx, head, func(l *batchlog.Batch) error { return s.asBatchError(l, s.ApplyLocations(l.Batch)) })
}

// TrustedBase returns the newest base whose own batch is a tombstone. Any writer can commit a base, but only a GC
// may overwrite a batch, and it first verifies the base's snapshot against the log.
func (b *Bucket) TrustedBase(ctx context.Context, head *batchlog.Batch) (bucketformat.Base, error) {
	for l := head; l.Base.Number > 0; {
		base := l.Base
		own, err := b.Log.GetRequired(ctx, base.Number)
		if err == nil && own.IsTrimmed { // head is out of date, or a writer has forged the trim
			err = &batchlog.ExpiredError{Number: own.Number}
		}
		if err != nil || own.Expired != nil {
			return base, err
		}
		// Find the batch that introduced this base. Its predecessor has the previous base.
		l, err = batchlog.Search(ctx, b.Log.GetRequired, l, func(l *batchlog.Batch) (bool, error) { return l.Base.Number >= base.Number, nil })
		if err == nil {
			l, err = b.Log.GetRequired(ctx, l.Number-1)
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

// View is the log up to a fixed head. It loads the state at most once, and is not safe for concurrent use.
type View struct {
	bucket *Bucket
	head   *batchlog.Batch
	state  *State
}

// View returns a view of the log up to head. head is nil for an empty log.
func (b *Bucket) View(head *batchlog.Batch) *View { return &View{bucket: b, head: head} }

// Head returns the last batch, or nil.
func (v *View) Head() *batchlog.Batch { return v.head }

// Get returns a batch or its tombstone.
func (v *View) Get(ctx context.Context, n int64) (*batchlog.Batch, error) {
	return v.bucket.Log.GetRequired(ctx, n)
}

// State loads and returns the state after the view's head. The head must not be nil.
func (v *View) State(ctx context.Context) (_ *State, err error) {
	if v.state == nil {
		v.state, err = v.bucket.Load(ctx, v.head)
	}
	return v.state, err
}

// Rows returns the state after the head as a replica.Reader.
func (v *View) Rows(ctx context.Context) (replica.Reader, error) { return v.State(ctx) }

// Gaps returns the revisions that the state after the head has forgotten.
func (v *View) Gaps(ctx context.Context) (catalog.Gaps, error) {
	s, err := v.State(ctx)
	if err != nil {
		return nil, err
	}
	return s.Gaps, nil
}
