package stardust

import (
	"cmp"
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/clock"
)

// Transact calls fn with a new batch, and commits that if fn returns nil. It returns fn's error, or
// what [Batch.Commit] returns. It does not try again after a conflict, as [Tree.Atomically] does.
func (v Tree) Transact(fn func(*Batch) error) (BatchResult, error) {
	b := v.NewBatch(nil)
	defer func() { _ = b.Close() }() // always nil
	if err := fn(b); err != nil {
		return BatchResult{}, err
	}
	return b.Commit()
}

// RetryTimeout is for how long [Tree.Atomically] tries again, if the tree's context has no deadline.
const RetryTimeout = 30 * time.Second

// deadlineSkew is how much earlier than its context a write may notice their deadline.
const deadlineSkew = 100 * time.Millisecond

// Atomically is [Tree.Transact] that calls fn again, with a new batch, when another writer has changed what
// the batch depends on. So fn must have no other effects than its edits. The pauses between the calls are
// random, and grow up to a tenth of a second.
//
// fn must not use up a reader that its next call needs: see [Batch.PutPublished]. If a [Batch.Put] gets
// nothing from its reader where an earlier call got content for that path, it fails with
// StatusInvalidArgument. An [io.Seeker] that stands at its start may be empty.
//
// It returns the last conflict, of CodeStaleRevision, once the deadline of the tree's context has come. It
// also returns one at once that no other writer can have caused.
func (v Tree) Atomically(fn func(*Batch) error) (BatchResult, error) {
	patience := v.context()
	if _, limited := patience.Deadline(); !limited {
		var cancel context.CancelFunc
		patience, cancel = context.WithTimeout(patience, RetryTimeout)
		defer cancel()
	}
	var last error
	var filledBy sync.Map
	for tries := 0; ; tries++ {
		before, _ := v.pin() // the batch meets the same error
		result, err := v.Transact(func(b *Batch) error {
			b.try = &try{tries, &filledBy}
			return fn(b)
		})
		if errors.Is(err, context.DeadlineExceeded) && clock.Sleep(patience, deadlineSkew) != nil {
			return result, cmp.Or(last, err)
		}
		e, failed := errors.AsType[*Error](err)
		if !failed || e.Status != StatusConflict || e.Code != CodeStaleRevision {
			return result, err
		}
		last = err
		after, _ := v.pin()
		if after.at == before.at {
			return result, err
		}
		stopped := clock.Sleep(patience, clock.ConflictPause(tries))
		if errors.Is(stopped, context.Canceled) {
			return result, withOp(opBatch, stopped)
		}
		if stopped != nil {
			return result, err
		}
	}
}

// try is one call of the function of [Tree.Atomically].
type try struct {
	number   int
	filledBy *sync.Map // by path, the number of the first try whose reader had content
}

// checkPut notes how many bytes a reader gave for a path, and refuses one that an earlier try has used up.
// It goes by the path, since each try may wrap the same stream in a new reader.
func (t *try) checkPut(path string, from io.Reader, size int64) error {
	if size > 0 {
		t.filledBy.LoadOrStore(path, t.number)
		return nil
	}
	first, filled := t.filledBy.Load(path)
	if !filled || first == t.number || atStart(from) {
		return nil
	}
	return invalid("the reader is empty, but had content before a conflict made the transaction run again; " +
		"store it with Publish first, or use WriteFile for an empty file")
}

func atStart(r io.Reader) bool {
	seeker, ok := r.(io.Seeker)
	if !ok {
		return false
	}
	position, err := seeker.Seek(0, io.SeekCurrent)
	return err == nil && position == 0
}
