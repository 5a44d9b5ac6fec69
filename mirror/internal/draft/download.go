package draft

import (
	"context"
	"slices"

	"github.com/stardustdb/stardust/mirror/internal/source"
)

// These are the steps of a download, in their order. It holds the path's turn.

// Begun reports whether a download can go on with what reads have begun, and whether the checksum
// of the object is known.
func (d *Draft) Begun() (begun, described bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.usable(), d.described
}

// SetDownloading says whether a download is at work, for whose verdict a whole read waits.
func (d *Draft) SetDownloading(on bool) { d.change(func() { d.downloaded = on }) }

// Allocate makes room for the whole object. The error is ErrNotKept, or that of the disk.
func (d *Draft) Allocate() error {
	object, _ := d.Version()
	if !d.files.room.GrowTo(object.Size) {
		return ErrNotKept
	}
	allocated := make(chan error, 1)
	wait := d.table.Dir.Disk.Background(func() { allocated <- d.files.staged.Allocate(object.Size) })
	wait()
	select {
	case err := <-allocated:
		return err
	default:
		return nil // readers may be waiting, and the writes meet a full disk too
	}
}

// Adopt makes a feed of the GET with whose answer the draft was begun. The caller ends it.
func (d *Draft) Adopt(get source.Get) (f *Feed) {
	d.change(func() { f = d.addFeed(Span{get.At, get.End}, get) })
	return f
}

// NextGap returns the first of the wanted bytes that a download must bring. Where the feed of a read
// is at most lead bytes from them, it hurries that feed and waits for it instead. It calls passed
// if the first wanted bytes come another way.
func (d *Draft) NextGap(ctx context.Context, wanted Span, lead int64, passed func()) Span {
	var followed *Feed
	for {
		var gap Span
		d.change(func() {
			before := followed
			gap, followed = d.unfed(wanted, (*Feed).ofRead), nil
			if gap.From < gap.To && ctx.Err() == nil && d.state == open {
				followed = d.feedNear(gap.From, lead, (*Feed).ofRead)
			}
			if followed != nil {
				followed.hurried++
			}
			if before != nil {
				before.hurried--
				before.stopIfUnfollowed()
			}
		})
		if followed != nil || gap.From != wanted.From {
			passed()
		}
		if followed == nil {
			return gap
		}
		followed.awaitProgress(ctx, gap.From, false)
	}
}

// Ask makes a feed of a new GET of some bytes. The caller ends it, also after an error, which is a
// [BrokenError].
func (d *Draft) Ask(ctx context.Context, version source.Version, bytes Span) (f *Feed, _ error) {
	d.change(func() { f = d.addFeed(bytes, source.Get{}) })
	return f, f.ask(ctx, version, bytes)
}

// TakeBack forgets bytes that a feed has disowned, so that they can be written again. It reports
// false if reads have written to the draft too.
func (f *Feed) TakeBack(wrong Span) (done bool) {
	f.sums.md5 = md5Prefix{}
	f.d.change(func() { done = f.d.content.takeBack(wrong, f.d.object.Meta.Size) })
	return done
}

// AwaitComplete waits for the last bytes, which the feed of a read may be writing. The error is that
// of ctx, or why the draft has failed.
func (d *Draft) AwaitComplete(ctx context.Context) error {
	if !d.await(ctx, 0, func() bool { return d.complete() || d.state != open }) {
		return ctx.Err()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.failure
}

// IsComplete reports whether all bytes are present.
func (d *Draft) IsComplete() bool { return d.holds(d.complete) }

// HandOver gives the readers feeds of their own, because the download that they follow stops. Called
// before its turn ends, it lets them finish the version that they began, whatever is written next.
func (d *Draft) HandOver() {
	var started []*Feed
	d.change(func() {
		for _, r := range d.readers {
			rest := Span{d.content.present.skip(r.at), r.bytes.To}
			covers := func(f *Feed) bool { return f != nil && f.brings(rest.From) && f.bytes.To >= rest.To }
			if d.state != open || rest.From >= rest.To || covers(r.feed) {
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
		return !slices.ContainsFunc(started, func(f *Feed) bool { return f.running && !f.answered })
	})
}
