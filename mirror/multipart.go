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

	"github.com/stardustdb/stardust/mirror/internal/draft"
	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/objectstore"
)

// PutMultipart implements objectstore.Store: the policy's MultipartRoute picks the
// destination. With [MultipartMirror], a local failure in a part or in Complete aborts
// the upload and is returned as a [Local]; one after the remote has completed it as a
// [WriteCommitted].
func (m *Mirror) PutMultipart(ctx context.Context, path objectstore.Path, options *objectstore.MultipartOptions) (objectstore.Upload, error) {
	if options == nil {
		options = &objectstore.MultipartOptions{}
	}
	leave, err := m.enter(objectstore.OpCreateMultipart, path)
	if err != nil {
		return nil, err
	}
	defer leave()
	route, err := m.multipartRoute(path, options)
	if err != nil {
		return nil, m.fail(objectstore.OpCreateMultipart, path, err)
	}
	var p *parts
	if route == MultipartMirror {
		if p, err = m.newParts(ctx, path, options.Attributes); err != nil {
			return nil, m.fail(objectstore.OpCreateMultipart, path, err)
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
	u := &mirroredUpload{m: m, path: path, remote: upload, parts: p}
	m.uploads.add(uploadKey{upload: u}, p)
	return u, nil
}

// multipartRoute asks the policy; the error is a PolicyError.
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
	parts  *parts
}

func (u *mirroredUpload) PutPart(ctx context.Context, number int, body objectstore.Body) error {
	leave, err := u.m.enter(objectstore.OpUploadPart, u.path)
	if err != nil {
		return err
	}
	defer leave()
	if err := objectstore.CheckPartNumber(number); err != nil {
		return u.m.fail(objectstore.OpUploadPart, u.path, err)
	}
	err = u.parts.put(ctx, number, body, func(body objectstore.Body) (string, error) {
		return "", u.remote.PutPart(ctx, number, body)
	})
	if err != nil {
		err = u.m.failPart(ctx, u.path, u.parts, err, func(ctx context.Context) error { return u.remote.Abort(ctx) })
		u.m.settle(uploadKey{upload: u}, u.parts, err, false)
		return err
	}
	return nil
}

func (u *mirroredUpload) Complete(ctx context.Context) (*objectstore.PutResult, error) {
	result, err := u.m.completeParts(ctx, u.path, u.parts, u.parts.all(), false, u.remote.Complete, u.remote.Abort)
	u.m.settle(uploadKey{upload: u}, u.parts, err, err == nil)
	return result, err
}

func (u *mirroredUpload) Abort(ctx context.Context) error {
	leave, err := u.m.enter(objectstore.OpAbortMultipart, u.path)
	if err != nil {
		return err
	}
	defer leave()
	u.parts.discard()
	u.m.uploads.remove(uploadKey{upload: u})
	return u.remote.Abort(ctx)
}

// failPart returns the error of a part, after aborting the upload when the
// local disk failed.
func (m *Mirror) failPart(ctx context.Context, path objectstore.Path, p *parts, err error, abort func(context.Context) error) error {
	if local.IsFailure(err) {
		m.local.Tally.Errors.Add(1)
		m.abortAfter(ctx, path, p, err, abort)
	}
	return m.fail(objectstore.OpUploadPart, path, err)
}

// abortAfter aborts an upload whose local side failed.
func (m *Mirror) abortAfter(ctx context.Context, path objectstore.Path, p *parts, cause error, abort func(context.Context) error) {
	p.discard()
	// The clean-up goes on even when the caller has given up.
	if err := abort(context.WithoutCancel(ctx)); err != nil {
		m.logger.Warn("cannot abort upload", "path", path, "error", err, "cause", cause)
	}
}

// completeParts completes an upload at the remote and installs the local copy. p is nil
// when no part is local: then the object is downloaded.
func (m *Mirror) completeParts(
	ctx context.Context, path objectstore.Path, p *parts, chosen []objectstore.Part, addsMetadata bool,
	complete func(context.Context) (*objectstore.PutResult, error), abort func(context.Context) error,
) (*objectstore.PutResult, error) {
	const op = objectstore.OpCompleteMultipart
	leave, err := m.enter(op, path)
	if err != nil {
		return nil, err
	}
	defer leave()
	// The object is created here, so the write takes its turn only now: an upload that
	// nobody completes must not hold up its path.
	turn, err := m.beginWrite(ctx, path)
	if errors.Is(err, errBusy) {
		result, err := complete(ctx)
		m.afterOvertaking(ctx, path, result, err)
		if err == nil {
			p.discard()
		}
		return result, err
	}
	if err != nil {
		return nil, m.fail(op, path, err)
	}
	defer turn.end()
	if p != nil {
		turn.hold(p.pin())
	}
	if p != nil && !p.keep { // a local failure must come while the upload can be aborted
		if _, err := p.assemble(ctx, chosen); err != nil {
			m.local.Tally.Errors.Add(1)
			m.abortAfter(ctx, path, p, err, abort)
			return nil, m.fail(op, path, err)
		}
	}
	result, err := complete(ctx)
	if err != nil {
		m.afterFailedWrite(ctx, turn, objectstore.Overwrite, err)
		return nil, m.fail(op, path, err)
	}
	turn.hold(p.discard)
	if err := m.finishParts(ctx, turn, p, chosen, result, addsMetadata); err != nil {
		return nil, m.committed(op, path, result, err)
	}
	return result, nil
}

// finishParts makes the copy of an upload that the remote has completed. p may be nil.
func (m *Mirror) finishParts(ctx context.Context, turn *writeTurn, p *parts, chosen []objectstore.Part, result *objectstore.PutResult, addsMetadata bool) error {
	fetch := func(ctx context.Context) error { return m.downloadWritten(ctx, turn.path) }
	switch {
	case p.has(chosen):
	case m.options.StreamMisses:
		return turn.finish(ctx, fetch)
	default:
		return fetch(ctx)
	}
	md := local.Metadata{Attributes: p.attributes}
	// Only some remotes keep the metadata that a completion adds.
	m.describeWritten(ctx, turn.path, &md, result, addsMetadata || result.MoreHeaders)
	chosen = slices.Clone(chosen)
	return turn.finish(ctx, func(ctx context.Context) error {
		w, _ := p.assemble(ctx, chosen) // without KeepUploads, it has succeeded before
		if w == nil {
			return fetch(ctx)
		}
		md.Size, md.Sums = w.size, w.sums
		return m.finishWrite(ctx, turn.path, w.s, md, nil)
	})
}

// downloadWritten downloads an object that was just written and whose bytes
// are not here. The path's turn is held.
func (m *Mirror) downloadWritten(ctx context.Context, path objectstore.Path) error {
	if m.options.StreamMisses { // the writer need not wait: no read would
		m.discard(path, reason{cause: outdated})
		m.prefetch([]objectstore.Path{path})
		return nil
	}
	err := m.local.MayCopy(path)
	if err == nil {
		err = m.downloads.InTurn(ctx, path)
	}
	if err == nil {
		bump(&m.counters.MirrorWrites, 1)
		return nil
	}
	m.discard(path, reason{cause: outdated})
	if errors.Is(err, draft.ErrNotKept) {
		return nil // the policy has no room for it
	}
	return err
}

// multipartStore returns the remote as a MultipartStore.
func (m *Mirror) multipartStore(op string, path objectstore.Path) (objectstore.MultipartStore, error) {
	store, ok := m.remote.(objectstore.MultipartStore)
	if !ok {
		return nil, m.fail(op, path, fmt.Errorf("%w: uploads of %s have no ids", objectstore.ErrUnsupported, m.remote))
	}
	return store, nil
}

// CreateMultipart implements objectstore.MultipartStore.
func (m *Mirror) CreateMultipart(ctx context.Context, path objectstore.Path, options *objectstore.MultipartOptions) (string, error) {
	if options == nil {
		options = &objectstore.MultipartOptions{}
	}
	store, err := m.multipartStore(objectstore.OpCreateMultipart, path)
	if err != nil {
		return "", err
	}
	leave, err := m.enter(objectstore.OpCreateMultipart, path)
	if err != nil {
		return "", err
	}
	defer leave()
	route, err := m.multipartRoute(path, options)
	if err != nil {
		return "", m.fail(objectstore.OpCreateMultipart, path, err)
	}
	var p *parts
	if route == MultipartMirror {
		if p, err = m.newParts(ctx, path, options.Attributes); err != nil {
			return "", m.fail(objectstore.OpCreateMultipart, path, err)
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

// HasUpload reports whether the parts of an upload that CreateMultipart began are being kept for a
// local copy. Other uploads gain nothing from going through the mirror.
func (m *Mirror) HasUpload(path objectstore.Path, id string) bool {
	return m.uploads.get(uploadKey{path: path, id: id}) != nil
}

// UploadPart implements objectstore.MultipartStore.
func (m *Mirror) UploadPart(ctx context.Context, path objectstore.Path, id string, number int, body objectstore.Body) (objectstore.Part, error) {
	store, err := m.multipartStore(objectstore.OpUploadPart, path)
	if err != nil {
		return objectstore.Part{}, err
	}
	leave, err := m.enter(objectstore.OpUploadPart, path)
	if err != nil {
		return objectstore.Part{}, err
	}
	defer leave()
	p := m.uploads.get(uploadKey{path: path, id: id})
	if p == nil || objectstore.CheckPartNumber(number) != nil {
		return store.UploadPart(ctx, path, id, number, body)
	}
	var uploaded objectstore.Part
	err = p.put(ctx, number, body, func(body objectstore.Body) (etag string, err error) {
		uploaded, err = store.UploadPart(ctx, path, id, number, body)
		return uploaded.ETag, err
	})
	if err != nil {
		err = m.failPart(ctx, path, p, err, func(ctx context.Context) error { return store.AbortMultipart(ctx, path, id) })
		m.settle(uploadKey{path: path, id: id}, p, err, false)
		return objectstore.Part{}, err
	}
	return uploaded, nil
}

// CompleteMultipart implements objectstore.MultipartStore. Parts that an
// earlier process uploaded are not here: then the object is downloaded before
// it returns.
func (m *Mirror) CompleteMultipart(ctx context.Context, path objectstore.Path, id string, parts []objectstore.Part, options *objectstore.CompleteOptions) (*objectstore.PutResult, error) {
	const op = objectstore.OpCompleteMultipart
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
			return nil, m.fail(op, path, err)
		}
		if route == MultipartRemote {
			leave, err := m.enter(op, path)
			if err != nil {
				return nil, err
			}
			defer leave()
			result, err := store.CompleteMultipart(ctx, path, id, parts, options)
			m.supersede(ctx, path, result, err)
			return result, err
		}
	}
	result, err := m.completeParts(ctx, path, p, parts, len(options.Metadata) > 0,
		func(ctx context.Context) (*objectstore.PutResult, error) {
			return store.CompleteMultipart(ctx, path, id, parts, options)
		},
		func(ctx context.Context) error { return store.AbortMultipart(ctx, path, id) })
	m.settle(key, p, err, err == nil)
	return result, err
}

// AbortMultipart implements objectstore.MultipartStore.
func (m *Mirror) AbortMultipart(ctx context.Context, path objectstore.Path, id string) error {
	store, err := m.multipartStore(objectstore.OpAbortMultipart, path)
	if err != nil {
		return err
	}
	leave, err := m.enter(objectstore.OpAbortMultipart, path)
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
	store, err := m.multipartStore(objectstore.OpListParts, path)
	if err == nil && m.closed.Load() {
		err = m.fail(objectstore.OpListParts, path, objectstore.ErrClosed)
	}
	if err != nil {
		return func(yield func(objectstore.Part, error) bool) { yield(objectstore.Part{}, err) }
	}
	return store.ListParts(ctx, path, id)
}

// ListMultiparts implements objectstore.MultipartStore: it asks the remote.
func (m *Mirror) ListMultiparts(ctx context.Context, prefix string) iter.Seq2[objectstore.MultipartUpload, error] {
	store, err := m.multipartStore(objectstore.OpListMultiparts, objectstore.Path(prefix))
	if err == nil && m.closed.Load() {
		err = m.fail(objectstore.OpListMultiparts, objectstore.Path(prefix), objectstore.ErrClosed)
	}
	if err != nil {
		return func(yield func(objectstore.MultipartUpload, error) bool) {
			yield(objectstore.MultipartUpload{}, err)
		}
	}
	return store.ListMultiparts(ctx, prefix)
}

// settle forgets the local side of an upload that is over, as the error of its
// last call tells: it was completed, aborted, or is unknown to the remote.
func (m *Mirror) settle(key uploadKey, p *parts, err error, completed bool) {
	switch {
	case completed, isCommitted(err): // its turn discards the parts
	case local.IsFailure(err), errors.Is(err, objectstore.ErrUploadNotFound):
		p.discard()
	default:
		return
	}
	m.uploads.remove(key)
}

// uploads are the mirrored uploads in progress.
type uploads struct {
	mu    sync.Mutex
	parts map[uploadKey]*parts
}

// uploadKey names an upload: one of the MultipartStore by its path and id,
// another by the Upload itself.
type uploadKey struct {
	path   objectstore.Path
	id     string
	upload *mirroredUpload
}

func (u *uploads) add(key uploadKey, p *parts) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.parts == nil {
		u.parts = map[uploadKey]*parts{}
	}
	u.parts[key] = p
}

func (u *uploads) get(key uploadKey) *parts {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.parts[key]
}

func (u *uploads) remove(key uploadKey) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.parts, key)
}

// expire gives up the local sides that have been idle since the given time, oldest
// first, and returns how many.
func (u *uploads) expire(since time.Time) int {
	n := 0
	for _, x := range u.all() {
		if x.parts.expire(since) {
			n++
			u.remove(x.key)
		}
	}
	return n
}

// totals returns how many there are, and the bytes of their parts.
func (u *uploads) totals() (n int, bytes int64) {
	for _, x := range u.all() {
		n++
		bytes += x.parts.bytes.Load()
	}
	return n, bytes
}

type keyedParts struct {
	key   uploadKey
	parts *parts
}

// all returns all, in the order in which they began.
func (u *uploads) all() []keyedParts {
	u.mu.Lock()
	defer u.mu.Unlock()
	all := make([]keyedParts, 0, len(u.parts))
	for key, p := range u.parts {
		all = append(all, keyedParts{key, p})
	}
	slices.SortFunc(all, func(a, b keyedParts) int { return cmp.Compare(a.parts.number, b.parts.number) })
	return all
}

// expireUploads gives up the local sides of uploads that are idle for longer than
// UploadTimeout, until ctx ends: their clients are likely gone.
func (m *Mirror) expireUploads(ctx context.Context) {
	timeout := m.options.UploadTimeout
	for m.options.Clock.Sleep(ctx, timeout/4) == nil {
		if n := m.uploads.expire(m.options.Clock.Now().Add(-timeout)); n > 0 {
			m.logger.Warn("discarding local data of idle uploads", "uploads", n, "resting_for", timeout)
		}
	}
}

// close discards the local sides of all uploads, in the order in which they began, as a
// simulation needs it. Their remote sides go on.
func (u *uploads) close() {
	for _, x := range u.all() {
		x.parts.discard()
		u.remove(x.key)
	}
}
