package mirror

import (
	"context"
	"slices"

	"github.com/stardustdb/stardust/objectstore"
)

// readAhead is how far the feed of a read may be ahead of its fastest follower, in bytes.
const readAhead = 256 << 10

// readFeed is the goroutine of a feed that a read has started. Its GET takes the place of the
// read's own, so it needs no slot for a download. It outlives that read if others follow it.
type readFeed struct {
	*feed
	src        source // not open yet, unless the read has made the GET
	extensions objectstore.Extensions
	check      *wholeSum // nil unless the GET is of the whole object
}

// startFeed starts a feed and has a reader follow it. cancel ends ctx, which is that of the GET. The
// draft is open, and d.mu is held.
func (d *draft) startFeed(ctx context.Context, cancel context.CancelFunc, r *draftReader, bytes span, src source) {
	f := &readFeed{feed: d.addFeed(bytes), src: src, extensions: r.remote.extensions}
	f.cancel, f.answered = cancel, src.body != nil
	r.follow(f.feed)
	r.own = f.feed
	d.m.drafts.share(d)
	d.m.drafts.feeding.Go(func() {
		defer d.m.drafts.release(d)
		defer f.end()
		defer cancel()
		if f.run(ctx, bytes) {
			f.finishDraft(context.WithoutCancel(ctx))
		}
	})
}

// run copies the bytes of the GET, and reports whether all have arrived. The reader learns of
// errors from the GET with which it goes on.
func (f *readFeed) run(ctx context.Context, bytes span) bool {
	defer f.src.close()
	d, m := f.d, f.d.m
	object, _ := d.version()
	if f.src.body == nil {
		if m.openRange(ctx, &f.src, object, bytes, f.extensions, 0) != nil {
			return false
		}
		d.change(func() { f.answered = true })
	}
	if f.src.whole {
		f.check = m.newWholeSum(d)
	}
	buffer := m.downloads.buffer()
	defer m.downloads.buffers.Put(buffer)
	for f.src.body != nil {
		if !d.await(ctx, 0, f.demanded) || ctx.Err() != nil {
			return false
		}
		n, err := f.src.readToEnd((*buffer)[:min(copySize, bytes.to-f.src.at)])
		bump(&m.counters.DownloadedBytes, int64(n))
		f.check.write((*buffer)[:n])
		if f.src.at == bytes.to && err == nil {
			err = f.check.crcError()
		}
		if f.src.at == bytes.to && err != nil {
			if ctx.Err() == nil {
				d.spoil(err)
			}
			return false
		}
		if err := f.write((*buffer)[:n]); err != nil {
			m.noteOutcome(d.path, object.Size, err)
			return false
		}
		if err != nil {
			f.broke(ctx, err)
			return false
		}
	}
	return true
}

// demanded reports whether a follower will soon want the next bytes. d.mu is held.
func (f *feed) demanded() bool {
	return f.hurried > 0 || f.at == f.bytes.to ||
		slices.ContainsFunc(f.d.readers, func(r *draftReader) bool { return r.feed == f && f.at-r.at < readAhead })
}

// stopIfUnfollowed stops the feed of a read once nobody follows it. d.mu is held.
func (f *feed) stopIfUnfollowed() {
	followed := f.hurried > 0 || slices.ContainsFunc(f.d.readers, func(r *draftReader) bool { return r.feed == f })
	if !followed && f.at < f.bytes.to {
		f.stop()
	}
}

// finishDraft has the draft installed if the feed has completed it. A feed that brought and checked
// every byte does that itself. Otherwise a download checks the file, which needs no GET.
func (f *readFeed) finishDraft(ctx context.Context) {
	d, m := f.d, f.d.m
	verified := f.check != nil && !f.skipped && f.check.matchesETag()
	complete := false
	d.change(func() {
		complete = d.usable() && d.complete()
		d.verified = d.verified || verified
	})
	if !complete {
		return
	}
	if verified {
		if release, ok := m.ordering.tryTurn(d.path); ok {
			defer release()
			_, err := d.install(ctx)
			if err == nil {
				bump(&m.counters.Downloads, 1)
			}
			m.noteOutcome(d.path, f.bytes.to, err)
			return
		}
	}
	// It goes before the downloads that nobody waits for, and gives way to writes as they do.
	download := m.downloads.launch(d.path, demand{detached: true})
	if download == nil {
		return
	}
	download.leave(nil, m.ordering.cancel)
	if !verified {
		<-download.done // a reader waits for the verdict as long as a feed runs
	}
}
