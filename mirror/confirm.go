package mirror

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/stardustdb/stardust/internal/store/retry"
	"github.com/stardustdb/stardust/internal/store/s3pass"
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/mirror/internal/source"
	"github.com/stardustdb/stardust/objectstore"
)

// A read on the route ReadThrough is confirmed by a HEAD in the remote, and only its bytes come from the copy. Each
// read sends its own HEAD: one that is under way may be older than another client's write, and waiting for the next
// would double the time. A read whose bytes are not here needs only its GET.

// confirmTimeout is how long the HEAD that confirms a read is retried. A download may be retried forever, but a
// program that reads a copy should learn of an outage before its own clients give up.
const confirmTimeout = 15 * time.Second

// Confirmed is an extension for a Get whose caller knows which version it wants, because it has just called
// [Mirror.Confirm], or continues a read with IfMatch. The mirror then sends no HEAD to confirm its copy.
type Confirmed struct{}

// needsConfirmation reports whether a ReadThrough must ask the remote before it uses local bytes.
func (m *Mirror) needsConfirmation(path objectstore.Path, options *objectstore.GetOptions) bool {
	if m.options.WriteOnce || m.isImmutable(path) {
		return false
	}
	_, confirmed := objectstore.ExtensionOf[Confirmed](options.Extensions)
	return !confirmed
}

// getConfirmed serves a ReadThrough with a version that the remote has had since the read began.
func (m *Mirror) getConfirmed(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	if m.options.StreamMisses && !options.Head && m.hasOnlyUnusableLocalState(path, options) {
		return m.getMissing(ctx, path, options)
	}
	now, err := m.confirmWithRetries(ctx, path, options)
	switch {
	case err != nil && (options.Head || objectstore.IsTransient(err) || ctx.Err() != nil):
		return nil, err
	case errors.Is(err, objectstore.ErrNotFound) && options.Version == "":
		return nil, err
	case err != nil:
		return m.staleCheckingRemote.Get(ctx, path, options) // the refusal of a HEAD has no body, and so no reason
	case now == nil:
		return m.getReadThrough(ctx, path, options) // all that it can find there is newer than this read
	}
	err = options.Check(now.Meta)
	if errors.Is(err, objectstore.ErrNotModified) {
		err = &NotModifiedError{Meta: now.Meta, Attributes: now.Attributes}
	}
	if err == nil && options.Head {
		now.Start, now.End, err = options.Range.Resolve(now.Meta.Size)
	}
	switch {
	case err != nil:
		return nil, m.wrapError(storeop.Get, path, err)
	case options.Head:
		return now, nil
	}
	return m.getVersion(ctx, path, options, now)
}

// confirmWithRetries repeats [Mirror.Confirm] after transient errors, within confirmTimeout and Options.MaxRetries.
func (m *Mirror) confirmWithRetries(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	o := &m.options
	deadline := o.Clock.Now().Add(confirmTimeout)
	once := &objectstore.GetOptions{Version: options.Version, Extensions: objectstore.WithExtension(options.Extensions, retry.Once{})}
	for try := 0; ; try++ {
		now, err := m.confirmWithin(ctx, o.StallTimeout, path, once)
		if !objectstore.IsTransient(err) || !o.MaxRetries.Allow(try) {
			return now, err
		}
		pause := max(o.Backoff.Delay(try, o.Random()), objectstore.RetryAfter(err), time.Millisecond)
		if o.Clock.Now().Add(pause).After(deadline) {
			return nil, err
		}
		if err := o.Clock.Sleep(ctx, pause); err != nil {
			return nil, m.wrapError(storeop.Get, path, err)
		}
	}
}

// confirmWithin calls [Mirror.Confirm], and fails if the remote does not respond within limit.
func (m *Mirror) confirmWithin(ctx context.Context, limit time.Duration, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	call := source.WithStallTimeout(ctx, limit)
	defer call.Stop()
	now, err := m.Confirm(call, path, options)
	return now, source.WrapStallError(call, err)
}

// getVersion serves a GET with the version that the remote has just named in now, or with a later one.
func (m *Mirror) getVersion(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions, now *objectstore.GetResult) (*objectstore.GetResult, error) {
	if !source.IsStrongETag(now.Meta.ETag) {
		return m.staleCheckingRemote.Get(ctx, path, options) // nothing shows that the copy is of that version
	}
	result, err := m.getReadThrough(ctx, path, &objectstore.GetOptions{
		Range: options.Range, Version: options.Version, IfMatch: now.Meta.ETag,
		Extensions: objectstore.WithExtension(options.Extensions, Confirmed{}),
	})
	if errors.Is(err, objectstore.ErrPrecondition) {
		return m.staleCheckingRemote.Get(ctx, path, options) // the object has changed again
	}
	if err == nil && result.Meta.Size == now.Meta.Size { // an ETag stands only for the bytes
		result.Meta, result.Attributes, result.Headers = now.Meta, now.Attributes, now.Headers
	}
	return result, err
}

// Confirm sends a HEAD to the remote if the mirror holds or is receiving bytes of the object, and returns the
// response. After Confirm has succeeded, no read gets an older version. If the mirror has no bytes and expects
// none, Confirm returns nil without a remote call, since any later read must then go to the remote. It uses only
// Version and Extensions of options, which may be nil. It returns the remote's errors, and may be called
// concurrently. A [ReadThrough] calls Confirm by itself, unless the object is immutable or Options.WriteOnce is set.
func (m *Mirror) Confirm(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	// Check for a draft before checking for a copy, since the draft may become the copy in between.
	if m.drafts.Find(path) == nil && m.hasNoCopyOrOperation(path) {
		return nil, nil
	}
	options = cmp.Or(options, &objectstore.GetOptions{})
	e, trust := m.local.Index.Get(path), m.local.Index.TrustOf(path)
	now, err := m.staleCheckingRemote.Get(ctx, path, &objectstore.GetOptions{
		Head: true, Version: options.Version, Extensions: objectstore.WithExtension(options.Extensions, s3pass.AskChecksum{}),
	})
	if err == nil && e != nil && options.Version == "" && hasOutdatedMetadata(path, e, trust, now) {
		m.tryUpdateMetadata(ctx, path, e, now)
	}
	return now, err
}

// getMissing serves a read that neither a local copy nor a running download can serve, with one GET to the remote.
func (m *Mirror) getMissing(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (answer *objectstore.GetResult, _ error) {
	addToCounter(&m.counters.ReadThroughs, 1)
	if m.local.Contains(path) || options.Version != "" {
		return m.staleCheckingRemote.Get(ctx, path, options)
	}
	x := m.newMiss(path, options)
	defer func() { x.handOver(answer) }()
	x.draft = m.drafts.Acquire(path)
	defer m.drafts.Release(x.draft)
	if isWholeObjectRead(options) && x.draft.TryBeginPendingGet() {
		defer x.draft.EndPendingGet(ctx)
	}
	return x.fromRemote(ctx)
}

// hasOnlyUnusableLocalState reports whether path has a copy, a draft or a queued operation, but none that can serve a
// read with these options.
func (m *Mirror) hasOnlyUnusableLocalState(path objectstore.Path, options *objectstore.GetOptions) bool {
	d, e := m.drafts.Find(path), m.local.Index.Get(path)
	switch {
	case e != nil:
		otherVersion := options.Version != "" && options.Version != e.Version()
		otherETag := options.IfMatch != "" && !objectstore.MatchETag(options.IfMatch, e.ETag())
		return otherVersion || otherETag
	case d != nil:
		coming := isWholeObjectRead(options) && d.HasPendingGet()
		offered, _ := d.CanServe(options)
		available := coming || offered
		return options.Version != "" || !available
	}
	return !m.pathQueues.IsIdle(path)
}
