package draft

import (
	"context"
	"slices"
	"time"

	"github.com/stardustdb/stardust/mirror/internal/source"
	"github.com/stardustdb/stardust/objectstore"
)

// A read gets a Reader in one of three ways: the draft offers its bytes (Read), it brings a GET of
// its own (ReadAnswer), or it has lost its copy (Resume).

// offers reports whether some bytes are present, or one feed is about to bring all the rest. A read that
// needed another GET later would fail if the object were replaced by then. d.mu is held.
func (d *Draft) offers(bytes Span) bool {
	return d.usable() && (d.content.present.skip(bytes.From) >= bytes.To || d.feedOfRest(bytes) != nil)
}

// feedOfRest returns that feed, or nil. d.mu is held.
func (d *Draft) feedOfRest(bytes Span) *Feed {
	return d.feedNear(d.content.present.skip(bytes.From), leadOf(bytes), func(f *Feed) bool {
		return !d.lagging && d.content.present.skip(f.bytes.To) >= bytes.To
	})
}

// offered returns the bytes that a read asks for, and whether the draft offers them. d.mu is held.
func (d *Draft) offered(options *objectstore.GetOptions) (Span, bool) {
	from, to, err := options.Range.Resolve(d.object.Meta.Size)
	bytes := Span{from, to}
	return bytes, err == nil && d.offers(bytes) && options.Check(d.object.Meta) == nil
}

// Offers reports whether the bytes of a read are present or about to come. fresh says that one
// running GET brings the whole object, so that the remote has just named the version.
func (d *Draft) Offers(options *objectstore.GetOptions) (offered, fresh bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	_, offered = d.offered(options)
	all := Span{0, d.object.Meta.Size}
	return offered, slices.ContainsFunc(d.feeds, func(f *Feed) bool { return f.answered && f.bytes == all })
}

// Read returns the result of a read, and the reader for its Body. Both are nil if the draft does
// not offer the bytes.
func (d *Draft) Read(ctx context.Context, options *objectstore.GetOptions) (result *objectstore.GetResult, r *Reader) {
	d.change(func() {
		bytes, offered := d.offered(options)
		if !offered {
			return
		}
		r = d.newReader(ctx, bytes, options.Extensions)
		r.follow(d.feedOfRest(bytes))
		result = &objectstore.GetResult{
			Meta: d.object.Meta, Attributes: d.object.Attributes.Clone(), Headers: d.object.Headers, Start: bytes.From, End: bytes.To,
		}
	})
	return result, r
}

// Answer is a read's own GET, which ends with the read unless it becomes a feed.
type Answer struct {
	Result *objectstore.GetResult

	get    source.Get
	call   context.Context //nolint:containedctx // that of the GET
	cancel context.CancelFunc
	detach func() bool // from the read's context
}

// Get makes a read's own GET. The caller closes it, unless [Draft.ReadAnswer] takes it.
func (t *Table) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (_ *Answer, err error) {
	a := &Answer{}
	a.call, a.cancel = context.WithCancel(context.WithoutCancel(ctx))
	a.detach = context.AfterFunc(ctx, a.cancel)
	a.Result, err = a.get.Open(a.call, t.Remote, path, options, 0)
	if err != nil {
		_ = a.Close()
		return nil, err
	}
	return a, nil
}

// Close ends the GET.
func (a *Answer) Close() error {
	a.get.Close()
	a.detach()
	a.cancel()
	return nil
}

// ReadAnswer makes a feed of a read's own GET, and returns the reader of its bytes. It returns nil
// if the draft cannot take them.
func (d *Draft) ReadAnswer(ctx context.Context, a *Answer, extensions objectstore.Extensions) (r *Reader) {
	if err := d.Begin(ctx, a.Result, a.get.Whole); err != nil {
		d.table.Ended(d.path, a.Result.Meta.Size, err)
		return nil
	}
	d.change(func() {
		if d.usable() && !d.lagging && a.detach() {
			bytes := Span{a.get.At, a.get.End}
			r = d.newReader(ctx, bytes, extensions)
			r.runFeed(a.call, a.cancel, bytes, a.get)
		}
	})
	return r
}

// Resume returns a reader that goes on with a read whose copy was damaged. It returns nil if no
// draft can help, or the path has a copy again.
//
// Damage meets many readers at once. The copy has described the version, so their feed is there to
// be followed before the remote has answered, and short ranges share it too. Such a feed installs
// nothing: the policy may have let the object go, which only the path's line knows.
func (t *Table) Resume(ctx context.Context, object *objectstore.GetResult, stall time.Duration) (r *Reader) {
	d, lead := t.Join(ctx, object.Meta.Path, Begun)
	defer t.Release(d)
	if lead {
		defer d.Answered(ctx)
	}
	version, known := d.Version()
	if known && !source.SameVersion(version, object.Meta) || t.Dir.Contains(d.path) {
		return nil
	}
	err := d.Begin(ctx, object, false)
	d.change(func() {
		if err == nil && d.usable() {
			r = d.newReader(ctx, Span{object.Start, object.End}, objectstore.Extensions{})
			r.resumed, r.remote.Stall = true, stall
		}
	})
	d.await(ctx, 0, func() bool { return !d.willBeInstalledSoon() })
	return r
}
