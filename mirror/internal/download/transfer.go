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

// segmentSize is how much of a large object one ranged GET brings. It is a multiple of local.BlockSize.
const segmentSize = 8 << 20

// transfer is one attempt to complete a draft. One worker takes segments from the front; helpers,
// when slots are free, take them from the back. Each skips the bytes that reads have brought.
type transfer struct {
	d       *Queue
	f       *Flight
	draft   *draft.Draft
	version source.Version
	ranged  bool // ranges under If-Match may be asked for

	mu          sync.Mutex
	first, last int64 // segments [first, last) are not taken
	err         error // of a helper
}

// worker is one goroutine of a transfer.
type worker struct {
	feed   *draft.Feed // nil while it has no GET
	helped bool        // it has given segments to helpers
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
		d: d, f: f, draft: target, ranged: ranged && source.IsStrong(object.ETag),
		version: source.Version{Remote: d.Remote, Object: object, Extensions: d.extensions(), Stall: d.Stall},
		last:    max(1, (object.Size+segmentSize-1)/segmentSize), // an empty object has one
	}
}

// run makes room for the object, completes the draft and checks it. If its bytes are wrong, it
// spoils the draft.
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
		// A driver's error does not tell wrong bytes from a connection that broke just then.
		err = cmp.Or(t.draft.CheckCRC(), err)
	default:
		err = t.verify(ctx)
	}
	_, wrong := errors.AsType[*draft.StartOverError](err)
	if wrong {
		t.draft.Spoil(err)
	}
	return err
}

func (t *transfer) verify(ctx context.Context) error {
	err := t.draft.Verify(ctx)
	mismatch, doubtful := errors.AsType[*draft.DoubtError](err)
	if doubtful {
		return t.secondOpinion(ctx, mismatch)
	}
	return err
}

// copyAll copies all segments.
func (t *transfer) copyAll(ctx context.Context, front *worker) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var helpers sync.WaitGroup
	err := t.work(ctx, front, t.front, func() {
		left := t.left() // counted once, or a quick helper would keep the next from starting
		for started := int64(0); t.ranged && left > 1 && started < left && !t.draft.IsRead() && t.d.lend(); started++ {
			front.helped = true
			helpers.Go(func() {
				defer t.d.giveBack()
				if err := t.work(ctx, &worker{}, t.back, func() {}); err != nil {
					t.mu.Lock()
					t.err = cmp.Or(t.err, err)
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
	// A helper's error came first when the cancellation is what ended us.
	if t.err != nil && (err == nil || errors.Is(err, context.Canceled)) {
		err = t.err
	}
	return err
}

// work copies the segments that take returns.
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

// front takes the first segment left.
func (t *transfer) front() (int64, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.first >= t.last || t.err != nil {
		return 0, false
	}
	t.first++
	return t.first - 1, true
}

// back takes the last segment left, unless another flight waits for the slot or a read
// for the front.
func (t *transfer) back() (int64, bool) {
	if t.d.wanted() || t.draft.IsRead() {
		return 0, false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.first >= t.last || t.err != nil {
		return 0, false
	}
	t.last--
	return t.last, true
}

func (t *transfer) left() int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.last - t.first
}

// copySegment copies what the draft lacks of one segment.
func (t *transfer) copySegment(ctx context.Context, segment int64, w *worker) error {
	size := t.version.Object.Size
	rest := draft.Span{From: segment * segmentSize, To: min((segment+1)*segmentSize, size)}
	for {
		gap := rest
		if t.ranged {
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

// fillGap brings some bytes, and resumes after interruptions.
func (t *transfer) fillGap(ctx context.Context, gap draft.Span, w *worker) error {
	rest := gap
	retries, disownments := 0, 0
	for {
		n, err := t.bring(ctx, rest, w)
		broken, isBroken := errors.AsType[*draft.BrokenError](err)
		if !isBroken {
			return err
		}
		rest.From += n
		if n > 0 {
			retries = 0
		}
		if broken.Disowned {
			// Ranges of a whole object would bring the same bytes, without a checksum.
			if w.feed.IsWhole() && gap.To == t.version.Object.Size || !w.feed.TakeBack(gap) {
				t.draft.Spoil(broken.Cause)
				return &draft.StartOverError{Cause: broken.Cause}
			}
			rest = gap
			// So they don't count as progress.
			retries, disownments = disownments, disownments+1
		}
		w.close()
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, source.ErrReplaced), source.IsChanged(err):
			return source.ErrReplaced
		case !t.ranged:
			return &draft.StartOverError{Cause: broken.Cause}
		}
		if err := t.d.pause(ctx, t.f, &retries, broken.Cause); err != nil {
			return err
		}
	}
}

// bring copies some bytes from the worker's GET if that is at the right place, and else from a new
// one. It returns how many have come.
func (t *transfer) bring(ctx context.Context, bytes draft.Span, w *worker) (brought int64, err error) {
	if !w.feed.StandsAt(bytes.From) {
		w.close()
		w.feed, err = t.draft.Ask(ctx, t.version, bytes)
		if err != nil {
			return 0, err
		}
	}
	err = w.feed.Copy(ctx, bytes.To, draft.Pace{
		LeaveCRC: w.feed.IsWhole() && !w.helped,
		Wait:     func() error { return t.giveWay(ctx) },
		Outwait:  func() bool { return t.outwait(ctx) },
		Received: func(n int64) {
			brought += n
			t.f.received.Add(n)
			t.d.Received(n)
		},
	})
	if err == nil && !w.feed.StandsAt(bytes.To) {
		w.close()
	}
	return brought, err
}

// giveWay pauses a transfer that nobody reads while a slow read goes on, and ends it if its draft is retired.
func (t *transfer) giveWay(ctx context.Context) error {
	if t.draft.IsRead() {
		return nil
	}
	t.d.priority.giveWay(ctx, func() bool { return t.f.awaited() || t.draft.IsRead() })
	if t.draft.IsRetired() && !t.draft.IsRead() { // a reader may have come during the pause
		return cmp.Or(ctx.Err(), source.ErrReplaced)
	}
	return nil
}

// outwaitPause is how long a transfer waits before it tries a stalled disk again.
const outwaitPause = 100 * time.Millisecond

// outwait pauses a transfer whose disk is stalled, unless it holds somebody up, and reports whether
// it did. A large download would never end on a busy disk if each stall made it start over.
func (t *transfer) outwait(ctx context.Context) bool {
	if t.f.awaited() || t.draft.IsRead() || t.draft.IsRetired() || t.d.isUrged() {
		return false
	}
	return t.d.Retry.Clock.Sleep(ctx, outwaitPause) == nil
}
