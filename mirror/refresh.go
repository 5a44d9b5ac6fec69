package mirror

import (
	"cmp"
	"context"

	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/order"
	"github.com/stardustdb/stardust/mirror/internal/source"
	"github.com/stardustdb/stardust/objectstore"
)

// Confirm makes a HEAD in the remote if the mirror has bytes of the object, and returns its answer.
// Once it has succeeded, no read gets an older version. If the mirror has no bytes and awaits none, it
// returns nil and makes no call: whatever is read then comes from a later call to the remote. Of the options,
// which may be nil, it uses Version and Extensions. The errors are the remote's. It may be called concurrently.
func (m *Mirror) Confirm(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	// The draft comes first: it may become the copy in between.
	if m.drafts.Find(path) == nil && m.hasNothingOf(path) {
		return nil, nil
	}
	options = cmp.Or(options, &objectstore.GetOptions{})
	e, trust := m.local.Index.Get(path), m.local.Index.TrustOf(path)
	now, err := m.witness.Get(ctx, path, &objectstore.GetOptions{
		Head: true, Version: options.Version, Extensions: objectstore.WithExtension(options.Extensions, objectstore.AskChecksum{}),
	})
	if err == nil && e != nil && options.Version == "" && isMislabeled(path, e, trust, now) {
		m.tryRelabel(ctx, path, e, now)
	}
	return now, err
}

// Confirmed is the extension of a Get whose caller has just called [Mirror.Confirm]. The mirror does not ask again.
type Confirmed struct{}

// GetMissing answers a read that neither a copy nor a running download could, by one GET of its own. So
// that read needs no [Mirror.Confirm]. It returns nil and no error for any other read, and without
// Options.StreamMisses. options is not nil. The errors are the remote's. It may be called concurrently.
func (m *Mirror) GetMissing(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	route, err := m.policy.ReadRoute(path, options)
	streams := err == nil && route == ReadThrough && m.options.StreamMisses && !options.Head && !m.closed.Load()
	if !streams || !m.lacks(path, options) {
		return nil, nil
	}
	bump(&m.counters.ReadThroughs, 1)
	if m.local.Contains(path) || options.Version != "" {
		return m.witness.Get(ctx, path, options)
	}
	x := miss{m: m, path: path, options: options, draft: m.drafts.Acquire(path)}
	defer m.drafts.Release(x.draft)
	if isWhole(options) && x.draft.Lead() {
		defer x.draft.Answered(ctx)
	}
	return x.fromRemote(ctx)
}

// lacks reports whether the mirror has or awaits something of an object, but not what a read asks for.
func (m *Mirror) lacks(path objectstore.Path, options *objectstore.GetOptions) bool {
	d, e := m.drafts.Find(path), m.local.Index.Get(path)
	switch {
	case e != nil:
		otherVersion := options.Version != "" && options.Version != e.Version()
		otherETag := options.IfMatch != "" && !objectstore.MatchETag(options.IfMatch, e.ETag())
		return otherVersion || otherETag
	case d != nil:
		coming := isWhole(options) && d.IsAsked()
		offered, _ := d.Offers(options)
		available := coming || offered
		return options.Version != "" || !available
	}
	return !m.ordering.Idle(path)
}

// isMislabeled reports whether a copy has an object's bytes, with another time or other attributes.
// A suspect one may also have missed a change of its tags or its lock.
func isMislabeled(path objectstore.Path, e *local.Entry, trust local.Trust, now *objectstore.GetResult) bool {
	sameTime := e.Meta(path).LastModified.Unix() == now.Meta.LastModified.Unix()
	sameAttributes := now.Attributes.Equal(*cmp.Or(e.Attributes, &objectstore.Attributes{}))
	sameHeaders := trust != local.Suspect || e.Headers() == now.Headers
	same := sameTime && sameAttributes && sameHeaders
	return standsFor(e, now) && !same
}

// tryRelabel gives a copy the metadata of an answer, unless its path is busy.
func (m *Mirror) tryRelabel(ctx context.Context, path objectstore.Path, e *local.Entry, now *objectstore.GetResult) {
	if !m.gate.enter() {
		return
	}
	defer m.gate.leave()
	release, ok := m.ordering.TryTurn(path)
	if ok {
		m.setLabels(ctx, path, e, now, func(error) { release() }) // the startup index has them all the same
	}
}

// setLabels gives a copy the metadata of an answer, and has its .meta file follow. It then calls end, which
// ends the path's turn.
func (m *Mirror) setLabels(ctx context.Context, path objectstore.Path, old *local.Entry, now *objectstore.GetResult, end func(error)) {
	md := local.MetadataOf(now)
	md.Attributes = md.Attributes.Clone() // the answer is the caller's
	e := m.local.Relabel(path, old, md)
	if e == nil {
		end(nil)
		return
	}
	m.local.Disk.Background(func() { end(m.local.SaveLabels(context.WithoutCancel(ctx), path, e, md)) })
}

// Refresh tells the mirror of a request that went past it, has ended, and may have changed the object
// at path or only what describes it, such as its tags. It makes a HEAD. If the ETag stands, the copy
// keeps its bytes and gets the new metadata. Otherwise it is [Mirror.Invalidate]. It may be called
// concurrently.
func (m *Mirror) Refresh(ctx context.Context, path objectstore.Path) {
	if !m.local.Contains(path) || !m.relabel(ctx, path) {
		m.Invalidate(ctx, path, nil)
	}
}

// relabel gives a copy the remote's metadata in its path's turn, and reports whether it could.
func (m *Mirror) relabel(ctx context.Context, path objectstore.Path) bool {
	if !m.gate.enter() {
		return false
	}
	defer m.gate.leave()
	release, err := m.takeTurn(ctx, order.Delete, path)
	if err != nil {
		return false
	}
	unmarked := m.mark(path) // after a crash, no listing would then show the old labels to be wrong
	now, err := m.headOnce(ctx, path, objectstore.WithExtension(objectstore.Extensions{}, objectstore.AskChecksum{}))
	e := m.local.Index.Get(path)
	if unmarked || err != nil || e == nil || !standsFor(e, now) {
		release()
		return false
	}
	m.setLabels(ctx, path, e, now, func(err error) {
		if err != nil {
			m.discard(path, reason{cause: outdated})
		}
		release()
	})
	return true
}

// standsFor reports whether a copy has the bytes that a GET of an object would bring.
func standsFor(e *local.Entry, object *objectstore.GetResult) bool {
	for name, value := range object.Headers.All() {
		if name == "X-Amz-Storage-Class" && (value == "GLACIER" || value == "DEEP_ARCHIVE") {
			return false // it cannot be read
		}
	}
	return source.IsStrong(object.Meta.ETag) && e.IsOf(object.Meta.ETag) && e.Size == object.Meta.Size
}
