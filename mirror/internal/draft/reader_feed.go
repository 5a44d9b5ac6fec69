package draft

import (
	"context"
	"errors"
	"slices"

	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/source"
)

// The GET of a read's feed takes the place of the read's own, so it needs no slot for a download. It
// has a goroutine, and outlives that read if others follow it. If the disk lags or fails, the reader gets
// its GET back: a new one would fail if the object has been replaced.

// resumeWindow is how many bytes around damage one GET brings for all who read there.
const resumeWindow = 2 * MinFeed

// chooseFeed has the reader follow a feed that brings its next byte, and returns it. d.mu is held.
func (r *Reader) chooseFeed() *Feed {
	d := r.d
	if r.feed != nil && r.feed.brings(r.at) && (r.feed == r.own || !r.feed.silent) {
		return r.feed
	}
	lead := leadOf(r.bytes)
	if r.resumed {
		lead = max(lead, resumeWindow)
	}
	r.follow(d.feedNear(r.at, lead, anyFeed))
	ownFailed := r.own != nil && !r.own.running && r.own.at < r.own.bytes.To
	switch {
	case r.feed != nil || ownFailed || d.retired:
	case r.resumed:
		r.startFeed(d.unfedAround(r.at))
		r.feed.atLeast = r.feed.at + resumeWindow
	case r.bytes.To-r.bytes.From >= min(MinFeed, d.object.Meta.Size):
		r.startFeed(d.unfed(Span{r.at, r.bytes.To}, anyFeed))
	}
	return r.feed
}

// unfedAround returns the unfed bytes from a missing one on, and some before it. d.mu is held.
func (d *Draft) unfedAround(at int64) Span {
	bytes := d.unfed(Span{at - at%MinFeed, d.object.Meta.Size}, anyFeed)
	if bytes.To <= at {
		return d.unfed(Span{at, d.object.Meta.Size}, anyFeed)
	}
	return bytes
}

// follow changes the feed that the reader follows; f may be nil. d.mu is held.
func (r *Reader) follow(f *Feed) {
	before := r.feed
	r.feed = f
	if before != nil {
		before.stopIfUnfollowed()
	}
}

// startFeed starts a GET of some bytes and follows it. d.mu is held.
func (r *Reader) startFeed(bytes Span) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(r.ctx))
	r.runFeed(ctx, cancel, bytes, source.Get{})
}

// runFeed starts a feed and follows it. cancel ends ctx, which is that of the GET. The draft is
// open, and d.mu is held.
func (r *Reader) runFeed(ctx context.Context, cancel context.CancelFunc, bytes Span, get source.Get) {
	d, version := r.d, r.remote.Version
	f := d.addFeed(bytes, get)
	f.cancel = cancel
	r.follow(f)
	r.own = f
	if !r.resumed && bytes.To == r.bytes.To {
		f.owner = r
	}
	d.table.share(d)
	d.table.feeding.Go(func() {
		defer d.table.Release(d)
		defer f.End()
		defer func() { f.cancel() }()
		if f.run(ctx, version, bytes) && !r.resumed {
			f.finishDraft(ctx)
		}
	})
}

// run copies the bytes as fast as they are wanted, and reports whether all have arrived. The reader
// learns of errors from the GET with which it goes on.
func (f *Feed) run(ctx context.Context, version source.Version, bytes Span) bool {
	d := f.d
	if !f.get.IsOpen() && f.ask(ctx, version, bytes) != nil {
		return false
	}
	err := f.Copy(ctx, bytes.To, Pace{Received: d.table.Received, Wait: func() error {
		var unwanted bool
		d.await(ctx, 0, func() bool {
			unwanted = f.reclaimed || d.state == failed
			return unwanted || f.demanded()
		})
		if unwanted {
			return context.Canceled
		}
		return ctx.Err()
	}})
	broken, isBroken := errors.AsType[*BrokenError](err)
	switch {
	case isBroken && broken.Disowned:
		d.Spoil(broken.Cause)
	case local.IsFailure(err):
		d.table.Ended(d.path, version.Object.Size, err)
	}
	if err != nil && !isBroken {
		f.handBack(ctx)
	}
	return err == nil
}

// handBack gives the GET, whose context is ctx, to the feed's owner.
func (f *Feed) handBack(ctx context.Context) {
	f.d.change(func() {
		if f.isOwned() && ctx.Err() == nil {
			f.get.Unread(f.unwritten)
			f.owner.handed, f.get = f.get, source.Get{}
			context.AfterFunc(f.owner.ctx, f.cancel)
			f.cancel = func() {}
		}
	})
}

// goOnAlone takes the next step of a reader whose draft lags or has failed. It gets its own GET back, or
// makes a new one. If the remote no longer has the version, it follows any feed that still brings that.
func (r *Reader) goOnAlone() {
	d := r.d
	var f *Feed
	var arrived, reclaims bool
	d.change(func() {
		arrived = r.available() > 0
		f = r.lastResort()
		reclaims = f != nil && f.owner == r && (d.state == failed || !r.shares(f))
		if reclaims {
			f.reclaimed = true
		}
	})
	switch {
	case arrived:
	case f == nil:
		r.giveUpDraft()
	case reclaims, r.replaced:
		d.await(r.ctx, 0, func() bool { return !f.brings(r.at) || r.available() > 0 })
	default:
		r.replaced = errors.Is(r.remote.Open(r.ctx, r.at), source.ErrReplaced)
		if !r.replaced {
			r.giveUpDraft()
		}
	}
}

// lastResort has the reader follow a feed that brings its next byte, however far or silent. It returns
// nil if there is none, or the reader has its GET back. d.mu is held.
func (r *Reader) lastResort() *Feed {
	for _, f := range append([]*Feed{r.feed}, r.d.feeds...) {
		if f == nil || !f.brings(r.at) || r.handed.IsOpen() {
			continue
		}
		if r.d.state == open || f.owner == r {
			r.follow(f)
			return f
		}
	}
	return nil
}

// shares reports whether another reader follows a feed. d.mu is held.
func (r *Reader) shares(f *Feed) bool {
	return slices.ContainsFunc(r.d.readers, func(other *Reader) bool { return other != r && other.feed == f })
}

// finishDraft has the draft installed if the feed has completed it. A feed that has brought every
// byte does that itself. Otherwise a download checks the file, which needs no GET.
func (f *Feed) finishDraft(ctx context.Context) {
	d := f.d
	d.change(f.leaveMD5)
	verified := f.get.Whole && !f.sums.skipped && d.Verify(ctx) == nil
	if !d.holds(func() bool { return d.usable() && d.complete() }) {
		return
	}
	if verified {
		release, ok := d.table.Lines.TryTurn(d.path)
		if ok {
			defer release()
			ctx, giveUp := context.WithCancel(context.WithoutCancel(ctx))
			defer giveUp()
			d.table.Lines.YieldBy(d.path, giveUp)
			_, err := d.Install(ctx)
			d.table.Ended(d.path, f.get.End, err)
			return
		}
	}
	done := d.table.Download(d.path)
	if done != nil && !verified {
		<-done // a reader waits for the verdict as long as a feed runs
	}
}
