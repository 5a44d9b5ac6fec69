// Package lease decides which writer appends the next batch to a log.
//
// # The problem
//
// A writer must read batch N before it can write N+1. Whoever wrote N has a head start, and so would win every
// race. And a transaction needs the log to remain unchanged between its reads and its commit. Writers can
// communicate only through the bucket, and any of them may die.
//
// # Invariants
//
//   - Nothing in this package is needed for safety. The create-only PUT decides who wins, whoever was meant to be
//     next.
//   - A lease is a batch that is the head of the log, so there is at most one. Any later batch ends or renews it.
//   - No wait is longer than a time that the log states, counted on the waiter's clock.
//
// # Steps
//
//  1. [Writer.Await] reads the log until no other writer has priority; order.go defines the priority.
//  2. [Writer.Append] tries the PUT. After a lost race, the caller returns to step 1.
//  3. A writer that keeps losing or waiting stores a lease request. Another writer then appends a lease on its
//     behalf (request.go).
//  4. [Writer.Acquire] appends a lease for the writer itself, and [Writer.Renew] keeps that lease alive.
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
	// Term is how long other writers wait for a lease that is not renewed.
	Term = 5 * time.Second
	// A writer is starved after starvedLosses lost races in a row, or a wait of starvedWait.
	starvedLosses, starvedWait = 2, 500 * time.Millisecond
	// maxIgnoredLeases is how many races a write may lose while it holds the lease before it fails with ErrIgnored.
	maxIgnoredLeases = 5
)

// ErrIgnored means that a write failed because other writers repeatedly ignored its lease.
var ErrIgnored = errors.New("other writers came first every time, although they were asked to wait; " +
	"try again while they are idle, and upgrade those of an earlier release")

// ErrWaitedTooLong means that a write has waited [Writer.MaxWait] for another writer's lease.
var ErrWaitedTooLong = errors.New("another machine's transaction has kept this write waiting for too long")

// Log is one writer's access to the bucket's log. It must pass each batch that it reads or appends to
// [Writer.Observe].
type Log interface {
	// Read makes one attempt to read the next window batches.
	Read(ctx context.Context, window int) error
	// CatchUp reads the log up to a batch that was the last at some moment during the call.
	CatchUp(ctx context.Context) error
	// Append appends a batch without rows through to, like [bucket.Writer.Append].
	Append(ctx context.Context, to *bucket.Writer, b *bucketformat.Batch) error
}

// Writer schedules one process's appends to a log that other processes write to as well. Its methods may be called
// concurrently.
type Writer struct {
	// MaxWait is how long a call without a deadline waits for one lease of another writer. Zero means no limit.
	// Set it before the first call.
	MaxWait time.Duration

	log    Log
	bucket *bucket.Writer // holds the writer's id; each append works on a copy
	// awaitLock serializes calls of Await and Acquire. appendLock serializes appends.
	awaitLock, appendLock *semaphore.Weighted

	mu         sync.Mutex
	order      writerOrder
	requests   requestState
	contention contention
	roundTrip  time.Duration // moving average of the duration of an append
	// isBusy is true if this writer expects to write again at once. A write sets it if it begins before busyUntil.
	isBusy    bool
	busyUntil time.Time
}

// contention records how the current write has fared against other writers. It is zero between writes.
type contention struct {
	began           time.Time
	attemptBegan    time.Time     // when the write's last attempt began
	lostAttemptTook time.Duration // duration of the last attempt that lost its race
	losses          int
	headAtLastLoss  *batchlog.Batch // the log's head at the time of the last lost race
	ignoredLeases   int             // races lost although this writer held the lease
	restarts        batchlog.Restarts
}

// NewWriter returns a Writer that continues the log from to.Last, and writes under the id to.ID.
func NewWriter(log Log, to *bucket.Writer) *Writer {
	w := &Writer{log: log, bucket: to, awaitLock: semaphore.NewWeighted(1), appendLock: semaphore.NewWeighted(1)}
	w.Observe(to.Last)
	return w
}

// Observe records that head is now the last batch of the log. head is nil for an empty log.
func (w *Writer) Observe(head *batchlog.Batch) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.requests.observe(w.order.head, head, w.bucket.ID)
	w.order.observe(head)
}

// Await blocks until this writer should try to append its next batch. The writer may hold the lease afterward.
func (w *Writer) Await(ctx context.Context) error {
	w.mu.Lock()
	took := w.contention.lostAttemptTook
	tooSlowToWin := w.contention.losses >= starvedLosses && took > w.slotDuration()
	w.mu.Unlock()
	if tooSlowToWin {
		return w.Acquire(ctx, max(Term, 2*took))
	}
	return w.serializeWait(ctx, func() error { return w.awaitSlot(ctx) })
}

// Acquire blocks until this writer has appended a new lease that lasts for term.
func (w *Writer) Acquire(ctx context.Context, term time.Duration) error {
	return w.serializeWait(ctx, func() error {
		for {
			if err := w.awaitSlot(ctx); err != nil {
				return err
			}
			err := w.appendEmpty(ctx, func(b *bucketformat.Batch) bool {
				b.SetLease(term)
				return true
			})
			err = w.countLoss(err, false)
			if !errors.Is(err, bucket.ErrNumberTaken) {
				return err
			}
		}
	})
}

// serializeWait calls wait once no other goroutine is waiting, and records the timing in w.contention.
func (w *Writer) serializeWait(ctx context.Context, wait func() error) error {
	if err := w.awaitLock.Acquire(ctx, 1); err != nil {
		return err
	}
	defer w.awaitLock.Release(1)
	w.mu.Lock()
	if w.contention.began.IsZero() {
		w.contention.began = now()
		w.isBusy = now().Before(w.busyUntil)
	}
	w.mu.Unlock()
	err := wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.contention.attemptBegan = now()
	if err != nil {
		w.contention = contention{}
	}
	return err
}

// awaitSlot reads the log until no other writer has priority over this one. It may grant one lease request on the
// way, and one more after each long lease. This writer still gets its slot, because it grants only requests that
// are older than its own. A grant that loses its race is tried again after the next wait, so that two writers
// cannot keep out a third.
func (w *Writer) awaitSlot(ctx context.Context) (err error) {
	began, mayGrant, owesGrant := now(), true, true
	current := w.expectsNoBatch()
	_, hasDeadline := ctx.Deadline()
	for err == nil {
		w.requestIfStarved(ctx)
		ahead, pause := w.batchesAhead(now().Sub(began))
		switch {
		case !hasDeadline && w.hasExceededMaxWait(began):
			return ErrWaitedTooLong
		case ahead > 0:
			if w.waitsBehindLongLease() {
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
			owesGrant = errors.Is(w.grantRequest(ctx), bucket.ErrNumberTaken)
			current, mayGrant = !owesGrant, false
		default:
			return nil
		}
	}
	return err
}

// Append calls write with a bucket.Writer that is positioned at the head, and returns its error. After
// bucket.ErrNumberTaken, the caller should call Await again. write should pass each of its batches to
// SetSchedulingHint. It may also append nothing.
func (w *Writer) Append(ctx context.Context, write func(*bucket.Writer) error) error {
	owned := w.OwnsLease()
	err := w.countLoss(w.append(ctx, write), owned)
	if !errors.Is(err, bucket.ErrNumberTaken) {
		w.FinishWrite()
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.contention.lostAttemptTook = now().Sub(w.contention.attemptBegan)
	return err
}

// FinishWrite ends the current write. The writer counts as busy if its next write begins within twice the time that
// this one took.
func (w *Writer) FinishWrite() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.contention.began.IsZero() {
		w.busyUntil = now().Add(min(2*now().Sub(w.contention.began), time.Second) + minPause)
	}
	w.contention = contention{}
}

// countLoss counts a lost race if err is bucket.ErrNumberTaken. It returns err, or a final error once the write has
// lost too often. owned is true if this writer held the lease.
func (w *Writer) countLoss(err error, owned bool) error {
	if !errors.Is(err, bucket.ErrNumberTaken) {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	c := &w.contention
	c.losses++
	c.headAtLastLoss = w.order.head
	if owned {
		c.ignoredLeases++
	}
	if c.ignoredLeases == maxIgnoredLeases {
		return ErrIgnored
	}
	if !c.restarts.Allow(batchlog.NumberOf(w.order.head)) {
		return c.restarts.GiveUpError(err)
	}
	return err
}

// SetSchedulingHint records in batch b whether other writers should wait for this one. With keep, b renews this
// writer's lease, if it holds one. Otherwise b is flagged as idle, unless the writer is busy.
func (w *Writer) SetSchedulingHint(b *bucketformat.Batch, keep bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case keep && w.order.isOwner(w.bucket.ID):
		b.SetLease(max(Term, w.order.head.LeaseTerm()))
	case !w.isBusy:
		b.SetIdle()
	}
}

// OwnsLease reports whether the log's head is a lease of this writer.
func (w *Writer) OwnsLease() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.order.isOwner(w.bucket.ID)
}

// Renew renews this writer's lease periodically, whenever wanted returns true. When stop is closed, it ends the
// lease, unless a batch has already done so, and returns. After a failure the lease expires by itself. Only one
// call may run at a time.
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
			w.requests.addLeaseTime(now().Sub(began))
			return
		}
	}
}

// renewOrEnd renews this writer's lease if keep is true, and otherwise ends it. It does nothing unless the lease is
// the head. It times out early enough to allow another renewal.
func (w *Writer) renewOrEnd(keep bool) {
	if !w.OwnsLease() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), max(Term/4, roundTripsPerSlot*w.RoundTrip()))
	defer cancel()
	_ = w.appendEmpty(ctx, func(b *bucketformat.Batch) bool {
		w.SetSchedulingHint(b, keep)
		return w.OwnsLease() // a commit may have ended the lease meanwhile
	})
}

// appendEmpty appends a batch without rows. prepare can modify the batch first, or return false to cancel the
// append.
func (w *Writer) appendEmpty(ctx context.Context, prepare func(*bucketformat.Batch) bool) error {
	return w.append(ctx, func(to *bucket.Writer) error {
		b := to.Next()
		if !prepare(b) {
			return nil
		}
		return w.log.Append(ctx, to, b)
	})
}

// append calls write with a bucket.Writer that is positioned at the head. It returns bucket.ErrNumberTaken instead
// if the head is another writer's unexpired lease.
func (w *Writer) append(ctx context.Context, write func(*bucket.Writer) error) error {
	if err := w.appendLock.Acquire(ctx, 1); err != nil {
		return err
	}
	defer w.appendLock.Release(1)
	w.mu.Lock()
	to, head := *w.bucket, w.order.head
	leased := w.order.isLeasedToOther(to.ID)
	w.mu.Unlock()
	if leased {
		return bucket.ErrNumberTaken
	}
	to.Last = head
	began := now()
	err := write(&to)
	if to.Last != head {
		w.recordRoundTrip(now().Sub(began))
	}
	return err
}

func now() time.Time { return time.Now() } //nolint:forbidigo // waits use the real clock, not the one that timestamps batches
