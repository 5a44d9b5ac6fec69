package draft

import (
	"context"
	"slices"

	"github.com/stardustdb/stardust/mirror/internal/source"
)

// Package download calls the following methods, in roughly this order, while it holds the path lock.

// ResumeState reports whether a download can continue a draft that reads have begun, and whether the draft has the
// object's full metadata, which includes its checksum.
func (d *Draft) ResumeState() (canResume, hasFullMetadata bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.isUsable(), d.hasFullMetadata
}

// SetDownloading records whether a download is filling the draft. A read of the whole object waits for that
// download to verify the bytes.
func (d *Draft) SetDownloading(on bool) { d.update(func() { d.isDownloading = on }) }

// Allocate reserves space for the whole object, both with the policy and on the disk. The error is ErrNotKept or a
// disk error.
func (d *Draft) Allocate() error {
	object, _ := d.Version()
	if !d.files.reservation.GrowTo(object.Size) {
		return ErrNotKept
	}
	allocated := make(chan error, 1)
	wait := d.table.Dir.Disk.RunInBackground(func() { allocated <- d.files.staged.Allocate(object.Size) })
	wait()
	select {
	case err := <-allocated:
		return err
	default:
		// Do not wait for a slow disk, since readers may be waiting. If the disk is full, the writes will report
		// that.
		return nil
	}
}

// AdoptGet turns the open GET whose response began the draft into a feed. The caller must End the feed.
func (d *Draft) AdoptGet(get source.Get) (f *Feed) {
	d.update(func() { f = d.addFeed(Span{get.Offset, get.End}, get) })
	return f
}

// NextGap returns the first range within wanted that the download must fetch itself. If a read's feed is at most
// maxDistance bytes before that range, NextGap lifts that feed's throttle and waits for it instead. It also
// waits for an announced GET that continues the draft's bytes. It calls onSkip if the first wanted bytes come
// from another feed.
func (d *Draft) NextGap(ctx context.Context, wanted Span, maxDistance int64, onSkip func()) Span {
	var followed *Feed
	for {
		d.await(ctx, followTimeout, func() bool {
			next := d.content.present.firstMissing(wanted.From)
			return next == 0 || next >= wanted.To || !slices.Contains(d.pendingRanges, next)
		})
		var gap Span
		d.update(func() {
			before := followed
			gap, followed = d.firstUncoveredGap(wanted, (*Feed).belongsToRead), nil
			if gap.From < gap.To && ctx.Err() == nil && d.state == stateOpen {
				followed = d.nearestFeed(gap.From, maxDistance, (*Feed).belongsToRead)
			}
			if followed != nil {
				followed.waitingDownloads++
			}
			if before != nil {
				before.waitingDownloads--
				before.stopIfUnfollowed()
			}
		})
		if followed != nil || gap.From != wanted.From {
			onSkip()
		}
		if followed == nil {
			return gap
		}
		followed.awaitProgress(ctx, gap.From, false)
	}
}

// OpenFeed sends a new GET for a byte range, and returns it as a feed. The caller must End the feed, even after an
// error. The error is a [GetFailedError].
func (d *Draft) OpenFeed(ctx context.Context, version source.Version, bytes Span) (f *Feed, _ error) {
	d.update(func() { f = d.addFeed(bytes, source.Get{}) })
	return f, f.openGet(ctx, version, bytes)
}

// RollBack discards bytes that this feed wrote before its GET reported them as possibly corrupt, so that they can
// be written again. It returns false if that is not possible, as when reads have also written to the draft.
func (f *Feed) RollBack(wrong Span) (done bool) {
	f.sums.md5 = md5Prefix{}
	f.d.update(func() { done = f.d.content.rollBack(wrong, f.d.object.Meta.Size) })
	return done
}

// AwaitComplete waits until the draft has all bytes, since a read's feed may still be writing the last ones. The
// error is ctx.Err(), or the cause of the draft's failure.
func (d *Draft) AwaitComplete(ctx context.Context) error {
	if !d.await(ctx, 0, func() bool { return d.hasAllBytes() || d.state != stateOpen }) {
		return ctx.Err()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.failure
}

// IsComplete reports whether the draft's file holds all bytes of the object.
func (d *Draft) IsComplete() bool { return d.checkUnderLock(d.hasAllBytes) }

// StartReaderFeeds starts new GETs for the draft's readers, because the download that they depend on is stopping.
// The download calls it before releasing the path lock. The readers can then finish their version even if the next
// operation overwrites the object.
func (d *Draft) StartReaderFeeds() {
	var started []*Feed
	d.update(func() {
		for _, r := range d.readers {
			rest := Span{d.content.present.firstMissing(r.offset), r.span.To}
			covers := func(f *Feed) bool { return f != nil && f.willDeliver(rest.From) && f.span.To >= rest.To }
			if d.state != stateOpen || rest.From >= rest.To || covers(r.feed) {
				continue
			}
			i := slices.IndexFunc(started, covers)
			if i >= 0 {
				r.follow(started[i])
				continue
			}
			r.startFeed(rest)
			started = append(started, r.feed)
		}
	})
	d.await(context.Background(), followTimeout, func() bool {
		return !slices.ContainsFunc(started, func(f *Feed) bool { return f.isRunning && !f.hasResponse })
	})
}
