package draft

import (
	"context"
	"errors"

	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/source"
)

// The GET of a read's feed takes the place of the read's own, so it needs no slot for a download. It
// has a goroutine, and outlives that read if others follow it.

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
	d.table.share(d)
	d.table.feeding.Go(func() {
		defer d.table.Release(d)
		defer f.End()
		defer cancel()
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
		d.await(ctx, 0, f.demanded)
		return ctx.Err()
	}})
	broken, isBroken := errors.AsType[*BrokenError](err)
	switch {
	case isBroken && broken.Disowned:
		d.Spoil(broken.Cause)
	case local.IsFailure(err):
		d.table.Ended(d.path, version.Object.Size, err)
	}
	return err == nil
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
