package draft

import (
	"context"
	"errors"
	"slices"

	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/source"
)

// A read's feed replaces the GET that the read would have sent anyway, so it needs no download slot. The feed has
// its own goroutine, and outlives the read if other readers follow it. If the disk lags or fails, the feed returns
// the open GET to its reader, because a new GET would fail if the object has been replaced.

// resumeWindow is the minimum number of bytes that one GET fetches around damage in a local copy, for all readers
// of that region to share.
const resumeWindow = 2 * MinFeedSize

// chooseFeed makes the reader follow a feed that will deliver its next byte, and starts a feed if that is
// worthwhile. It returns the feed, or nil. d.mu is held.
func (r *Reader) chooseFeed() *Feed {
	d := r.d
	if r.feed != nil && r.feed.willDeliver(r.offset) && (r.feed == r.ownFeed || !r.feed.isUnresponsive) {
		return r.feed
	}
	maxDistance := feedDistanceLimit(r.span)
	if r.isResumed {
		maxDistance = max(maxDistance, resumeWindow)
	}
	r.follow(d.nearestFeed(r.offset, maxDistance, anyFeed))
	ownFailed := r.ownFeed != nil && !r.ownFeed.isRunning && r.ownFeed.offset < r.ownFeed.span.To
	switch {
	case r.feed != nil || ownFailed || d.isRetired:
	case r.isResumed:
		r.startFeed(d.uncoveredGapAround(r.offset))
		r.feed.minEnd = r.feed.offset + resumeWindow
	case r.span.To-r.span.From >= min(MinFeedSize, d.object.Meta.Size):
		r.startFeed(d.firstUncoveredGap(Span{r.offset, r.span.To}, anyFeed))
	}
	return r.feed
}

// uncoveredGapAround returns a missing byte range that contains the offset at, and that no feed is delivering.
// Where possible, the range starts at the preceding multiple of MinFeedSize. d.mu is held.
func (d *Draft) uncoveredGapAround(at int64) Span {
	bytes := d.firstUncoveredGap(Span{at - at%MinFeedSize, d.object.Meta.Size}, anyFeed)
	if bytes.To <= at {
		return d.firstUncoveredGap(Span{at, d.object.Meta.Size}, anyFeed)
	}
	return bytes
}

// follow makes f the feed that the reader waits for, and stops the previous feed if that has no other follower. f
// may be nil. d.mu is held.
func (r *Reader) follow(f *Feed) {
	before := r.feed
	r.feed = f
	if before != nil {
		before.stopIfUnfollowed()
	}
}

// startFeed starts a feed with a new GET for a byte range, and makes the reader follow it. d.mu is held.
func (r *Reader) startFeed(bytes Span) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(r.ctx))
	r.runFeed(ctx, cancel, bytes, source.Get{})
}

// runFeed starts the goroutine of a new feed, and makes the reader follow the feed. ctx is the context of the
// feed's GET, and cancel cancels ctx. The draft is open, and d.mu is held.
func (r *Reader) runFeed(ctx context.Context, cancel context.CancelFunc, bytes Span, get source.Get) {
	d, version := r.d, r.remote.Version
	f := d.addFeed(bytes, get)
	f.cancel = cancel
	r.follow(f)
	r.ownFeed = f
	if !r.isResumed && bytes.To == r.span.To {
		f.owner = r
	}
	d.table.addUser(d)
	d.table.feedGoroutines.Go(func() {
		defer d.table.Release(d)
		defer f.End()
		defer func() { f.cancel() }()
		if f.run(ctx, version, bytes) && !r.isResumed {
			f.finishDraft(ctx)
		}
	})
}

// run copies a byte range into the draft as fast as the feed's followers need it, and reports whether all bytes
// have arrived. It returns no error: a reader gets any persistent error from the GET that it falls back to.
func (f *Feed) run(ctx context.Context, version source.Version, bytes Span) bool {
	d := f.d
	if !f.get.IsOpen() && f.openGet(ctx, version, bytes) != nil {
		return false
	}
	err := f.Copy(ctx, bytes.To, CopyOptions{OnReceived: d.table.OnReceived, BeforeRead: func() error {
		var unwanted bool
		d.await(ctx, 0, func() bool {
			unwanted = f.isReclaimed || d.state == stateFailed
			return unwanted || f.hasDemand()
		})
		if unwanted {
			return context.Canceled
		}
		return ctx.Err()
	}})
	broken, isBroken := errors.AsType[*GetFailedError](err)
	switch {
	case isBroken && broken.FailedAfterLastByte:
		d.FailAsCorrupt(broken.Cause)
	case local.IsDiskError(err):
		d.table.OnCopyEnded(d.path, version.Object.Size, err)
	}
	if err != nil && !isBroken {
		f.returnGetToOwner(ctx)
	}
	return err == nil
}

// returnGetToOwner hands the feed's open GET to the reader that owns the feed, which then reads it directly. ctx is
// the GET's context.
func (f *Feed) returnGetToOwner(ctx context.Context) {
	f.d.update(func() {
		if f.isFollowedByOwner() && ctx.Err() == nil {
			f.get.Unread(f.unwritten)
			f.owner.returnedGet, f.get = f.get, source.Get{}
			context.AfterFunc(f.owner.ctx, f.cancel)
			f.cancel = func() {}
		}
	})
}

// continueWithoutDisk takes the next step for a reader that should not wait for the draft, as when the disk lags or
// the draft has failed. The reader takes back its own GET, or sends a new GET. If the object has been replaced in
// the remote, the reader follows any feed that still delivers the old version.
func (r *Reader) continueWithoutDisk() {
	d := r.d
	var f *Feed
	var arrived, reclaims bool
	d.update(func() {
		arrived = r.availableBytes() > 0
		f = r.followAnyFeed()
		reclaims = f != nil && f.owner == r && (d.state == stateFailed || !r.hasOtherFollowers(f))
		if reclaims {
			f.isReclaimed = true
		}
	})
	switch {
	case arrived:
	case f == nil:
		r.switchToRemote()
	case reclaims, r.isVersionGone:
		d.await(r.ctx, 0, func() bool { return !f.willDeliver(r.offset) || r.availableBytes() > 0 })
	default:
		r.isVersionGone = errors.Is(r.remote.Open(r.ctx, r.offset), source.ErrReplaced)
		if !r.isVersionGone {
			r.switchToRemote()
		}
	}
}

// followAnyFeed makes the reader follow a feed that will deliver its next byte, however distant or unresponsive the
// feed is. It returns nil if there is no such feed, or if the reader already has its own GET back. d.mu is held.
func (r *Reader) followAnyFeed() *Feed {
	for _, f := range append([]*Feed{r.feed}, r.d.feeds...) {
		if f == nil || !f.willDeliver(r.offset) || r.returnedGet.IsOpen() {
			continue
		}
		if r.d.state == stateOpen || f.owner == r {
			r.follow(f)
			return f
		}
	}
	return nil
}

// hasOtherFollowers reports whether a reader other than r follows f. d.mu is held.
func (r *Reader) hasOtherFollowers(f *Feed) bool {
	return slices.ContainsFunc(r.d.readers, func(other *Reader) bool { return other != r && other.feed == f })
}

// finishDraft gets the draft installed if this feed has completed it. A feed that has delivered the whole object
// verifies and installs the draft itself, if the path is idle. Otherwise it starts a download, which checks and
// installs the file without fetching it again.
func (f *Feed) finishDraft(ctx context.Context) {
	d := f.d
	d.update(f.moveMD5ToDraft)
	verified := f.get.IsWholeObject && !f.sums.hasSkippedBytes && d.Verify(ctx) == nil
	if !d.checkUnderLock(func() bool { return d.isUsable() && d.hasAllBytes() }) {
		return
	}
	if verified {
		release, ok := d.table.Queues.TryLock(d.path)
		if ok {
			defer release()
			ctx, cancelInstall := context.WithCancel(context.WithoutCancel(ctx))
			defer cancelInstall()
			d.table.Queues.OnContention(d.path, cancelInstall)
			_, err := d.Install(ctx)
			d.table.OnCopyEnded(d.path, f.get.End, err)
			return
		}
	}
	done := d.table.StartDownload(d.path)
	switch {
	case verified:
	case done != nil:
		<-done // keep the feed running, so that readers wait for the verification
	default:
		_ = d.CheckCRC() // in place of the download; a mismatch fails the draft, and so its readers
	}
}
