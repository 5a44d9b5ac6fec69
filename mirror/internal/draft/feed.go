package draft

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/stardustdb/stardust/mirror/internal/source"
)

const (
	// followTimeout is how long a reader or download waits for the next bytes of another caller's feed before it
	// sends its own GET.
	followTimeout = time.Second
	// readAhead is how many bytes a read's feed may be ahead of the fastest reader that follows the feed.
	readAhead = 256 << 10
)

// A Feed is one GET whose body is written into a draft. Only one goroutine may call its exported methods.
type Feed struct {
	d *Draft
	// cancel stops a feed that was started by a read. Such a feed runs only as long and as fast as its followers
	// (the readers and downloads that wait for it) need. cancel is nil for a download's feed.
	cancel context.CancelFunc

	// Draft.mu guards the fields in this group.
	span        Span
	offset      int64 // object offset of the next byte to write
	minEnd      int64 // the feed continues to this offset even without followers
	isRunning   bool
	hasResponse bool // the remote has responded to the feed's GET
	// isUnresponsive is true after a follower has timed out waiting for this feed. Other callers then do not wait
	// for the feed.
	isUnresponsive   bool
	waitingDownloads int     // downloads that wait for this feed; they lift its throttle
	owner            *Reader // the reader whose remaining range this GET covers; may be nil
	// isReclaimed is true once the owner wants to take the GET back and read it directly, bypassing the draft.
	isReclaimed bool

	// Only the feed's goroutine uses the fields in this group.
	get       source.Get
	sums      feedSums
	unwritten []byte // bytes that were received but could not be written to the file
}

// addFeed registers a feed for a byte range. get may already be open. The caller must End the feed. d.mu is held.
func (d *Draft) addFeed(bytes Span, get source.Get) *Feed {
	f := &Feed{d: d, span: bytes, offset: bytes.From, isRunning: true, get: get, hasResponse: get.IsOpen()}
	d.feeds = append(d.feeds, f)
	return f
}

// openGet sends the feed's GET for a byte range. The error is a GetFailedError.
func (f *Feed) openGet(ctx context.Context, version source.Version, bytes Span) error {
	if err := version.OpenRange(ctx, &f.get, bytes.From, bytes.To); err != nil {
		return f.recordGetFailure(ctx, err, false)
	}
	f.d.update(func() { f.hasResponse = true })
	return nil
}

// End closes the feed's GET and removes the feed from its draft. f may be nil.
func (f *Feed) End() {
	if f == nil {
		return
	}
	f.get.Close()
	f.d.update(func() {
		f.moveMD5ToDraft()
		f.isRunning = false
		f.d.feeds = slices.DeleteFunc(f.d.feeds, func(other *Feed) bool { return other == f })
	})
}

// HangUp closes the feed's GET during a [Feed.Copy], from one of its callbacks. The copy writes what it has received. If
// it needs more bytes, it ends with a [GetFailedError] for [ErrHungUp].
func (f *Feed) HangUp() { f.get.Close() }

// IsOpenAt reports whether the feed's GET is open, and its next byte is at the given object offset. f may be nil.
func (f *Feed) IsOpenAt(at int64) bool { return f != nil && f.get.IsOpen() && f.get.Offset == at }

// IsWholeObject reports whether the feed's GET was sent without a range. f may be nil.
func (f *Feed) IsWholeObject() bool { return f != nil && f.get.IsWholeObject }

// belongsToRead reports whether the feed was started by a read rather than by a download.
func (f *Feed) belongsToRead() bool { return f.cancel != nil }

// isFollowedByOwner reports whether the reader that owns the feed is still reading from it. d.mu is held.
func (f *Feed) isFollowedByOwner() bool { return f.owner != nil && f.owner.feed == f }

// recordGetFailure stores the error of the feed's GET in the draft, and returns it wrapped in a GetFailedError.
func (f *Feed) recordGetFailure(ctx context.Context, err error, afterLastByte bool) error {
	if ctx.Err() == nil && !errors.Is(err, source.ErrReplaced) {
		f.d.update(func() { f.d.feedFailure = err })
	}
	return &GetFailedError{Cause: err, FailedAfterLastByte: afterLastByte && ctx.Err() == nil}
}

// stop cancels the feed's GET if a read started the feed. It does nothing to a download's feed. d.mu is held.
func (f *Feed) stop() {
	if f.belongsToRead() {
		f.cancel()
		f.span.To = f.offset
	}
}

// willDeliver reports whether the feed is running and has yet to deliver the byte at the given offset. d.mu is
// held.
func (f *Feed) willDeliver(at int64) bool { return f.isRunning && f.offset <= at && at < f.span.To }

// nearestFeed returns the eligible feed that is closest to delivering the byte at the given offset. It returns nil
// if no responsive feed is within maxDistance bytes. d.mu is held.
func (d *Draft) nearestFeed(at, maxDistance int64, eligible func(*Feed) bool) (nearest *Feed) {
	for _, f := range d.feeds {
		if f.willDeliver(at) && at-f.offset <= maxDistance && !f.isUnresponsive && eligible(f) && (nearest == nil || f.offset >= nearest.offset) {
			nearest = f
		}
	}
	return nearest
}

// firstUncoveredGap returns the first range within wanted that the draft's file lacks. The range ends early at the
// current offset of an eligible feed, which will deliver the rest. d.mu is held.
func (d *Draft) firstUncoveredGap(wanted Span, eligible func(*Feed) bool) Span {
	gap := d.content.present.firstGap(wanted.From, wanted.To)
	for _, f := range d.feeds {
		if f.offset > gap.From && f.willDeliver(f.offset) && !f.isUnresponsive && eligible(f) {
			gap.To = min(gap.To, f.offset)
		}
	}
	return gap
}

// awaitProgress waits until the feed has advanced or ended, or the file holds the byte at the given offset. Unless
// the feed is the caller's own, the wait has a timeout, after which the feed is flagged as unresponsive.
func (f *Feed) awaitProgress(ctx context.Context, at int64, own bool) {
	d := f.d
	d.mu.Lock()
	before := f.offset
	d.mu.Unlock()
	limit := followTimeout
	switch {
	case own:
		limit = 0
	case before == f.span.From:
		limit = responseTimeout
	}
	moved := d.await(ctx, limit, func() bool {
		return f.offset != before || !f.willDeliver(at) || d.content.present.firstMissing(at) > at || d.state != stateOpen
	})
	if !moved && ctx.Err() == nil {
		d.update(func() { f.isUnresponsive = true })
	}
}

// hasDemand reports whether the feed should read more now, because a reader or download will soon need its next
// bytes. d.mu is held.
func (f *Feed) hasDemand() bool {
	return f.waitingDownloads > 0 || f.offset < f.minEnd || f.offset == f.span.To ||
		slices.ContainsFunc(f.d.readers, func(r *Reader) bool { return r.feed == f && f.offset-r.offset < readAhead })
}

// stopIfUnfollowed stops a read's feed once no reader or download is waiting for its bytes. d.mu is held.
func (f *Feed) stopIfUnfollowed() {
	followed := f.waitingDownloads > 0 || f.offset < f.minEnd || slices.ContainsFunc(f.d.readers, func(r *Reader) bool { return r.feed == f })
	if !followed && f.offset < f.span.To {
		f.stop()
	}
}
