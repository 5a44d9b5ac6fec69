package draft

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/stardustdb/stardust/mirror/internal/source"
)

const (
	// followTimeout is how long one waits for the next bytes of another's feed, before asking the
	// remote oneself.
	followTimeout = time.Second
	// readAhead is how far the feed of a read may be ahead of its fastest follower, in bytes.
	readAhead = 256 << 10
)

// A Feed is one GET that writes into a draft. One goroutine calls its exported methods.
type Feed struct {
	d *Draft
	// cancel ends the feed of a read, which runs only as long, and as fast, as its followers want.
	// It is nil for that of a download.
	cancel context.CancelFunc

	// The mutex of the draft guards these.
	bytes    Span
	at       int64 // the next byte that it brings
	atLeast  int64 // up to here it goes on without followers
	running  bool
	answered bool // the remote has answered its GET
	// silent says that a follower has waited for it in vain, so that no other does.
	silent  bool
	hurried int     // downloads that follow it
	owner   *Reader // whose remaining bytes its GET brings; may be nil
	// reclaimed says that the owner wants to go on with the GET alone.
	reclaimed bool

	// Only its goroutine uses these.
	get       source.Get
	sums      feedSums
	unwritten []byte // what has come, and the file has refused
}

// addFeed announces a GET of some bytes, which may be open already. The caller ends the feed. d.mu is held.
func (d *Draft) addFeed(bytes Span, get source.Get) *Feed {
	f := &Feed{d: d, bytes: bytes, at: bytes.From, running: true, get: get, answered: get.IsOpen()}
	d.feeds = append(d.feeds, f)
	return f
}

// ask makes the feed's GET.
func (f *Feed) ask(ctx context.Context, version source.Version, bytes Span) error {
	if err := version.OpenRange(ctx, &f.get, bytes.From, bytes.To); err != nil {
		return f.broke(ctx, err, false)
	}
	f.d.change(func() { f.answered = true })
	return nil
}

// End closes the GET. f may be nil.
func (f *Feed) End() {
	if f == nil {
		return
	}
	f.get.Close()
	f.d.change(func() {
		f.leaveMD5()
		f.running = false
		f.d.feeds = slices.DeleteFunc(f.d.feeds, func(other *Feed) bool { return other == f })
	})
}

// StandsAt reports whether the feed's GET is open, and brings the byte at an offset next. f may be nil.
func (f *Feed) StandsAt(at int64) bool { return f != nil && f.get.IsOpen() && f.get.At == at }

// IsWhole reports whether the feed's GET is of the whole object. f may be nil.
func (f *Feed) IsWhole() bool { return f != nil && f.get.Whole }

func (f *Feed) ofRead() bool { return f.cancel != nil }

// isOwned reports whether the feed's owner still follows it. d.mu is held.
func (f *Feed) isOwned() bool { return f.owner != nil && f.owner.feed == f }

// broke records the error with which the feed's GET has ended early.
func (f *Feed) broke(ctx context.Context, err error, disowned bool) error {
	if ctx.Err() == nil && !errors.Is(err, source.ErrReplaced) {
		f.d.change(func() { f.d.feedFailure = err })
	}
	return &BrokenError{Cause: err, Disowned: disowned && ctx.Err() == nil}
}

// stop ends the GET of a read's feed. d.mu is held.
func (f *Feed) stop() {
	if f.ofRead() {
		f.cancel()
		f.bytes.To = f.at
	}
}

// brings reports whether the feed is still to bring the byte at an offset. d.mu is held.
func (f *Feed) brings(at int64) bool { return f.running && f.at <= at && at < f.bytes.To }

// feedNear returns the feed that is nearest to bringing the byte at an offset, if it has at most
// lead bytes to go. d.mu is held.
func (d *Draft) feedNear(at, lead int64, eligible func(*Feed) bool) (nearest *Feed) {
	for _, f := range d.feeds {
		if f.brings(at) && at-f.at <= lead && !f.silent && eligible(f) && (nearest == nil || f.at >= nearest.at) {
			nearest = f
		}
	}
	return nearest
}

// unfed returns the first bytes of wanted that are not claimed, up to where an eligible feed
// stands. d.mu is held.
func (d *Draft) unfed(wanted Span, eligible func(*Feed) bool) Span {
	gap := d.content.present.gap(wanted.From, wanted.To)
	for _, f := range d.feeds {
		if f.at > gap.From && f.brings(f.at) && !f.silent && eligible(f) {
			gap.To = min(gap.To, f.at)
		}
	}
	return gap
}

// awaitProgress waits until the feed has moved or ended, or the byte at an offset is present. Unless
// the feed is the caller's own, it is marked as silent if that takes too long.
func (f *Feed) awaitProgress(ctx context.Context, at int64, own bool) {
	d := f.d
	d.mu.Lock()
	before := f.at
	d.mu.Unlock()
	limit := followTimeout
	switch {
	case own:
		limit = 0
	case before == f.bytes.From:
		limit = answerTimeout
	}
	moved := d.await(ctx, limit, func() bool {
		return f.at != before || !f.brings(at) || d.content.present.skip(at) > at || d.state != open
	})
	if !moved && ctx.Err() == nil {
		d.change(func() { f.silent = true })
	}
}

// demanded reports whether a follower will soon want the next bytes. d.mu is held.
func (f *Feed) demanded() bool {
	return f.hurried > 0 || f.at < f.atLeast || f.at == f.bytes.To ||
		slices.ContainsFunc(f.d.readers, func(r *Reader) bool { return r.feed == f && f.at-r.at < readAhead })
}

// stopIfUnfollowed stops the feed of a read once nobody follows it. d.mu is held.
func (f *Feed) stopIfUnfollowed() {
	followed := f.hurried > 0 || f.at < f.atLeast || slices.ContainsFunc(f.d.readers, func(r *Reader) bool { return r.feed == f })
	if !followed && f.at < f.bytes.To {
		f.stop()
	}
}
