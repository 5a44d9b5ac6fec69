package draft

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/stardustdb/stardust/mirror/internal/source"
	"github.com/stardustdb/stardust/objectstore"
)

// A read gets a Reader in one of three ways. Draft.Read serves bytes that the draft holds or is about to receive.
// Draft.ReadFromResponse turns the read's own GET into a feed. Table.Resume continues a read whose local copy was
// damaged.

// canServe reports whether the draft holds a byte range, or a single feed is about to deliver all of the range that
// is missing. A read must not depend on a later GET, which would fail if the object were replaced by then. d.mu is
// held.
func (d *Draft) canServe(bytes Span) bool {
	return d.acceptsReaders() && (d.content.present.firstMissing(bytes.From) >= bytes.To || d.feedCovering(bytes) != nil)
}

// feedCovering returns a nearby feed that will deliver everything that the draft lacks of a byte range, or nil.
// d.mu is held.
func (d *Draft) feedCovering(bytes Span) *Feed {
	return d.nearestFeed(d.content.present.firstMissing(bytes.From), feedDistanceLimit(bytes), func(f *Feed) bool {
		return !d.isDiskLagging && d.content.present.firstMissing(f.span.To) >= bytes.To
	})
}

// servableRange returns the byte range that options request, and whether the draft can serve that range under the
// request's conditions. d.mu is held.
func (d *Draft) servableRange(options *objectstore.GetOptions) (Span, bool) {
	from, to, err := options.Range.Resolve(d.object.Meta.Size)
	bytes := Span{from, to}
	return bytes, err == nil && d.canServe(bytes) && options.Check(d.object.Meta) == nil
}

// CanServe reports whether the draft holds, or is about to receive, the bytes that options request. fresh is true
// if one running GET covers the whole object, which means that the remote has just confirmed the version.
func (d *Draft) CanServe(options *objectstore.GetOptions) (servable, fresh bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	_, servable = d.servableRange(options)
	all := Span{0, d.object.Meta.Size}
	return servable, slices.ContainsFunc(d.feeds, func(f *Feed) bool { return f.hasResponse && f.span == all })
}

// Read serves a read from the draft. It returns the result, and the Reader to use as the result's Body. Both are
// nil if the draft cannot serve the requested bytes.
func (d *Draft) Read(ctx context.Context, options *objectstore.GetOptions) (result *objectstore.GetResult, r *Reader) {
	d.update(func() {
		bytes, servable := d.servableRange(options)
		if !servable {
			return
		}
		r = d.newReader(ctx, bytes, options.Extensions)
		r.follow(d.feedCovering(bytes))
		result = &objectstore.GetResult{
			Meta: d.object.Meta, Attributes: d.object.Attributes.Clone(), Headers: d.object.Headers, Start: bytes.From, End: bytes.To,
		}
	})
	return result, r
}

// AnnounceRange tells a download that a read is about to send a GET for part, which may be nil. The download then
// waits for that GET instead of fetching the same bytes. The caller calls end once the GET has become a feed, or
// never will.
func (d *Draft) AnnounceRange(part *objectstore.Range) (end func()) {
	from, _, err := part.Resolve(math.MaxInt64)
	if part == nil || err != nil {
		return func() {}
	}
	d.update(func() { d.pendingRanges = append(d.pendingRanges, from) })
	return func() {
		d.update(func() {
			i := slices.Index(d.pendingRanges, from)
			d.pendingRanges = slices.Delete(d.pendingRanges, i, i+1)
		})
	}
}

// ReadResponse is the response to a GET that a read has sent for itself. The GET is canceled with the read's
// context, unless it becomes a feed of a draft.
type ReadResponse struct {
	Result *objectstore.GetResult

	get    source.Get
	ctx    context.Context //nolint:containedctx // the context of the GET request
	cancel context.CancelFunc
	detach func() bool // stops the read's context from canceling the GET
}

// Get sends a GET for a read that missed. The caller must close the response, unless [Draft.ReadFromResponse] takes
// it over.
func (t *Table) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (_ *ReadResponse, err error) {
	a := &ReadResponse{}
	a.ctx, a.cancel = context.WithCancel(context.WithoutCancel(ctx))
	a.detach = context.AfterFunc(ctx, a.cancel)
	a.Result, err = a.get.Open(a.ctx, t.Remote, path, options, 0)
	if err != nil {
		_ = a.Close()
		return nil, err
	}
	return a, nil
}

// Close closes the response body and cancels the GET. It always returns nil.
func (a *ReadResponse) Close() error {
	a.get.Close()
	a.detach()
	a.cancel()
	return nil
}

// ReadFromResponse turns a read's own GET into a feed of the draft, and returns a Reader of the response's bytes.
// It returns nil if the draft cannot accept those bytes.
func (d *Draft) ReadFromResponse(ctx context.Context, a *ReadResponse, extensions objectstore.Extensions) (r *Reader) {
	if err := d.Begin(ctx, a.Result, a.get.IsWholeObject); err != nil {
		d.table.OnCopyEnded(d.path, a.Result.Meta.Size, err)
		return nil
	}
	d.update(func() {
		if d.acceptsReaders() && !d.isDiskLagging && a.detach() {
			bytes := Span{a.get.Offset, a.get.End}
			r = d.newReader(ctx, bytes, extensions)
			r.isShortRange = !a.get.IsWholeObject && bytes.To-bytes.From < MinFeedSize
			r.runFeed(a.ctx, a.cancel, bytes, a.get)
		}
	})
	return r
}

// Resume returns a Reader that continues a read whose local copy was damaged. It returns nil if no draft can serve
// that version, or if the path has a copy again.
//
// Many readers hit the same damage at once. The version is known from the damaged copy, so they can share a feed
// before the remote has responded, even for short ranges. Such a feed never installs the draft: the policy may have
// evicted the object meanwhile, which only the path's operation queue knows.
func (t *Table) Resume(ctx context.Context, object *objectstore.GetResult, stall time.Duration) (r *Reader) {
	d, isLeader := t.Join(ctx, object.Meta.Path, NeedOpenDraft)
	defer t.Release(d)
	if isLeader {
		defer d.EndPendingGet(ctx)
	}
	version, known := d.Version()
	if known && !source.SameVersion(version, object.Meta) || t.Dir.Contains(d.path) {
		return nil
	}
	err := d.Begin(ctx, object, false)
	d.update(func() {
		if err == nil && d.acceptsReaders() {
			r = d.newReader(ctx, Span{object.Start, object.End}, objectstore.Extensions{})
			r.isResumed, r.remote.StallTimeout = true, stall
		}
	})
	d.await(ctx, 0, func() bool { return !d.willBeInstalledSoon() })
	return r
}
