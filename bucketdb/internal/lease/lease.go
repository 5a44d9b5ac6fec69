// Package lease decides which writer appends the next batch to a log.
//
// # The problem
//
// A writer must read batch N before it can write N+1. Whoever wrote N has a head start, and so wins every
// race. And a transaction needs a log that stands still between its reads and its commit. Writers can
// talk only through the bucket, and any of them may die.
//
// # Invariants
//
//   - Nothing here is needed for safety. The create-only PUT decides, whoever is next.
//   - A lease is the head of the log, so there is at most one. Any later batch ends or renews it.
//   - No wait is longer than a time that the log states, counted on the waiter's clock.
//
// # Steps
//
//  1. [Writer.Await] reads the log until no other writer is ahead; order.go says who is.
//  2. [Writer.Append] tries the PUT. After a lost race, the caller begins again.
//  3. A writer that keeps losing or waiting leaves a request. Another then appends a lease for it; see request.go.
//  4. [Writer.Acquire] appends a lease for the writer itself, and [Writer.Renew] keeps it.
package lease

import (
	"context"
	"errors"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/base/clock"
)

const (
	// Term is how long others wait for a lease that is not renewed.
	Term = 5 * time.Second
	// A writer is starved after starvedLosses lost races in a row, or a wait of starvedWait.
	starvedLosses, starvedWait = 2, 500 * time.Millisecond
	// maxBroken is how many of its leases others may ignore before a write fails.
	maxBroken = 5
)

// ErrIgnored fails a write whose leases others do not wait for.
var ErrIgnored = errors.New("other writers came first every time, although they were asked to wait; " +
	"try again while they are idle, and upgrade those of an earlier release")

// ErrHeld ends a wait that has reached [Writer.MaxWait].
var ErrHeld = errors.New("another machine's transaction has kept this write waiting for too long")

// Log is the log as one writer knows it. It passes each batch that it reads or appends to [Writer.Observe].
type Log interface {
	// Read asks once for the next few batches.
	Read(ctx context.Context, window int) error
	// CatchUp reads up to a head that was current during the call.
	CatchUp(ctx context.Context) error
	// Append is [bucket.Writer.Append] for a batch without rows.
	Append(ctx context.Context, to *bucket.Writer, b *bucketformat.Batch) error
}

// Writer is one process among those that write to a log. Its methods may be called concurrently.
type Writer struct {
	// MaxWait is how long a call without a deadline waits for one lease of another writer. Zero means no limit.
	// Set it before the first call.
	MaxWait time.Duration

	log    Log
	bucket *bucket.Writer // has its id; each append gets a copy
	// awaiting admits one Await or Acquire at a time, and appending one append.
	awaiting, appending *semaphore.Weighted

	mu       sync.Mutex
	order    order
	requests requests
	contest  contest
	trip     time.Duration // of a PUT, on average
	// A write that begins before busyUntil makes the writer busy.
	busy      bool
	busyUntil time.Time
}

// contest is how the present write has fared against other writers. It is zero between two writes.
type contest struct {
	began     time.Time
	attempt   time.Time     // when its last attempt began
	took      time.Duration // its last attempt that was lost
	losses    int
	lostAfter *batchlog.Batch // the head at the last loss
	broken    int             // losses in spite of a lease
	restarts  batchlog.Restarts
}

// NewWriter returns a Writer that goes on from to.Last, under the id of to.
func NewWriter(log Log, to *bucket.Writer) *Writer {
	w := &Writer{log: log, bucket: to, awaiting: semaphore.NewWeighted(1), appending: semaphore.NewWeighted(1)}
	w.Observe(to.Last)
	return w
}

// Observe makes a batch the head. It is nil for an empty log.
func (w *Writer) Observe(head *batchlog.Batch) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.requests.observe(w.order.head, head, w.bucket.ID)
	w.order.observe(head)
}

// Await returns once this writer should try its next batch. It may then own the lease.
func (w *Writer) Await(ctx context.Context) error {
	w.mu.Lock()
	took := w.contest.took
	tooSlowToWin := w.contest.losses >= starvedLosses && took > w.slot()
	w.mu.Unlock()
	if tooSlowToWin {
		return w.Acquire(ctx, max(Term, 2*took))
	}
	return w.exclusively(ctx, func() error { return w.awaitSlot(ctx) })
}

// Acquire returns once the head is a new lease of this writer, for a term.
func (w *Writer) Acquire(ctx context.Context, term time.Duration) error {
	return w.exclusively(ctx, func() error {
		for {
			if err := w.awaitSlot(ctx); err != nil {
				return err
			}
			err := w.appendEmpty(ctx, func(b *bucketformat.Batch) bool {
				b.SetLease(term)
				return true
			})
			err = w.countLoss(err, false)
			if !errors.Is(err, bucket.ErrTaken) {
				return err
			}
		}
	})
}

// exclusively runs a wait after those of other goroutines, and keeps the times of its contest.
func (w *Writer) exclusively(ctx context.Context, wait func() error) error {
	if err := w.awaiting.Acquire(ctx, 1); err != nil {
		return err
	}
	defer w.awaiting.Release(1)
	w.mu.Lock()
	if w.contest.began.IsZero() {
		w.contest.began = now()
		w.busy = now().Before(w.busyUntil)
	}
	w.mu.Unlock()
	err := wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.contest.attempt = now()
	if err != nil {
		w.contest = contest{}
	}
	return err
}

// awaitSlot reads the log until nobody is ahead of this writer. It may grant one request on the way, and one more
// after each long lease. Its own turn still comes, because it grants only requests that are older than its own.
// A grant that loses its race is tried again after the next wait, so that two writers cannot keep out a third.
func (w *Writer) awaitSlot(ctx context.Context) (err error) {
	began, mayGrant, owesGrant := now(), true, true
	current := w.expectsNoBatch()
	_, hasDeadline := ctx.Deadline()
	for err == nil {
		w.requestIfStarved(ctx)
		ahead, pause := w.ahead(now().Sub(began))
		switch {
		case !hasDeadline && w.isKeptWaiting(began):
			return ErrHeld
		case ahead > 0:
			if w.waitsInLine() {
				owesGrant = true
			}
			err = clock.Sleep(ctx, pause)
			if err == nil {
				err = w.log.Read(ctx, ahead)
			}
			current, mayGrant = true, owesGrant
		case !current:
			err = w.log.CatchUp(ctx)
			current = true
		case mayGrant:
			owesGrant = errors.Is(w.grantRequest(ctx), bucket.ErrTaken)
			current, mayGrant = !owesGrant, false
		default:
			return nil
		}
	}
	return err
}

// Append calls write with a writer at the head, and returns its error. bucket.ErrTaken means that the caller
// should call Await again. write passes each of its batches to Mark. It may also append none.
func (w *Writer) Append(ctx context.Context, write func(*bucket.Writer) error) error {
	owned := w.Owns()
	err := w.countLoss(w.append(ctx, write), owned)
	if !errors.Is(err, bucket.ErrTaken) {
		w.Finish()
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.contest.took = now().Sub(w.contest.attempt)
	return err
}

// Finish ends a write. The writer counts as busy if the next one begins within twice the time that this one took.
func (w *Writer) Finish() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.contest.began.IsZero() {
		w.busyUntil = now().Add(min(2*now().Sub(w.contest.began), time.Second) + minPause)
	}
	w.contest = contest{}
}

// countLoss returns the error of an append, or another once the write has lost too often.
func (w *Writer) countLoss(err error, owned bool) error {
	if !errors.Is(err, bucket.ErrTaken) {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	c := &w.contest
	c.losses++
	c.lostAfter = w.order.head
	if owned {
		c.broken++
	}
	if c.broken == maxBroken {
		return ErrIgnored
	}
	if !c.restarts.Allow(batchlog.NumberOf(w.order.head)) {
		return c.restarts.GaveUp(err)
	}
	return err
}

// NameNextWriter says in a batch who should write after it. With keep, a lease of this writer goes on.
func (w *Writer) NameNextWriter(b *bucketformat.Batch, keep bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case keep && w.order.isOwner(w.bucket.ID):
		b.SetLease(max(Term, w.order.head.Lease()))
	case !w.busy:
		b.SetIdle()
	}
}

// Owns reports whether the head is a lease of this writer.
func (w *Writer) Owns() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.order.isOwner(w.bucket.ID)
}

// Renew keeps this writer's lease while wanted returns true. When stop is closed, it ends the lease, unless a
// batch has done that, and returns. After a failure the lease runs out by itself. Only one call may be under way.
func (w *Writer) Renew(stop <-chan struct{}, wanted func() bool) {
	began := now()
	for {
		select {
		case <-time.After(Term / 4):
			if wanted() {
				w.renewOrEnd(true)
			}
		case <-stop:
			w.renewOrEnd(false)
			w.mu.Lock()
			defer w.mu.Unlock()
			w.requests.noteLease(now().Sub(began))
			return
		}
	}
}

// renewOrEnd renews or ends this writer's lease, if that is the head. It gives up in time for another renewal.
func (w *Writer) renewOrEnd(keep bool) {
	if !w.Owns() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), max(Term/4, tripsInSlot*w.Trip()))
	defer cancel()
	_ = w.appendEmpty(ctx, func(b *bucketformat.Batch) bool {
		w.NameNextWriter(b, keep)
		return w.Owns() // a commit may have come first
	})
}

// appendEmpty appends a batch without rows, if mark returns true.
func (w *Writer) appendEmpty(ctx context.Context, mark func(*bucketformat.Batch) bool) error {
	return w.append(ctx, func(to *bucket.Writer) error {
		b := to.Next()
		if !mark(b) {
			return nil
		}
		return w.log.Append(ctx, to, b)
	})
}

// append calls write with a writer at the head. It returns bucket.ErrTaken if that is another's lease.
func (w *Writer) append(ctx context.Context, write func(*bucket.Writer) error) error {
	if err := w.appending.Acquire(ctx, 1); err != nil {
		return err
	}
	defer w.appending.Release(1)
	w.mu.Lock()
	to, head := *w.bucket, w.order.head
	leased := w.order.isLeasedToOther(to.ID)
	w.mu.Unlock()
	if leased {
		return bucket.ErrTaken
	}
	to.Last = head
	began := now()
	err := write(&to)
	if to.Last != head {
		w.noteTrip(now().Sub(began))
	}
	return err
}

func now() time.Time { return time.Now() } //nolint:forbidigo // waits take real time, whatever the batches' clock says
