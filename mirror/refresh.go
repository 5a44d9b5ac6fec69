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
	if m.drafts.Find(path) == nil && m.ordering.Settled(path, func() bool { return !m.local.Contains(path) }) {
		return nil, nil
	}
	options = cmp.Or(options, &objectstore.GetOptions{})
	e := m.local.Index.Get(path)
	now, err := m.witness.Get(ctx, path, &objectstore.GetOptions{
		Head: true, Version: options.Version, Extensions: objectstore.WithExtension(options.Extensions, objectstore.AskChecksum{}),
	})
	if err == nil && e != nil && options.Version == "" && isMislabeled(path, e, now) {
		m.tryRelabel(ctx, path, e, now)
	}
	return now, err
}

// isMislabeled reports whether a copy has an object's bytes, with another time or other attributes.
func isMislabeled(path objectstore.Path, e *local.Entry, now *objectstore.GetResult) bool {
	sameTime := e.Meta(path).LastModified.Unix() == now.Meta.LastModified.Unix()
	sameAttributes := now.Attributes.Equal(*cmp.Or(e.Attributes, &objectstore.Attributes{}))
	return standsFor(e, now) && (!sameTime || !sameAttributes)
}

// tryRelabel gives a copy the metadata of an answer, unless its path is busy.
func (m *Mirror) tryRelabel(ctx context.Context, path objectstore.Path, e *local.Entry, now *objectstore.GetResult) {
	if !m.gate.enter() {
		return
	}
	defer m.gate.leave()
	release, ok := m.ordering.TryTurn(path)
	if !ok {
		return
	}
	defer release()
	if m.local.Index.Get(path) == e {
		_ = m.local.Relabel(ctx, path, e, local.MetadataOf(now)) // the next answer tries again
	}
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
	defer release()
	now, err := m.headOnce(ctx, path, objectstore.WithExtension(objectstore.Extensions{}, objectstore.AskChecksum{}))
	e := m.local.Index.Get(path)
	if err != nil || e == nil || !standsFor(e, now) {
		return false
	}
	return m.local.Relabel(ctx, path, e, local.MetadataOf(now)) == nil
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
