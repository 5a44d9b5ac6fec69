package mirror

import (
	"cmp"
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/order"
	"github.com/stardustdb/stardust/mirror/internal/source"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/retry"
)

// Other clients may overwrite an object. The mirror does not ask before it reads a copy, but it
// uses every answer of the remote that passes:
//
//   - The answer to a GET or HEAD is proof. A copy or draft that contradicts it is dropped before the
//     caller gets the answer.
//   - An entry of a listing is a hint, and so is a caller's If-Match. Some stores spell an ETag
//     differently in listings, and a page may be older than the copy. A HEAD decides.
//
// A read on the route ReadThrough first asks the remote about a copy that is not trusted (local.Trust):
//
//   - A copy is unconfirmed if the scan's listing lacks it, and with Options.ConfirmRecovered from Open on.
//   - It is suspect if that listing has another version, while a failed write may still be applied, or if
//     Open has found a marker (evict.go).

const (
	// confirmations is how many HEADs are made at a time for one listing.
	confirmations = 16
	// confirmTimeout is how long a read waits for the remote's word on an unconfirmed copy. If that
	// does not come, no read asks for confirmPause: copies must be of use in an outage.
	confirmTimeout = 2 * time.Second
	confirmPause   = 10 * time.Second
)

func (m *Mirror) isImmutable(path objectstore.Path) bool {
	return m.options.Immutable != nil && m.options.Immutable(path)
}

// confirms reports whether Options.ConfirmRecovered applies to a path.
func (m *Mirror) confirms(path objectstore.Path) bool {
	return m.options.ConfirmRecovered && !m.isImmutable(path)
}

// witness is the remote as reads call it: it compares each answer with what is local.
type witness struct {
	objectstore.Store
	m *Mirror
}

// Get implements objectstore.Store.
func (w witness) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	m := w.m
	before := m.local.Index.Get(path)
	result, err := w.Store.Get(ctx, path, options)
	if options.Version != "" {
		return result, err
	}
	// The draft comes first: it may be installed until it is retired.
	d := m.drafts.Find(path)
	if err == nil {
		if d != nil {
			d.Compare(result.Meta)
		}
		e := m.local.Index.Get(path)
		if e != nil && source.Differs(e.Meta(path), result.Meta) {
			m.discard(path, overwritten(e))
		} else {
			m.local.Index.SetTrust(e, local.Trusted)
		}
		return result, nil
	}
	if d != nil {
		version, ok := d.Version()
		if ok && refutes(err, options, version) {
			d.Retire()
		}
	}
	// A copy that has appeared since the call began may be newer than the refusal.
	switch {
	case before == nil || !refutes(err, options, before.Meta(path)):
	case !errors.Is(err, objectstore.ErrNotFound):
		m.discard(path, overwritten(before))
	default:
		m.discard(path, reason{cause: deletedByOthers, of: before})
	}
	return nil, err
}

// refutes reports whether the remote's error shows that it does not have a version.
func refutes(err error, options *objectstore.GetOptions, version objectstore.ObjectMeta) bool {
	switch {
	case errors.Is(err, objectstore.ErrPrecondition):
		return options.IfMatch != "" && objectstore.MatchETag(options.IfMatch, version.ETag)
	case errors.Is(err, objectstore.ErrNotModified):
		return options.IfNoneMatch != "" && !objectstore.MatchETag(options.IfNoneMatch, version.ETag)
	}
	return errors.Is(err, objectstore.ErrNotFound)
}

// confirm asks the remote for the version of an object, which drops what differs.
func (m *Mirror) confirm(ctx context.Context, path objectstore.Path) (*objectstore.GetResult, error) {
	return source.Head(ctx, m.witness, path, objectstore.Extensions{}, m.options.StallTimeout)
}

// confirmForRead is a [Mirror.Confirm] that ends after a silence of limit.
func (m *Mirror) confirmForRead(ctx context.Context, path objectstore.Path, extensions objectstore.Extensions, limit time.Duration) error {
	call := source.Watch(ctx, limit)
	defer call.Stop()
	_, err := m.Confirm(call, path, &objectstore.GetOptions{Extensions: extensions})
	return source.ExplainStall(call, err)
}

// confirmBeforeRead asks the remote about a copy that is not trusted, and drops it if it is stale. It
// returns false if only the remote may answer the read.
func (m *Mirror) confirmBeforeRead(ctx context.Context, path objectstore.Path) bool {
	trust, clock := m.local.Index.TrustOf(path), m.options.Clock
	pausedUntil := m.confirmPaused.Load()
	if trust == local.Unconfirmed && (pausedUntil == nil || !clock.Now().Before(*pausedUntil)) {
		err := m.confirmForRead(ctx, path, objectstore.Extensions{}, confirmTimeout)
		if objectstore.IsTransient(err) && ctx.Err() == nil {
			m.confirmPaused.Store(new(clock.Now().Add(confirmPause)))
		}
		trust = m.local.Index.TrustOf(path) // the scan may have listed it meanwhile
	}
	if trust != local.Suspect {
		return true
	}
	once := objectstore.WithExtension(objectstore.Extensions{}, retry.Once{}) // the read has retries of its own
	return m.confirmForRead(ctx, path, once, m.options.StallTimeout) == nil
}

// Compare tells the mirror what the remote has said of some objects in an answer that went past it,
// such as a listing. It returns once no read gets another version from a copy or a download. Where
// one differs, it asks the remote again; if that fails, the copy is dropped all the same. The
// mirror's own List and Get compare by themselves.
func (m *Mirror) Compare(ctx context.Context, objects ...objectstore.ObjectMeta) {
	var asking *errgroup.Group
	for _, object := range objects {
		d, e := m.drafts.Find(object.Path), m.local.Index.Get(object.Path)
		doubted := e != nil && source.Differs(e.Meta(object.Path), object)
		if d != nil {
			version, known := d.Version()
			if !known {
				d.Compare(object)
			}
			doubted = doubted || known && source.Differs(version, object)
		}
		if !doubted {
			continue
		}
		if asking == nil {
			asking = new(errgroup.Group)
			asking.SetLimit(confirmations)
		}
		asking.Go(func() error {
			if _, err := m.confirm(ctx, object.Path); !isGone(err) && ctx.Err() == nil {
				m.drafts.Retire(object.Path)
				e := m.local.Index.Get(object.Path)
				if e != nil && source.Differs(e.Meta(object.Path), object) {
					m.discard(object.Path, overwritten(e))
				}
			}
			return nil
		})
	}
	if asking != nil {
		_ = asking.Wait() // none fails
	}
}

// CompareETag is [Mirror.Compare] for the answer to a GET or HEAD of the latest version, which needs
// no second question. etag is empty if the remote has no object.
func (m *Mirror) CompareETag(path objectstore.Path, etag string) {
	d := m.drafts.Find(path)
	if d != nil {
		version, _ := d.Version()
		if version.ETag != etag || etag == "" {
			d.Retire()
		}
	}
	if e := m.local.Index.Get(path); e != nil && !e.IsOf(etag) {
		m.discard(path, overwritten(e))
	}
}

// Revalidate asks the remote about an object that has a copy, and drops a copy that is stale. grown
// reports that the object is longer than the copy was. A deleted object is no error. Without a
// copy it makes no call. It may be called concurrently.
func (m *Mirror) Revalidate(ctx context.Context, path objectstore.Path) (grown bool, err error) {
	e := m.local.Index.Get(path)
	if e == nil {
		return false, nil
	}
	now, err := m.confirm(ctx, path)
	if errors.Is(err, objectstore.ErrNotFound) {
		return false, nil
	}
	return err == nil && now.Meta.Size > e.Size, err
}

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
