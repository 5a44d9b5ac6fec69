package download

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/stardustdb/stardust/mirror/internal/draft"
	"github.com/stardustdb/stardust/mirror/internal/source"
)

// segmentSize is how many bytes of a large object one ranged GET fetches. It is a multiple of local.BlockSize.
const segmentSize = 8 << 20

// transfer is one attempt to complete a draft. The main worker takes segments from the start of the object. Helper
// workers take segments from the end, when download slots are free. All workers skip the bytes that reads have
// already written.
type transfer struct {
	queue        *Queue
	flight       *Flight
	draft        *draft.Draft
	version      source.Version
	canUseRanges bool // ranged GETs with If-Match are allowed

	mu                      sync.Mutex
	nextSegment, endSegment int64 // the range of segments that no worker has taken yet
	helperErr               error // the first error of a helper worker
}

// worker is the state of one goroutine of a transfer.
type worker struct {
	feed       *draft.Feed // nil while the worker has no open GET
	hasHelpers bool        // the worker has started helper workers
}

func (w *worker) close() {
	w.feed.End()
	w.feed = nil
}

func (d *Queue) newTransfer(f *Flight, target *draft.Draft, ranged bool) *transfer {
	object, _ := target.Version()
	object.Path = f.path
	f.size.Store(object.Size)
	return &transfer{
		queue: d, flight: f, draft: target, canUseRanges: ranged && source.IsStrongETag(object.ETag),
		version:    source.Version{Remote: d.Remote, Object: object, Extensions: d.extensions(), StallTimeout: d.StallTimeout},
		endSegment: max(1, (object.Size+segmentSize-1)/segmentSize), // an empty object has one segment
	}
}

// run reserves space for the object, completes the draft and verifies it. If the bytes are corrupt, it fails the
// draft.
func (t *transfer) run(ctx context.Context, front *worker) error {
	if err := t.draft.Allocate(); err != nil {
		return err
	}
	err := t.copyAll(ctx, front)
	if err == nil {
		err = t.draft.AwaitComplete(ctx)
	}
	switch {
	case !t.draft.IsComplete():
		return err
	case err != nil:
		// The driver's error does not distinguish corrupt bytes from a connection that broke after the last byte.
		// The CRC does.
		err = cmp.Or(t.draft.CheckCRC(), err)
	default:
		err = t.verify(ctx)
	}
	_, wrong := errors.AsType[*draft.StartOverError](err)
	if wrong {
		t.draft.FailAsCorrupt(err)
	}
	return err
}

func (t *transfer) verify(ctx context.Context) error {
	err := t.draft.Verify(ctx)
	mismatch, isMismatch := errors.AsType[*draft.MismatchError](err)
	if !isMismatch {
		return err
	}
	err = t.rereadAndCompare(ctx, mismatch)
	if err == nil {
		t.draft.Accept()
	}
	return err
}

// copyAll copies all segments into the draft. It starts helper workers while download slots are free.
func (t *transfer) copyAll(ctx context.Context, front *worker) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var helpers sync.WaitGroup
	err := t.work(ctx, front, t.takeFirstSegment, func() {
		left := t.remainingSegments() // read once, or a fast helper would keep the next helper from starting
		for started := int64(0); t.canUseRanges && left > 1 && started < left && !t.draft.HasReaders() && t.queue.tryBorrowSlot(); started++ {
			front.hasHelpers = true
			helpers.Go(func() {
				defer t.queue.returnSlot()
				if err := t.work(ctx, &worker{}, t.takeLastSegment, func() {}); err != nil {
					t.mu.Lock()
					t.helperErr = cmp.Or(t.helperErr, err)
					t.mu.Unlock()
					cancel()
				}
			})
		}
	})
	if err != nil {
		cancel()
	}
	helpers.Wait()
	// If a failing helper has canceled the main worker, report the helper's error.
	if t.helperErr != nil && (err == nil || errors.Is(err, context.Canceled)) {
		err = t.helperErr
	}
	return err
}

// work copies segments until take returns no more. It calls before ahead of each segment.
func (t *transfer) work(ctx context.Context, w *worker, take func() (int64, bool), before func()) error {
	defer w.close()
	for {
		segment, ok := take()
		if !ok {
			return nil
		}
		before()
		if err := t.copySegment(ctx, segment, w); err != nil {
			return err
		}
	}
}

// takeFirstSegment claims the first remaining segment. It returns false if none remains or a helper has failed.
func (t *transfer) takeFirstSegment() (int64, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.nextSegment >= t.endSegment || t.helperErr != nil {
		return 0, false
	}
	t.nextSegment++
	return t.nextSegment - 1, true
}

// takeLastSegment claims the last remaining segment for a helper. It returns false if another flight needs the
// helper's slot, or if the draft has readers, which need the first segments sooner.
func (t *transfer) takeLastSegment() (int64, bool) {
	if t.queue.hasSlotWaiters() || t.draft.HasReaders() {
		return 0, false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.nextSegment >= t.endSegment || t.helperErr != nil {
		return 0, false
	}
	t.endSegment--
	return t.endSegment, true
}

func (t *transfer) remainingSegments() int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.endSegment - t.nextSegment
}

// copySegment downloads the bytes of one segment that the draft lacks.
func (t *transfer) copySegment(ctx context.Context, segment int64, w *worker) error {
	size := t.version.Object.Size
	rest := draft.Span{From: segment * segmentSize, To: min((segment+1)*segmentSize, size)}
	for {
		gap := rest
		if t.canUseRanges {
			gap = t.draft.NextGap(ctx, rest, segmentSize, w.close)
		}
		if gap.From == gap.To && (size > 0 || w.feed == nil) {
			return nil
		}
		err := t.fillGap(ctx, gap, w)
		if err != nil || gap.To == rest.To {
			return err
		}
		rest.From = gap.To
	}
}

// fillGap downloads one missing byte range, and resumes after interruptions.
func (t *transfer) fillGap(ctx context.Context, gap draft.Span, w *worker) error {
	rest := gap
	retries, rollbacks := 0, 0
	for {
		n, err := t.copyRange(ctx, rest, w)
		getErr, hasGetFailed := errors.AsType[*draft.GetFailedError](err)
		if !hasGetFailed {
			return err
		}
		rest.From += n
		if n > 0 {
			retries = 0
		}
		if getErr.FailedAfterLastByte {
			// Restart if the GET of the whole object failed at its end. Retrying with ranges could fetch the same
			// corrupt bytes, without a checksum to detect them.
			if w.feed.IsWholeObject() && gap.To == t.version.Object.Size || !w.feed.RollBack(gap) {
				t.draft.FailAsCorrupt(getErr.Cause)
				return &draft.StartOverError{Cause: getErr.Cause}
			}
			rest = gap
			// Rolled-back bytes are not progress, so each rollback counts as a retry.
			retries, rollbacks = rollbacks, rollbacks+1
		}
		w.close()
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, source.ErrReplaced), source.IsObjectChanged(err):
			return source.ErrReplaced
		case !t.canUseRanges:
			return &draft.StartOverError{Cause: getErr.Cause}
		case errors.Is(err, draft.ErrHungUp):
			continue // the remote has not failed
		}
		if err := t.queue.backOff(ctx, t.flight, &retries, getErr.Cause); err != nil {
			return err
		}
	}
}

// copyRange copies a byte range into the draft, and returns how many bytes arrived. It reuses the worker's GET if
// that is at the right offset, and otherwise sends a new GET.
func (t *transfer) copyRange(ctx context.Context, bytes draft.Span, w *worker) (received int64, err error) {
	if !w.feed.IsOpenAt(bytes.From) {
		w.close()
		w.feed, err = t.draft.OpenFeed(ctx, t.version, bytes)
		if err != nil {
			return 0, err
		}
	}
	var stalled time.Duration // since bytes were last received
	err = w.feed.Copy(ctx, bytes.To, draft.CopyOptions{
		DriverChecksCRC: w.feed.IsWholeObject() && !w.hasHelpers,
		BeforeRead:      func() error { return t.pauseForSlowRead(ctx) },
		RetryAfterStall: func() bool {
			stalled += stallRetryPause
			if stalled > maxStalledGet {
				w.feed.HangUp()
			}
			return t.waitOutStall(ctx)
		},
		OnReceived: func(n int64) {
			stalled = 0
			received += n
			t.flight.receivedBytes.Add(n)
			t.queue.OnReceived(n)
		},
	})
	if err == nil && !w.feed.IsOpenAt(bytes.To) {
		w.close()
	}
	return received, err
}

// pauseForSlowRead pauses the transfer while a read of another object is slow, and returns an error if the draft
// has been retired. It does neither while the draft has readers.
func (t *transfer) pauseForSlowRead(ctx context.Context) error {
	if t.draft.HasReaders() {
		return nil
	}
	t.queue.priority.pauseForSlowRead(ctx, func() bool { return t.flight.hasWaiters() || t.draft.HasReaders() })
	if t.draft.IsRetired() && !t.draft.HasReaders() { // a reader may have arrived during the pause
		return cmp.Or(ctx.Err(), source.ErrReplaced)
	}
	return nil
}

// stallRetryPause is how long a transfer waits before it retries a write to a stalled disk.
const stallRetryPause = 100 * time.Millisecond

// maxStalledGet is how long a transfer keeps its GET open while the disk is stalled. If the remote limits its calls, reads
// may be waiting for that GET to end.
const maxStalledGet = 5 * time.Second

// waitOutStall pauses a transfer whose disk is stalled, and reports whether the write should be retried. It returns
// false at once if waiting would delay a caller. Without these retries, each stall would restart a large download,
// which might never finish on a busy disk.
func (t *transfer) waitOutStall(ctx context.Context) bool {
	if t.flight.hasWaiters() || t.draft.HasReaders() || t.draft.IsRetired() || t.queue.hasUrgentWaiters() {
		return false
	}
	return t.queue.Retry.Clock.Sleep(ctx, stallRetryPause) == nil
}
