package mirror

import (
	"cmp"
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/internal/store/retry"
	"github.com/stardustdb/stardust/internal/store/s3pass"
	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/order"
	"github.com/stardustdb/stardust/mirror/internal/source"
	"github.com/stardustdb/stardust/objectstore"
)

// Other clients may overwrite an object. Some reads do not confirm their copy (confirm.go), and a stale copy wastes
// space, so the mirror also checks every response of the remote that passes through it:
//
//   - The response to a GET or HEAD is proof. A copy or draft that contradicts the response is dropped before the
//     caller gets the response.
//   - An entry of a listing is only a hint, and so is a caller's If-Match. Some stores format an ETag differently
//     in listings, and a listing page may be older than the copy. A HEAD then decides.
//
// Even with Options.WriteOnce, a ReadThrough first sends a HEAD for a copy that is not trusted (local.Trust):
//
//   - A copy is unconfirmed if the scan's listing lacks its object. With Options.ConfirmRecovered, every copy that
//     Open finds starts as unconfirmed.
//   - A copy is suspect if the scan's listing shows another version, while a failed write may still be applied, or
//     if Open has found a marker file for its path (see staleMarkers).

const (
	// maxConcurrentFreshnessChecks is how many HEADs one call of Mirror.Compare sends at a time.
	maxConcurrentFreshnessChecks = 16
	// freshnessCheckTimeout is how long a read waits for the remote to confirm an unconfirmed copy. After a timeout or
	// another transient error, reads skip the confirmation for freshnessCheckPause, so that copies stay usable during
	// an outage.
	freshnessCheckTimeout = 2 * time.Second
	freshnessCheckPause   = 10 * time.Second
)

// needsFreshnessCheck reports whether Options.ConfirmRecovered applies to path: the option is set, and the path is
// not immutable.
func (m *Mirror) needsFreshnessCheck(path objectstore.Path) bool {
	return m.options.ConfirmRecovered && !m.isImmutable(path)
}

// staleCheckingRemote wraps the remote for reads. It compares each response with the path's local copy and draft, and
// drops them if they are stale.
type staleCheckingRemote struct {
	objectstore.Store
	m *Mirror
}

// Get implements objectstore.Store.
func (w staleCheckingRemote) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	m := w.m
	before := m.local.Index.Get(path)
	result, err := w.Store.Get(ctx, path, options)
	if options.Version != "" {
		return result, err
	}
	// Check the draft before the copy, since the draft can become the copy until it is retired.
	d := m.drafts.Find(path)
	if err == nil {
		if d != nil {
			d.RetireIfDifferent(result.Meta)
		}
		e := m.local.Index.Get(path)
		if e != nil && source.Differs(e.Meta(path), result.Meta) {
			m.discard(path, overwrittenReason(e))
		} else {
			m.local.Index.SetTrust(e, local.Trusted)
		}
		return result, nil
	}
	if d != nil {
		version, ok := d.Version()
		if ok && errorProvesVersionStale(err, options, version) {
			d.Retire()
		}
	}
	// Judge only the copy that existed before the call. A copy installed since then may be newer than the error
	// response.
	switch {
	case before == nil || !errorProvesVersionStale(err, options, before.Meta(path)):
	case !errors.Is(err, objectstore.ErrNotFound):
		m.discard(path, overwrittenReason(before))
	default:
		m.discard(path, discardReason{cause: causeDeletedByOthers, entry: before})
	}
	return nil, err
}

// errorProvesVersionStale reports whether err, from a Get with these options, proves that version is not the remote's
// current version.
func errorProvesVersionStale(err error, options *objectstore.GetOptions, version objectstore.ObjectMeta) bool {
	switch {
	case errors.Is(err, objectstore.ErrPrecondition):
		return options.IfMatch != "" && objectstore.MatchETag(options.IfMatch, version.ETag)
	case errors.Is(err, objectstore.ErrNotModified):
		return options.IfNoneMatch != "" && !objectstore.MatchETag(options.IfNoneMatch, version.ETag)
	}
	return errors.Is(err, objectstore.ErrNotFound)
}

// headAndCompare sends a HEAD for path, and drops a local copy or draft that differs from the response.
func (m *Mirror) headAndCompare(ctx context.Context, path objectstore.Path) (*objectstore.GetResult, error) {
	return source.Head(ctx, m.staleCheckingRemote, path, objectstore.Extensions{}, m.options.StallTimeout)
}

// checkFreshnessWithTimeout calls [Mirror.Confirm], and fails if the remote does not respond within limit.
func (m *Mirror) checkFreshnessWithTimeout(ctx context.Context, path objectstore.Path, extensions objectstore.Extensions, limit time.Duration) error {
	_, err := m.confirmWithin(ctx, limit, path, &objectstore.GetOptions{Extensions: extensions})
	return err
}

// checkFreshnessBeforeRead sends a HEAD for a copy that is not trusted, and drops the copy if it is stale. It returns
// false if a suspect copy could not be confirmed, so that the read must go to the remote.
func (m *Mirror) checkFreshnessBeforeRead(ctx context.Context, path objectstore.Path) bool {
	trust, clock := m.local.Index.TrustOf(path), m.options.Clock
	pausedUntil := m.freshnessChecksPausedUntil.Load()
	if trust == local.Unconfirmed && (pausedUntil == nil || !clock.Now().Before(*pausedUntil)) {
		err := m.checkFreshnessWithTimeout(ctx, path, objectstore.Extensions{}, freshnessCheckTimeout)
		if objectstore.IsTransient(err) && ctx.Err() == nil {
			m.freshnessChecksPausedUntil.Store(new(clock.Now().Add(freshnessCheckPause)))
		}
		trust = m.local.Index.TrustOf(path) // the scan may have changed the trust level meanwhile
	}
	if trust != local.Suspect {
		return true
	}
	once := objectstore.WithExtension(objectstore.Extensions{}, retry.Once{}) // the read has its own retries
	return m.checkFreshnessWithTimeout(ctx, path, once, m.options.StallTimeout) == nil
}

// Compare checks local copies and downloads against object metadata that the caller got from the remote without the
// mirror, such as from a listing. Once it returns, no read gets a different version from a copy or a download. If a
// version differs, Compare confirms that with a HEAD. If the HEAD fails, the copy is dropped anyway. The mirror's
// own List and Get do this comparison automatically.
func (m *Mirror) Compare(ctx context.Context, objects ...objectstore.ObjectMeta) {
	var heads *errgroup.Group
	for _, object := range objects {
		d, e := m.drafts.Find(object.Path), m.local.Index.Get(object.Path)
		differs := e != nil && source.Differs(e.Meta(object.Path), object)
		if d != nil {
			version, known := d.Version()
			if !known {
				d.RetireIfDifferent(object)
			}
			differs = differs || known && source.Differs(version, object)
		}
		if !differs {
			continue
		}
		if heads == nil {
			heads = new(errgroup.Group)
			heads.SetLimit(maxConcurrentFreshnessChecks)
		}
		heads.Go(func() error {
			if _, err := m.headAndCompare(ctx, object.Path); !isNilOrNotFound(err) && ctx.Err() == nil {
				m.drafts.Retire(object.Path)
				e := m.local.Index.Get(object.Path)
				if e != nil && source.Differs(e.Meta(object.Path), object) {
					m.discard(object.Path, overwrittenReason(e))
				}
			}
			return nil
		})
	}
	if heads != nil {
		_ = heads.Wait() // the goroutines always return nil
	}
}

// CompareETag is like [Mirror.Compare], for the response to a GET or HEAD of the latest version. Such a response is
// proof, so CompareETag sends no HEAD. etag is empty if the object does not exist.
func (m *Mirror) CompareETag(path objectstore.Path, etag string) {
	d := m.drafts.Find(path)
	if d != nil {
		version, _ := d.Version()
		if version.ETag != etag || etag == "" {
			d.Retire()
		}
	}
	e := m.local.Index.Get(path)
	switch {
	case e == nil || e.HasETag(etag):
	case etag == "" && m.isImmutable(path): // a delete breaks no promise
		m.discard(path, discardReason{cause: causeDeletedByOthers, entry: e})
	default:
		m.discard(path, overwrittenReason(e))
	}
}

// Revalidate sends a HEAD for an object that has a local copy, and drops the copy if it is stale. grown is true if
// the object is longer than the copy was. A deleted object is not an error. If there is no copy, Revalidate makes
// no remote call. It may be called concurrently.
func (m *Mirror) Revalidate(ctx context.Context, path objectstore.Path) (grown bool, err error) {
	e := m.local.Index.Get(path)
	if e == nil {
		return false, nil
	}
	now, err := m.headAndCompare(ctx, path)
	if errors.Is(err, objectstore.ErrNotFound) {
		return false, nil
	}
	return err == nil && now.Meta.Size > e.Size, err
}

// hasOutdatedMetadata reports whether the copy e has the object's current bytes, but a different last-modified time
// or different attributes. For a suspect copy it also compares the S3 headers, since that copy may have missed a
// change of tags or object lock.
func hasOutdatedMetadata(path objectstore.Path, e *local.Entry, trust local.Trust, now *objectstore.GetResult) bool {
	sameTime := e.Meta(path).LastModified.Unix() == now.Meta.LastModified.Unix()
	sameAttributes := now.Attributes.Equal(*cmp.Or(e.Attributes, &objectstore.Attributes{}))
	sameHeaders := trust != local.Suspect || e.Headers() == now.Headers
	same := sameTime && sameAttributes && sameHeaders
	return hasSameContent(e, now) && !same
}

// tryUpdateMetadata replaces the metadata of the copy e with the metadata in the response now. It does nothing if
// the path is busy.
func (m *Mirror) tryUpdateMetadata(ctx context.Context, path objectstore.Path, e *local.Entry, now *objectstore.GetResult) {
	if !m.activeCalls.enter() {
		return
	}
	defer m.activeCalls.leave()
	release, ok := m.pathQueues.TryLock(path)
	if ok {
		// Ignore a write error: the startup index still gets the new metadata.
		m.updateMetadata(ctx, path, e, now, func(error) { release() })
	}
}

// updateMetadata replaces the in-memory metadata of the copy old with the metadata in the response now, and
// rewrites the .meta file, possibly in the background. It then calls end with the write's error. end must release
// the path lock.
func (m *Mirror) updateMetadata(ctx context.Context, path objectstore.Path, old *local.Entry, now *objectstore.GetResult, end func(error)) {
	md := local.MetadataOf(now)
	md.Attributes = md.Attributes.Clone() // the response belongs to the caller
	e := m.local.UpdateMetadata(path, old, md)
	if e == nil {
		end(nil)
		return
	}
	m.local.Disk.RunInBackground(func() { end(m.local.SaveMetadata(context.WithoutCancel(ctx), path, e, md)) })
}

// Refresh notifies the mirror of a finished request that bypassed it, and that may have changed the object at path
// or only its metadata, such as its tags. Refresh sends a HEAD. If the ETag is unchanged, the local copy keeps its
// bytes and gets the new metadata. Otherwise Refresh acts like [Mirror.Invalidate]. It may be called concurrently.
func (m *Mirror) Refresh(ctx context.Context, path objectstore.Path) {
	if !m.local.Contains(path) || !m.refreshMetadata(ctx, path) {
		m.Invalidate(ctx, path, nil)
	}
}

// refreshMetadata updates the metadata of the local copy from a HEAD, under the path lock. It returns false if the
// copy must be dropped instead.
func (m *Mirror) refreshMetadata(ctx context.Context, path objectstore.Path) bool {
	if !m.activeCalls.enter() {
		return false
	}
	defer m.activeCalls.leave()
	release, err := m.lockPaths(ctx, order.Delete, path)
	if err != nil {
		return false
	}
	// A marker file is required: after a crash, no listing would reveal that the old metadata is outdated.
	isMarkerMissing := m.ensureStaleMarker(path)
	now, err := m.headOnce(ctx, path, objectstore.WithExtension(objectstore.Extensions{}, s3pass.AskChecksum{}))
	if err == nil {
		m.checkImmutableWrite(path, now.Meta.ETag)
	}
	e := m.local.Index.Get(path)
	if isMarkerMissing || err != nil || e == nil || !hasSameContent(e, now) {
		release()
		return false
	}
	m.updateMetadata(ctx, path, e, now, func(err error) {
		if err != nil {
			m.discard(path, discardReason{cause: causeOutdated})
		}
		release()
	})
	return true
}

// hasSameContent reports whether the copy e has exactly the bytes that a GET of object would return.
func hasSameContent(e *local.Entry, object *objectstore.GetResult) bool {
	for name, value := range object.Headers.All() {
		if name == "X-Amz-Storage-Class" && (value == "GLACIER" || value == "DEEP_ARCHIVE") {
			return false // a GET of an archived object would fail
		}
	}
	return source.IsStrongETag(object.Meta.ETag) && e.HasETag(object.Meta.ETag) && e.Size == object.Meta.Size
}
