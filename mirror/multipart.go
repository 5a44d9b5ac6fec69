package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/mirror/internal/draft"
	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/objectstore"
)

// PutMultipart implements objectstore.Store. The policy's MultipartRoute chooses the destination. With
// [MultipartMirror], a local disk failure in a part or in Complete aborts the upload, and is returned as a [Local].
// A local failure after the remote has completed the upload is returned as a [WriteCommitted].
func (m *Mirror) PutMultipart(ctx context.Context, path objectstore.Path, options *objectstore.MultipartOptions) (objectstore.Upload, error) {
	if options == nil {
		options = &objectstore.MultipartOptions{}
	}
	leave, err := m.beginCall(storeop.CreateMultipart, path)
	if err != nil {
		return nil, err
	}
	defer leave()
	route, err := m.multipartRoute(path, options)
	if err != nil {
		return nil, m.wrapError(storeop.CreateMultipart, path, err)
	}
	var p *localUpload
	if route == MultipartMirror {
		if p, err = m.newLocalUpload(ctx, path, options.Attributes); err != nil {
			return nil, m.wrapError(storeop.CreateMultipart, path, err)
		}
	}
	upload, err := m.remote.PutMultipart(ctx, path, options)
	if err != nil {
		p.discard()
		return nil, err
	}
	if p == nil {
		return &remoteUpload{upload, m, path}, nil
	}
	u := &mirroredUpload{m: m, path: path, remote: upload, local: p}
	m.uploads.add(uploadKey{upload: u}, p)
	return u, nil
}

// multipartRoute asks the policy for the route of a multipart upload. The error is a PolicyError.
func (m *Mirror) multipartRoute(path objectstore.Path, options *objectstore.MultipartOptions) (MultipartRoute, error) {
	route, err := m.policy.MultipartRoute(path, options)
	if err == nil && route != MultipartRemote && route != MultipartMirror {
		err = fmt.Errorf("%v does not exist", route)
	}
	if err != nil {
		return 0, &PolicyError{path, err}
	}
	return route, nil
}

// mirroredUpload is an Upload that goes to the remote and the local disk.
type mirroredUpload struct {
	m      *Mirror
	path   objectstore.Path
	remote objectstore.Upload
	local  *localUpload
}

func (u *mirroredUpload) PutPart(ctx context.Context, number int, body objectstore.Body) error {
	leave, err := u.m.beginCall(storeop.UploadPart, u.path)
	if err != nil {
		return err
	}
	defer leave()
	if err := objectstore.CheckPartNumber(number); err != nil {
		return u.m.wrapError(storeop.UploadPart, u.path, err)
	}
	err = u.local.putPart(ctx, number, body, func(body objectstore.Body) (string, error) {
		return "", u.remote.PutPart(ctx, number, body)
	})
	if err != nil {
		err = u.m.handlePartFailure(ctx, u.path, u.local, err, func(ctx context.Context) error { return u.remote.Abort(ctx) })
		u.m.unregisterUploadIfEnded(uploadKey{upload: u}, u.local, err, false)
		return err
	}
	return nil
}

func (u *mirroredUpload) Complete(ctx context.Context) (*objectstore.PutResult, error) {
	result, err := u.m.completeUpload(ctx, u.path, u.local, u.local.completedParts(), false, u.remote.Complete, u.remote.Abort)
	u.m.unregisterUploadIfEnded(uploadKey{upload: u}, u.local, err, err == nil)
	return result, err
}

func (u *mirroredUpload) Abort(ctx context.Context) error {
	leave, err := u.m.beginCall(storeop.AbortMultipart, u.path)
	if err != nil {
		return err
	}
	defer leave()
	u.local.discard()
	u.m.uploads.remove(uploadKey{upload: u})
	return u.remote.Abort(ctx)
}

// handlePartFailure returns the wrapped error of a failed part. If the local disk caused the failure, it first aborts
// the upload.
func (m *Mirror) handlePartFailure(ctx context.Context, path objectstore.Path, p *localUpload, err error, abort func(context.Context) error) error {
	if local.IsDiskError(err) {
		m.local.ErrorCounts.IOErrors.Add(1)
		m.abortAfterLocalFailure(ctx, path, p, err, abort)
	}
	return m.wrapError(storeop.UploadPart, path, err)
}

// abortAfterLocalFailure discards the local files of an upload, and aborts the upload in the remote.
func (m *Mirror) abortAfterLocalFailure(ctx context.Context, path objectstore.Path, p *localUpload, cause error, abort func(context.Context) error) {
	p.discard()
	// Abort even if the caller's context has been canceled.
	if err := abort(context.WithoutCancel(ctx)); err != nil {
		m.logger.Warn("cannot abort upload", "path", path, "error", err, "cause", cause)
	}
}

// completeUpload completes a multipart upload in the remote, and installs the local copy. p is nil if no parts were
// stored locally, in which case the object is downloaded.
func (m *Mirror) completeUpload(
	ctx context.Context, path objectstore.Path, p *localUpload, chosen []objectstore.Part, addsMetadata bool,
	complete func(context.Context) (*objectstore.PutResult, error), abort func(context.Context) error,
) (*objectstore.PutResult, error) {
	const op = storeop.CompleteMultipart
	leave, err := m.beginCall(op, path)
	if err != nil {
		return nil, err
	}
	defer leave()
	// The object is created only by the completion, so the path lock is taken only now. An upload that is never
	// completed must not block its path.
	lock, err := m.beginWrite(ctx, path)
	if errors.Is(err, errPathBusy) {
		result, err := complete(ctx)
		m.afterUnlockedWrite(ctx, path, result, err)
		if err == nil {
			p.discard()
		}
		return result, err
	}
	if err != nil {
		return nil, m.wrapError(op, path, err)
	}
	defer lock.release()
	if p != nil {
		lock.addCleanup(p.pin())
	}
	if p != nil && !p.survivesDiskFailure { // assemble now, while a local failure can still abort the upload
		if _, err := p.assemble(ctx, chosen); err != nil {
			m.local.ErrorCounts.IOErrors.Add(1)
			m.abortAfterLocalFailure(ctx, path, p, err, abort)
			return nil, m.wrapError(op, path, err)
		}
	}
	result, err := complete(ctx)
	if err != nil {
		m.afterFailedWrite(ctx, lock, objectstore.Overwrite, err)
		return nil, m.wrapError(op, path, err)
	}
	lock.addCleanup(p.discard)
	m.checkImmutableWrite(path, result.ETag)
	if err := m.installUpload(ctx, lock, p, chosen, result, addsMetadata); err != nil {
		return nil, m.committedError(op, path, result, err)
	}
	return result, nil
}

// installUpload makes the local copy of an upload that the remote has completed, from the local parts or by a
// download. p may be nil.
func (m *Mirror) installUpload(ctx context.Context, lock *writePathLock, p *localUpload, chosen []objectstore.Part, result *objectstore.PutResult, addsMetadata bool) error {
	fetch := func(ctx context.Context) error { return m.downloadAfterWrite(ctx, lock.path) }
	switch {
	case p.hasParts(chosen):
	case m.options.StreamMisses:
		return lock.finish(ctx, fetch)
	default:
		return fetch(ctx)
	}
	md := local.Metadata{Attributes: p.attributes}
	// Only some remotes store metadata that is added at completion, so ask with a HEAD in that case.
	m.fillWrittenMetadata(ctx, lock.path, &md, result, addsMetadata || result.MoreHeaders)
	chosen = slices.Clone(chosen)
	return lock.finish(ctx, func(ctx context.Context) error {
		w, _ := p.assemble(ctx, chosen) // without KeepUploads, this returns the file that completeUpload assembled
		if w == nil {
			return fetch(ctx)
		}
		md.Size, md.Sums = w.size, w.sums
		return m.finishWrite(ctx, lock.path, w.file, md, nil)
	})
}

// downloadAfterWrite downloads an object that was just written, but whose bytes are not available locally. The caller
// holds the path lock.
func (m *Mirror) downloadAfterWrite(ctx context.Context, path objectstore.Path) error {
	if m.options.StreamMisses { // reads do not wait for downloads, so the writer need not wait either
		m.discard(path, discardReason{cause: causeOutdated})
		if m.downloadsUnasked(path) {
			m.prefetch([]objectstore.Path{path})
		}
		return nil
	}
	err := m.local.CheckCanCopy(path)
	if err == nil {
		err = m.downloads.DownloadLocked(ctx, path)
	}
	if err == nil {
		addToCounter(&m.counters.MirrorWrites, 1)
		return nil
	}
	m.discard(path, discardReason{cause: causeOutdated})
	if errors.Is(err, draft.ErrNotKept) {
		return nil // the policy declined the copy, which is not a failure
	}
	return err
}

// multipartStore returns the remote as a MultipartStore.
func (m *Mirror) multipartStore(op string, path objectstore.Path) (objectstore.MultipartStore, error) {
	store, ok := m.remote.(objectstore.MultipartStore)
	if !ok {
		return nil, m.wrapError(op, path, fmt.Errorf("%w: uploads of %s have no ids", objectstore.ErrUnsupported, m.remote))
	}
	return store, nil
}

// CreateMultipart implements objectstore.MultipartStore.
func (m *Mirror) CreateMultipart(ctx context.Context, path objectstore.Path, options *objectstore.MultipartOptions) (string, error) {
	if options == nil {
		options = &objectstore.MultipartOptions{}
	}
	store, err := m.multipartStore(storeop.CreateMultipart, path)
	if err != nil {
		return "", err
	}
	leave, err := m.beginCall(storeop.CreateMultipart, path)
	if err != nil {
		return "", err
	}
	defer leave()
	route, err := m.multipartRoute(path, options)
	if err != nil {
		return "", m.wrapError(storeop.CreateMultipart, path, err)
	}
	var p *localUpload
	if route == MultipartMirror {
		if p, err = m.newLocalUpload(ctx, path, options.Attributes); err != nil {
			return "", m.wrapError(storeop.CreateMultipart, path, err)
		}
	}
	id, err := store.CreateMultipart(ctx, path, options)
	if err != nil {
		p.discard()
		return "", err
	}
	if p != nil {
		m.uploads.add(uploadKey{path: path, id: id}, p)
	}
	return id, nil
}

// HasUpload reports whether the mirror is storing the parts of an upload that CreateMultipart began, in order to
// make a local copy. Other uploads gain nothing from going through the mirror.
func (m *Mirror) HasUpload(path objectstore.Path, id string) bool {
	return m.uploads.get(uploadKey{path: path, id: id}) != nil
}

// UploadPart implements objectstore.MultipartStore.
func (m *Mirror) UploadPart(ctx context.Context, path objectstore.Path, id string, number int, body objectstore.Body) (objectstore.Part, error) {
	store, err := m.multipartStore(storeop.UploadPart, path)
	if err != nil {
		return objectstore.Part{}, err
	}
	leave, err := m.beginCall(storeop.UploadPart, path)
	if err != nil {
		return objectstore.Part{}, err
	}
	defer leave()
	p := m.uploads.get(uploadKey{path: path, id: id})
	if p == nil || objectstore.CheckPartNumber(number) != nil {
		return store.UploadPart(ctx, path, id, number, body)
	}
	var uploaded objectstore.Part
	err = p.putPart(ctx, number, body, func(body objectstore.Body) (etag string, err error) {
		uploaded, err = store.UploadPart(ctx, path, id, number, body)
		return uploaded.ETag, err
	})
	if err != nil {
		err = m.handlePartFailure(ctx, path, p, err, func(ctx context.Context) error { return store.AbortMultipart(ctx, path, id) })
		m.unregisterUploadIfEnded(uploadKey{path: path, id: id}, p, err, false)
		return objectstore.Part{}, err
	}
	return uploaded, nil
}

// CompleteMultipart implements objectstore.MultipartStore. Parts that an earlier process uploaded are not available
// locally. In that case the object is downloaded before CompleteMultipart returns.
func (m *Mirror) CompleteMultipart(ctx context.Context, path objectstore.Path, id string, parts []objectstore.Part, options *objectstore.CompleteOptions) (*objectstore.PutResult, error) {
	const op = storeop.CompleteMultipart
	if options == nil {
		options = &objectstore.CompleteOptions{}
	}
	store, err := m.multipartStore(op, path)
	if err != nil {
		return nil, err
	}
	key := uploadKey{path: path, id: id}
	p := m.uploads.get(key)
	if p == nil {
		route, err := m.multipartRoute(path, &objectstore.MultipartOptions{
			Mode: options.Mode, UpdateVersion: options.UpdateVersion, Extensions: options.Extensions,
		})
		if err != nil {
			return nil, m.wrapError(op, path, err)
		}
		if route == MultipartRemote {
			leave, err := m.beginCall(op, path)
			if err != nil {
				return nil, err
			}
			defer leave()
			result, err := store.CompleteMultipart(ctx, path, id, parts, options)
			m.dropSupersededCopy(ctx, path, result, err)
			return result, err
		}
	}
	result, err := m.completeUpload(ctx, path, p, parts, len(options.Metadata) > 0,
		func(ctx context.Context) (*objectstore.PutResult, error) {
			return store.CompleteMultipart(ctx, path, id, parts, options)
		},
		func(ctx context.Context) error { return store.AbortMultipart(ctx, path, id) })
	m.unregisterUploadIfEnded(key, p, err, err == nil)
	return result, err
}

// AbortMultipart implements objectstore.MultipartStore.
func (m *Mirror) AbortMultipart(ctx context.Context, path objectstore.Path, id string) error {
	store, err := m.multipartStore(storeop.AbortMultipart, path)
	if err != nil {
		return err
	}
	leave, err := m.beginCall(storeop.AbortMultipart, path)
	if err != nil {
		return err
	}
	defer leave()
	key := uploadKey{path: path, id: id}
	if p := m.uploads.get(key); p != nil {
		p.discard()
		m.uploads.remove(key)
	}
	return store.AbortMultipart(ctx, path, id)
}

// ListParts implements objectstore.MultipartStore: it asks the remote.
func (m *Mirror) ListParts(ctx context.Context, path objectstore.Path, id string) iter.Seq2[objectstore.Part, error] {
	store, err := m.multipartStore(storeop.ListParts, path)
	if err == nil && m.closed.Load() {
		err = m.wrapError(storeop.ListParts, path, objectstore.ErrClosed)
	}
	if err != nil {
		return func(yield func(objectstore.Part, error) bool) { yield(objectstore.Part{}, err) }
	}
	return store.ListParts(ctx, path, id)
}

// ListMultiparts implements objectstore.MultipartStore: it asks the remote.
func (m *Mirror) ListMultiparts(ctx context.Context, prefix string) iter.Seq2[objectstore.MultipartUpload, error] {
	store, err := m.multipartStore(storeop.ListMultiparts, objectstore.Path(prefix))
	if err == nil && m.closed.Load() {
		err = m.wrapError(storeop.ListMultiparts, objectstore.Path(prefix), objectstore.ErrClosed)
	}
	if err != nil {
		return func(yield func(objectstore.MultipartUpload, error) bool) {
			yield(objectstore.MultipartUpload{}, err)
		}
	}
	return store.ListMultiparts(ctx, prefix)
}

// unregisterUploadIfEnded drops the local state of an upload if the result of its last call shows that the upload
// has ended: it was completed, was aborted, or is unknown to the remote.
func (m *Mirror) unregisterUploadIfEnded(key uploadKey, p *localUpload, err error, completed bool) {
	switch {
	case completed, isWriteCommitted(err): // the release of the path lock discards the parts
	case local.IsDiskError(err), errors.Is(err, objectstore.ErrUploadNotFound):
		p.discard()
	default:
		return
	}
	m.uploads.remove(key)
}

// uploadRegistry tracks the local state of the mirrored multipart uploads in progress. It may be used concurrently.
type uploadRegistry struct {
	mu    sync.Mutex
	byKey map[uploadKey]*localUpload
}

// uploadKey identifies an upload. An upload from CreateMultipart is identified by path and id, and an upload from
// PutMultipart by the upload pointer.
type uploadKey struct {
	path   objectstore.Path
	id     string
	upload *mirroredUpload
}

func (u *uploadRegistry) add(key uploadKey, p *localUpload) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.byKey == nil {
		u.byKey = map[uploadKey]*localUpload{}
	}
	u.byKey[key] = p
}

func (u *uploadRegistry) get(key uploadKey) *localUpload {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.byKey[key]
}

func (u *uploadRegistry) remove(key uploadKey) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.byKey, key)
}

// expire discards the local files of the uploads that have been idle since the given time, oldest first. It returns
// how many uploads it expired.
func (u *uploadRegistry) expire(since time.Time) int {
	n := 0
	for _, x := range u.all() {
		if x.upload.expire(since) {
			n++
			u.remove(x.key)
		}
	}
	return n
}

// totals returns the number of registered uploads, and the total bytes of their local parts.
func (u *uploadRegistry) totals() (n int, bytes int64) {
	for _, x := range u.all() {
		n++
		bytes += x.upload.completedBytes.Load()
	}
	return n, bytes
}

type keyedUpload struct {
	key    uploadKey
	upload *localUpload
}

// all returns the registered uploads, in the order in which they began.
func (u *uploadRegistry) all() []keyedUpload {
	u.mu.Lock()
	defer u.mu.Unlock()
	all := make([]keyedUpload, 0, len(u.byKey))
	for key, p := range u.byKey {
		all = append(all, keyedUpload{key, p})
	}
	slices.SortFunc(all, func(a, b keyedUpload) int { return cmp.Compare(a.upload.creationOrder, b.upload.creationOrder) })
	return all
}

// expireUploads periodically discards the local files of uploads that have been idle for Options.UploadTimeout,
// since their clients are probably gone. It runs until ctx ends.
func (m *Mirror) expireUploads(ctx context.Context) {
	timeout := m.options.UploadTimeout
	for m.options.Clock.Sleep(ctx, timeout/4) == nil {
		if n := m.uploads.expire(m.options.Clock.Now().Add(-timeout)); n > 0 {
			m.logger.Warn("discarding local data of idle uploads", "uploads", n, "resting_for", timeout)
		}
	}
}

// close discards the local files of all uploads, but does not abort the uploads in the remote. It goes in the order
// in which they began, which keeps simulation tests deterministic.
func (u *uploadRegistry) close() {
	for _, x := range u.all() {
		x.upload.discard()
		u.remove(x.key)
	}
}
