package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/stardustdb/stardust/objectstore"
)

const (
	// segmentSize is how much of a large object one ranged GET brings. It is
	// a multiple of blockSize.
	segmentSize = 8 << 20
	// copySize is how much of a body is held in memory at a time.
	copySize = 256 << 10
)

// segmentCount returns how many segments an object has; an empty one has one.
func segmentCount(size int64) int64 { return max(1, (size+segmentSize-1)/segmentSize) }

// transfer is one attempt to complete a draft. One worker takes segments from the front; helpers,
// when slots are free, take them from the back. Each skips the bytes that reads have brought.
type transfer struct {
	d      *downloader
	f      *flight
	draft  *draft
	size   int64
	etag   string
	ranged bool // ranges under If-Match may be asked for
	// Only the front worker uses these.
	sum    *wholeSum // with an MD5, of the bytes that have passed in order
	helped bool      // segments were given to helpers

	mu          sync.Mutex
	first, last int64            // segments [first, last) are not taken
	segmentCRCs map[int64]uint64 // of the remote's kind, where they were summed on the way
	err         error            // of a helper
}

// worker is the GET with which one goroutine of a transfer feeds the draft. The zero value has none.
type worker struct {
	source
	feed  *feed
	front bool
}

func (w *worker) close() {
	w.source.close()
	w.feed.end()
	w.feed = nil
}

func (d *downloader) newTransfer(f *flight, draft *draft, ranged bool) *transfer {
	object, _ := draft.version()
	f.size.Store(object.Size)
	return &transfer{
		d: d, f: f, draft: draft, size: object.Size, etag: object.ETag, ranged: ranged && isStrong(object.ETag),
		sum: d.m.newWholeSum(draft), last: segmentCount(object.Size), segmentCRCs: map[int64]uint64{},
	}
}

// segment returns the bytes of a segment.
func (t *transfer) segment(number int64) span {
	return span{number * segmentSize, min((number+1)*segmentSize, t.size)}
}

// run makes room for the object, completes the draft and checks it. If its bytes are wrong, it
// spoils the draft.
func (t *transfer) run(ctx context.Context, front *worker) error {
	draft := t.draft
	if !draft.room.growTo(t.size) {
		return &NotLocal{t.f.path}
	}
	if err := draft.staged.Allocate(t.size); err != nil {
		return err
	}
	err := t.copyAll(ctx, front)
	if err == nil && !draft.await(ctx, 0, func() bool { return draft.complete() || draft.state != draftOpen }) {
		err = ctx.Err() // a read's feed was writing the last bytes
	}
	draft.mu.Lock()
	complete, mixed, verified, failure := draft.complete(), draft.fedByReads, draft.verified, draft.failure
	draft.mu.Unlock()
	// A driver can check only an answer that has the whole object and is read to its end, and its
	// error does not tell wrong bytes from a connection that broke just then.
	driverChecked := err == nil && front.whole && front.at == t.size && !mixed
	switch {
	case !complete:
		return cmp.Or(err, failure)
	case verified && err == nil:
	case t.sum.crc.Known() && !driverChecked:
		err = cmp.Or(t.checkCRC(mixed), err)
	case t.sum.md5 != nil && err == nil:
		err = t.checkMD5(ctx, mixed)
	}
	if _, wrong := errors.AsType[*startOverError](err); wrong {
		draft.spoil(err)
	}
	return err
}

// copyAll copies all segments.
func (t *transfer) copyAll(ctx context.Context, front *worker) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var helpers sync.WaitGroup
	front.front = true
	err := t.work(ctx, front, t.front, func() {
		for t.ranged && t.left() > 1 && !t.draft.isRead() && t.d.lend() {
			t.helped = true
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
	buffer := t.d.buffer()
	defer t.d.buffers.Put(buffer)
	for {
		segment, ok := take()
		if !ok {
			return nil
		}
		before()
		if err := t.copySegment(ctx, segment, w, *buffer); err != nil {
			return err
		}
	}
}

func (d *downloader) buffer() *[]byte {
	if b, ok := d.buffers.Get().(*[]byte); ok {
		return b
	}
	b := make([]byte, copySize)
	return &b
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
	if t.d.wanted() || t.draft.isRead() {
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
func (t *transfer) copySegment(ctx context.Context, segment int64, w *worker, buffer []byte) error {
	bytes := t.segment(segment)
	for at := bytes.from; ; {
		gap := t.nextGap(ctx, w, span{at, bytes.to})
		if gap.from == gap.to && (t.size > 0 || w.body == nil) {
			return nil
		}
		// The CRC is left out where the driver will probably check the whole object.
		summed := gap == bytes && !(w.whole && w.at == bytes.from && !t.helped)
		sum, err := t.copyGap(ctx, gap, w, buffer, summed)
		if err != nil {
			return err
		}
		if summed {
			t.mu.Lock()
			t.segmentCRCs[segment] = sum
			t.mu.Unlock()
		}
		if gap.to == bytes.to {
			return nil
		}
		at = gap.to
	}
}

// nextGap returns the first of the wanted bytes that the worker must bring. Where the feed of a read
// is about to bring them, it hurries that feed and waits for it instead.
func (t *transfer) nextGap(ctx context.Context, w *worker, wanted span) span {
	if !t.ranged {
		return wanted
	}
	d := t.draft
	ofRead := func(f *feed) bool { return f.cancel != nil }
	var followed *feed
	follow := func(f *feed) {
		if f != nil {
			f.hurried++
		}
		if followed != nil {
			followed.hurried--
			followed.stopIfUnfollowed()
		}
		followed = f
	}
	for {
		var gap span
		d.change(func() {
			gap = d.unfed(wanted, ofRead)
			if gap.from == gap.to || ctx.Err() != nil || d.state != draftOpen {
				follow(nil)
			} else {
				follow(d.feedNear(gap.from, segmentSize, ofRead))
			}
		})
		if followed != nil || gap.from != wanted.from {
			w.close() // its bytes have come another way
		}
		if followed == nil {
			return gap
		}
		followed.awaitProgress(ctx, gap.from, false)
	}
}

// copyGap copies some bytes, from the worker's GET if that is at the right place, otherwise by
// ranged GETs, resuming after interruptions. With summed, it returns their CRC.
func (t *transfer) copyGap(ctx context.Context, gap span, w *worker, buffer []byte, summed bool) (sum uint64, _ error) {
	at := gap.from
	retries, disownments := 0, 0
	for {
		err := t.reach(ctx, w, span{at, gap.to})
		for err == nil && at < gap.to {
			var received []byte
			received, err = t.receive(ctx, w, buffer[:min(copySize-at%copySize, gap.to-at)])
			if summed {
				sum = t.sum.crc.Update(sum, received)
			}
			if w.front && t.sum.md5 != nil && t.sum.length == at {
				t.sum.write(received)
			}
			if err := w.feed.write(received); err != nil {
				return 0, err
			}
			at += int64(len(received))
			if len(received) > 0 {
				retries = 0
			}
		}
		if err == nil {
			err = w.finish()
		}
		if err == nil {
			if w.body == nil {
				w.close()
			}
			return sum, nil
		}
		if at == gap.to && ctx.Err() == nil { // the source says that its bytes were wrong
			if err := t.disown(w, gap, err); err != nil {
				return 0, err
			}
			at, sum = gap.from, 0
			// So they don't count as progress.
			retries, disownments = disownments, disownments+1
		}
		w.feed.broke(ctx, err)
		w.close()
		var again *startOverError
		switch {
		case ctx.Err() != nil:
			return 0, ctx.Err()
		case errors.As(err, &again), errors.Is(err, errReplaced):
			return 0, err
		case isChanged(err):
			return 0, &startOverError{cause: err, changed: true}
		case !t.ranged:
			return 0, &startOverError{cause: err}
		}
		if err := t.d.pause(ctx, t.f, &retries, err); err != nil {
			return 0, err
		}
	}
}

// disown takes back the bytes of a GET that failed after its last one. It returns an error if the
// download must start over for that.
func (t *transfer) disown(w *worker, gap span, cause error) error {
	// Ranges of a whole object would bring the same bytes, without a checksum.
	if w.whole && gap.to == t.size || !t.draft.takeBack(gap) {
		t.draft.spoil(cause)
		return &startOverError{cause: cause}
	}
	if w.front && t.sum.md5 != nil {
		t.sum.md5.Reset()
		t.sum.length = 0
	}
	return nil
}

// receive fills the buffer from the worker's GET, and returns the part that it filled before an
// error. While the draft is read, it returns what has come.
func (t *transfer) receive(ctx context.Context, w *worker, buffer []byte) (_ []byte, err error) {
	have := 0
	for have < len(buffer) && err == nil {
		read := t.draft.isRead()
		if have > 0 && read {
			break
		}
		if !read {
			t.d.priority.giveWay(ctx, func() bool { return t.f.awaited() || t.draft.isRead() })
		}
		err = ctx.Err() // a Body need not look at its context
		if !read && t.draft.holds(func() bool { return t.draft.retired }) {
			err = cmp.Or(err, errReplaced)
		}
		if err != nil {
			break
		}
		var n int
		n, err = w.read(buffer[have:])
		have += n
		t.f.received.Add(int64(n))
		bump(&t.d.stats.DownloadedBytes, int64(n))
	}
	return buffer[:have], err
}

// reach gives the worker a GET that stands at the first of some bytes.
func (t *transfer) reach(ctx context.Context, w *worker, bytes span) error {
	if w.body != nil && w.at == bytes.from {
		return nil
	}
	w.close()
	t.draft.change(func() { w.feed = t.draft.addFeed(bytes) })
	result, err := w.open(ctx, t.d.remote, t.f.path, &objectstore.GetOptions{
		Range: objectstore.Bounded(bytes.from, bytes.to), IfMatch: t.etag, Extensions: t.d.extensions(),
	}, t.d.stall)
	if err != nil {
		return err
	}
	if result.Body == nil || result.Start != bytes.from || result.End != bytes.to || result.Meta.Size != t.size || result.Meta.ETag != t.etag {
		return &startOverError{changed: true, cause: fmt.Errorf("remote answered bytes %d to %d of %d with ETag %q for %d to %d of %d with ETag %q",
			result.Start, result.End, result.Meta.Size, result.Meta.ETag, bytes.from, bytes.to, t.size, t.etag)}
	}
	return nil
}
