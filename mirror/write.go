package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"syscall"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/store/retry"
	"github.com/stardustdb/stardust/internal/store/s3pass"
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/mirror/internal/download"
	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/order"
	"github.com/stardustdb/stardust/mirror/internal/source"
	"github.com/stardustdb/stardust/mirror/internal/stall"
	"github.com/stardustdb/stardust/objectstore"
)

// Put implements objectstore.Store: the policy's route picks the destination (RFC 0034,
// Writes). Conditions pass through to the remote unchanged.
func (m *Mirror) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	if options == nil {
		options = &objectstore.PutOptions{}
	}
	leave, err := m.beginCall(storeop.Put, path)
	if err != nil {
		return nil, err
	}
	defer leave()
	route, err := m.policy.PutRoute(path, options)
	if err != nil {
		return nil, m.wrapError(storeop.Put, path, &PolicyError{path, err})
	}
	switch route {
	case WriteRemote:
		result, err := m.remote.Put(ctx, path, body, options)
		m.dropSupersededCopy(ctx, path, result, err)
		return result, err
	case WriteObserve:
		return m.putObserved(ctx, path, body, options)
	case WriteMirror:
		return m.putMirrored(ctx, path, body, options)
	default:
		return nil, m.wrapError(storeop.Put, path, &PolicyError{path, fmt.Errorf("%v does not exist", route)})
	}
}

// putObserved writes to the remote, and then passes the payload to Policy.Observe.
func (m *Mirror) putObserved(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	data, err := body.ReadAll()
	if err != nil {
		return nil, m.wrapError(storeop.Put, path, err)
	}
	result, err := m.remote.Put(ctx, path, objectstore.Bytes(data), options)
	m.dropSupersededCopy(ctx, path, result, err)
	if err != nil {
		return nil, err
	}
	if err := m.observe(ctx, path, data); err != nil {
		return nil, m.committedError(storeop.Put, path, result, err)
	}
	return result, nil
}

// committedError counts and returns the WriteCommitted error for a write that succeeded in the remote, but then
// failed locally.
func (m *Mirror) committedError(op string, path objectstore.Path, result *objectstore.PutResult, cause error) error {
	addToCounter(&m.counters.WriteCommitted, 1)
	return m.wrapError(op, path, &WriteCommitted{path, cause, *result})
}

// putMirrored writes to the remote and a temporary file at the same time, and
// installs the file once the remote has the object.
func (m *Mirror) putMirrored(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	if err := body.Validate(); err != nil {
		return nil, m.wrapError(storeop.Put, path, err)
	}
	lock, err := m.beginWrite(ctx, path)
	if errors.Is(err, errPathBusy) {
		result, err := m.remote.Put(ctx, path, body, options)
		m.afterUnlockedWrite(ctx, path, result, err)
		return result, err
	}
	if err != nil {
		return nil, m.wrapError(storeop.Put, path, err)
	}
	defer lock.release()
	space := reservation{m: m, path: path}
	lock.addCleanup(space.Release)
	if !space.GrowTo(body.Size()) {
		return m.putWithoutCopy(ctx, lock, body, options)
	}
	s, err := m.local.Stage(ctx, path)
	if err != nil && !local.IsDiskError(err) {
		return nil, m.wrapError(storeop.Put, path, err)
	}
	// A failure to create the file is reported after the remote write.
	tee := &localTee{file: s, sums: local.NewSums(body.Size()), err: err}
	if s != nil {
		lock.addCleanup(s.Discard)
	}
	var result *objectstore.PutResult
	err = tee.send(body, func(body objectstore.Body) (err error) {
		result, err = m.remote.Put(ctx, path, body, options)
		return err
	})
	if err != nil {
		m.afterFailedWrite(ctx, lock, options.Mode, err)
		return nil, m.wrapError(storeop.Put, path, err)
	}
	m.checkImmutableWrite(path, result.ETag)
	md := local.Metadata{Size: body.Size(), Attributes: options.Attributes.Clone(), Sums: tee.sums}
	m.fillWrittenMetadata(ctx, path, &md, result, result.MoreHeaders)
	err = lock.finish(ctx, func(ctx context.Context) error {
		return m.finishWrite(ctx, path, s, md, tee.err)
	})
	if err != nil {
		return nil, m.committedError(storeop.Put, path, result, err)
	}
	return result, nil
}

// putWithoutCopy writes an object to the remote only, because the policy has no capacity for a local copy. It drops
// any older copy.
func (m *Mirror) putWithoutCopy(ctx context.Context, lock *writePathLock, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	result, err := m.remote.Put(ctx, lock.path, body, options)
	if err != nil {
		m.afterFailedWrite(ctx, lock, options.Mode, err)
		return nil, m.wrapError(storeop.Put, lock.path, err)
	}
	m.checkImmutableWrite(lock.path, result.ETag)
	lock.dropCopy(ctx)
	return result, nil
}

// fillWrittenMetadata fills md from the remote's response to a write. If ask or Options.DescribeWrites is set, it
// also sends a HEAD, since the write's response lacks some of the object's metadata.
func (m *Mirror) fillWrittenMetadata(ctx context.Context, path objectstore.Path, md *local.Metadata, result *objectstore.PutResult, ask bool) {
	md.Modified, md.ETag, md.Version, md.Headers = m.options.Clock.Now(), result.ETag, result.Version, result.Headers
	if !ask && !m.options.DescribeWrites {
		return
	}
	now, err := m.headOnce(ctx, path, objectstore.WithExtension(objectstore.Extensions{}, s3pass.AskChecksum{}))
	if err == nil && now.Meta.ETag == result.ETag && (now.Meta.Version == result.Version || now.Meta.Version == "" || result.Version == "") {
		md.Modified, md.Attributes, md.Headers = now.Meta.LastModified, now.Attributes, now.Headers
	}
}

// finishWrite installs the staged copy of a write that the remote has accepted. If failed is not nil, writing the
// copy has already failed, and finishWrite only cleans up. The caller holds the path lock.
func (m *Mirror) finishWrite(ctx context.Context, path objectstore.Path, s *local.StagedCopy, md local.Metadata, failed error) error {
	if failed == nil {
		failed = s.Flush(ctx)
	}
	if failed == nil {
		s.IsFromWrite = true
		_, failed = s.Install(ctx, md)
	}
	if errors.Is(failed, local.ErrRevoked) {
		return nil // a later write or delete has superseded this write
	}
	m.recordCopyOutcome(path, md.Size, failed)
	if failed != nil {
		m.discard(path, discardReason{cause: causeOutdated})
		m.retention.recordFailure(path, failed)
		return failed
	}
	addToCounter(&m.counters.MirrorWrites, 1)
	return nil
}

// localTee copies a request body to a temporary file while the body is sent to the remote. A local failure does not
// affect the remote write.
type localTee struct {
	file   *local.StagedCopy
	start  int64         // file offset of the body's first byte
	stop   chan struct{} // closed when the remote write has failed, to stop the copy
	sums   *local.Sums
	copied int64
	err    error // a Local, or an error from reading the body
}

// send copies body to the local file while put sends it to the remote. It returns put's error. The error of the
// local copy is stored in t.err.
func (t *localTee) send(body objectstore.Body, put func(objectstore.Body) error) error {
	t.stop = make(chan struct{})
	if !body.Replayable() {
		// The body can be read only once, so copy the bytes as the remote reads them.
		err := put(objectstore.Stream(io.TeeReader(body.Open(), t), body.Size()))
		t.checkLength(body.Size())
		return err
	}
	copied := make(chan struct{})
	go func() {
		defer close(copied)
		t.copy(body.Open())
		t.checkLength(body.Size())
	}()
	err := put(body)
	if err != nil {
		close(t.stop)
	}
	<-copied
	return err
}

// copy copies r to the local file until r ends, an error occurs, or t.stop is closed.
func (t *localTee) copy(r io.Reader) {
	if whole, ok := r.(io.WriterTo); ok {
		// The bytes are already in memory, so write them without an intermediate buffer.
		if _, err := whole.WriteTo(t); err != nil && t.err == nil {
			t.err = err
		}
		return
	}
	buffer := make([]byte, source.CopyBufferSize)
	for t.err == nil {
		n, err := r.Read(buffer)
		_, _ = t.Write(buffer[:n])
		if err == io.EOF {
			return
		}
		if err != nil && t.err == nil {
			t.err = err
		}
	}
}

// Write implements io.Writer. It stores any failure in t.err and never returns an error, because the remote must
// still receive the whole body.
func (t *localTee) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0 && t.err == nil; {
		select {
		case <-t.stop:
			t.err = errRemoteWriteFailed
		default:
			piece := rest[:min(source.CopyBufferSize, len(rest))]
			t.err = t.write(piece)
			if t.err == nil {
				t.sums.Write(piece, t.copied)
				t.copied += int64(len(piece))
			}
			rest = rest[len(piece):]
		}
	}
	return len(p), nil
}

// write appends p to the local file. It fails if the disk is too slow for the transfer.
func (t *localTee) write(p []byte) error {
	if err := t.file.CheckDiskSpeed(); err != nil {
		return err
	}
	return t.file.Write(p, t.start+t.copied)
}

var errRemoteWriteFailed = errors.New("the remote did not accept the object")

// checkLength sets t.err if the number of bytes copied differs from size.
func (t *localTee) checkLength(size int64) {
	if t.err == nil && t.copied != size {
		t.err = fmt.Errorf("%d of %d bytes reached the local copy: %w", t.copied, size, io.ErrUnexpectedEOF)
	}
}

// writePathLock is the path lock of a mirrored write, with the resources to release together with the lock. With
// Options.MaxCopyDelay it may be held after the write has returned, while the local copy is finished in the
// background.
type writePathLock struct {
	m        *Mirror
	path     objectstore.Path
	cleanups []func() // run by release, in reverse order
}

// beginWrite waits for the path lock for a mirrored write. The caller must release the result.
func (m *Mirror) beginWrite(ctx context.Context, path objectstore.Path) (*writePathLock, error) {
	m.recordChange(path)
	release, err := m.lockPaths(ctx, order.Write, path)
	if err != nil {
		return nil, err
	}
	return &writePathLock{m, path, []func(){release}}, nil
}

// addCleanup registers a function for release to call. Like deferred calls, cleanups run in reverse order.
func (t *writePathLock) addCleanup(cleanup func()) { t.cleanups = append(t.cleanups, cleanup) }

// release runs the cleanups and releases the path lock. It does nothing if finish has passed them to its background
// goroutine.
func (t *writePathLock) release() {
	for _, cleanup := range slices.Backward(t.cleanups) {
		cleanup()
	}
}

// finish runs install, the local work that remains after the remote write, and returns its error. If install takes
// longer than Options.MaxCopyDelay, finish returns nil, and install continues in the background with the path lock.
// From then on, install's context is canceled if another operation needs the path.
func (t *writePathLock) finish(ctx context.Context, install func(context.Context) error) error {
	m, path := t.m, t.path
	ctx = context.WithoutCancel(ctx) // canceling now would leave the write half done
	if m.options.MaxCopyDelay == 0 || !m.activeCalls.enter() {
		return install(ctx)
	}
	// The write may return before install ends, so hide the old draft and copy now. No later read may get the
	// replaced version.
	m.drafts.Retire(path)
	m.staleOrDamagedPaths.add(path)
	m.evictions.hideUnlessETag(path, "")

	rest := &writePathLock{m, path, t.cleanups}
	t.cleanups = nil
	ctx, cancelInstall := context.WithCancelCause(ctx)
	var failure error // install's error, if install ended while finish was still waiting
	done, detached := make(chan struct{}), make(chan struct{})
	stopCopyTimer := m.local.Disk.StartCopyTimer(func() {
		m.retention.trackMissing(path)
		m.pathQueues.OnContention(path, func() { cancelInstall(stall.ErrTooSlow) })
		close(detached)
	})
	go func() {
		defer m.activeCalls.leave()
		defer cancelInstall(nil)
		defer close(done)
		defer rest.release()
		err := install(ctx)
		stopCopyTimer()
		if errors.Is(err, stall.ErrTooSlow) && ctx.Err() == nil && m.downloadsUnasked(path) {
			m.downloads.Launch(path, download.Request{Background: true, Detached: true})
		}
		select {
		case <-detached:
			m.afterAsyncInstall(ctx, path, err)
		default:
			failure = err
		}
	}()
	select {
	case <-done:
		return failure
	case <-detached:
		return nil
	}
}

// dropCopy removes the path's old local copy after a write that produces no new copy. It waits for the disk no
// longer than finish does.
func (t *writePathLock) dropCopy(ctx context.Context) {
	_ = t.finish(ctx, func(context.Context) error { // a failed removal is logged and retried later
		return t.m.discard(t.path, discardReason{cause: causeOutdated}).err
	})
}

// afterAsyncInstall handles the result of an installation that ended after its write had returned. The caller holds
// the path lock.
func (m *Mirror) afterAsyncInstall(ctx context.Context, path objectstore.Path, err error) {
	// A response may have shown a newer version meanwhile, when there was no copy to drop. So the new copy needs a
	// confirmation.
	if m.needsFreshnessCheck(path) {
		m.local.Index.SetTrust(m.local.Index.Get(path), local.Unconfirmed)
	}
	if err != nil && ctx.Err() == nil {
		m.logger.Warn("a write has returned, but its copy could not be made", "path", path, "error", err)
	}
}

// Mirrored paths should be written once (RFC 0034, Guarantees). If a path is overwritten anyway, no local copy of a
// replaced version may remain, however the write ended:
//
//   - After a successful write, a copy is retained only if it has the ETag of the write's result and the remote's
//     attributes. The attributes matter because an ETag may depend on the bytes alone.
//   - After a failed condition, a copy is retained only if it has the remote's current ETag. The failure may come
//     from a driver's second attempt, after the first attempt was stored.
//   - After a definite refusal of the write or its connection, the copy is retained.
//   - After any other failure, no copy is retained. The remote may have stored the object, and only the response
//     was lost.
//
// The remote may also apply a failed write later, after the old version has been downloaded again. So with
// Options.ConfirmRecovered, every read of the path is confirmed with the remote for lateWriteWindow.

// lateWriteWindow is how long after a failed write the remote may still apply that write. S3 accepts a request
// signature for this long.
const lateWriteWindow = 15 * time.Minute

// isDefiniteRefusal reports whether a write that ended with err is known to have changed nothing in the remote.
func isDefiniteRefusal(err error) bool {
	if err == nil || errors.Is(err, retry.ErrAmbiguous) {
		return false
	}
	for _, refusal := range [...]error{
		objectstore.ErrPermissionDenied, objectstore.ErrUnauthenticated, objectstore.ErrUnsupported,
		objectstore.ErrInvalidOption, objectstore.ErrNoSpace, syscall.ECONNREFUSED,
	} {
		if system.Is(err, refusal) {
			return true
		}
	}
	return false // even a failed dial may be a driver's second attempt, after the first was sent
}

// writeMayStillTakeEffect reports whether the remote may still apply a write that ended with err, so that reads of
// path must allow for it. It is false for paths to which Options.ConfirmRecovered does not apply.
func (m *Mirror) writeMayStillTakeEffect(path objectstore.Path, err error) bool {
	pending := objectstore.MayTakeEffect(err) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, retry.ErrAmbiguous)
	return m.needsFreshnessCheck(path) && pending && !isDefiniteRefusal(err)
}

// distrustCopyIfWritePending makes reads of path confirm their copy for lateWriteWindow, if the write or delete that
// ended with err may still be applied.
func (m *Mirror) distrustCopyIfWritePending(path objectstore.Path, err error) {
	if m.writeMayStillTakeEffect(path, err) {
		m.local.Index.SuspectUntil(path, m.options.Clock.Now().Add(lateWriteWindow))
	}
}

// expectedETagAfterWrite returns the ETag that a local copy of path must have to be current, after a write ended with
// result and err. It returns "" if no copy can be trusted.
func (m *Mirror) expectedETagAfterWrite(ctx context.Context, path objectstore.Path, result *objectstore.PutResult, err error) string {
	switch {
	case err == nil && m.mayHaveStaleAttributes(ctx, path, result.ETag):
		return ""
	case err == nil:
		return result.ETag
	case !errors.Is(err, objectstore.ErrAlreadyExists) && !errors.Is(err, objectstore.ErrPrecondition):
		return ""
	}
	// Make only one attempt. If the HEAD fails, the copy is dropped.
	now, err := m.headOnce(ctx, path, objectstore.Extensions{})
	if err != nil {
		return ""
	}
	return now.Meta.ETag
}

// mayHaveStaleAttributes reports whether path has a local copy with this etag whose attributes may differ from the
// remote's. It asks with a HEAD, since the remote adds defaults to the attributes of a write.
func (m *Mirror) mayHaveStaleAttributes(ctx context.Context, path objectstore.Path, etag string) bool {
	e := m.local.Index.Get(path)
	if e == nil || !e.HasETag(etag) {
		return false
	}
	now, err := m.headOnce(ctx, path, objectstore.Extensions{})
	return err != nil || !now.Attributes.Equal(*cmp.Or(e.Attributes, &objectstore.Attributes{}))
}

// afterFailedWrite drops the local copy after a mirrored write has failed in the remote, unless the copy is known
// to be current.
func (m *Mirror) afterFailedWrite(ctx context.Context, lock *writePathLock, mode objectstore.PutMode, err error) {
	path := lock.path
	e := m.local.Index.Get(path)
	if mode == objectstore.Create && m.writeMayStillTakeEffect(path, err) {
		// A create-only write cannot replace the object, unless another client has deleted the object first. So one
		// confirmation is enough.
		m.local.Index.SetTrust(e, local.Unconfirmed)
		return
	}
	m.distrustCopyIfWritePending(path, err)
	if e == nil || isDefiniteRefusal(err) || e.HasETag(m.expectedETagAfterWrite(ctx, path, nil, err)) {
		return
	}
	m.logger.Warn("dropping local copy after failed write", "path", path, "error", err)
	lock.dropCopy(ctx)
}

// dropSupersededCopy drops a local copy of path that a remote write may have replaced. The write ran without the
// path lock, and ended with result and err. Reads that begin after the call do not see such a copy. If ctx ends,
// the call returns at once, and the removal continues in the background.
func (m *Mirror) dropSupersededCopy(ctx context.Context, path objectstore.Path, result *objectstore.PutResult, err error) {
	m.distrustCopyIfWritePending(path, err)
	if isDefiniteRefusal(err) || !m.invalidateDraftAndCheckCopy(path) {
		return
	}
	if err == nil {
		m.checkImmutableWrite(path, result.ETag)
	}
	etag := m.expectedETagAfterWrite(ctx, path, result, err)
	if e := m.local.Index.Get(path); e != nil && !e.HasETag(etag) {
		m.logger.Warn("dropping local copy of overwritten object", "path", path, "error", err)
	}
	m.evictions.evictAfterWrite(ctx, path, etag)
}

// afterUnlockedWrite handles a mirrored write that went to the remote only, because its wait for the path lock
// timed out. It drops the old copy, and downloads the new object in the background.
func (m *Mirror) afterUnlockedWrite(ctx context.Context, path objectstore.Path, result *objectstore.PutResult, err error) {
	m.staleOrDamagedPaths.add(path)
	m.dropSupersededCopy(ctx, path, result, err)
	m.retention.trackMissing(path)
	if err == nil && m.downloadsUnasked(path) {
		m.downloads.Launch(path, download.Request{Background: true, Detached: true})
	}
}

// Invalidate notifies the mirror of a request that bypassed it, may have changed the object at path, and has ended
// with err. No read that begins later gets the local copy, unless err is a definite refusal such as
// objectstore.ErrPermissionDenied. If ctx ends, Invalidate returns at once, and the removal continues in the
// background.
func (m *Mirror) Invalidate(ctx context.Context, path objectstore.Path, err error) {
	if isDefiniteRefusal(err) || !m.activeCalls.enter() {
		return
	}
	defer m.activeCalls.leave()
	m.distrustCopyIfWritePending(path, err)
	if m.invalidateDraftAndCheckCopy(path) {
		m.evictions.evictAfterWrite(ctx, path, "")
	}
	m.retention.trackMissing(path)
}

// Deleted notifies the mirror that a request which bypassed it has deleted the object at path. It drops the local
// copy like [Mirror.Invalidate], and does not schedule a new download.
func (m *Mirror) Deleted(ctx context.Context, path objectstore.Path) {
	m.Invalidate(ctx, path, nil)
	m.retention.recordDeleted(path)
}

// invalidateDraftAndCheckCopy is called after the object at path has changed. It retires the path's draft, and
// records the change. It reports whether the path has a local copy, or an operation that
// may install a copy.
func (m *Mirror) invalidateDraftAndCheckCopy(path objectstore.Path) bool {
	m.drafts.Retire(path)
	m.recordChange(path)
	return !m.hasNoCopyOrOperation(path)
}

// hasNoCopyOrOperation reports whether path has neither a local copy nor a running or queued operation.
func (m *Mirror) hasNoCopyOrOperation(path objectstore.Path) bool {
	return m.pathQueues.IsIdleAnd(path, func() bool { return !m.local.Contains(path) })
}

// remoteUpload is a multipart upload that goes to the remote only. Its completion drops any superseded local copy.
type remoteUpload struct {
	objectstore.Upload
	m    *Mirror
	path objectstore.Path
}

func (u *remoteUpload) Complete(ctx context.Context) (*objectstore.PutResult, error) {
	leave, err := u.m.beginCall(storeop.CompleteMultipart, u.path)
	if err != nil {
		return nil, err
	}
	defer leave()
	result, err := u.Upload.Complete(ctx)
	u.m.dropSupersededCopy(ctx, u.path, result, err)
	return result, err
}

// maxBulkDelete is how many paths DeleteAll locks and deletes in one batch.
const maxBulkDelete = 1000

// Delete implements objectstore.Store. It waits for earlier operations on the path, so that it does not overtake an
// earlier write. It then deletes the remote object and the local copy in parallel. A failure of one does not affect
// the other, and the remote's error takes precedence over a [Local]. With Options.MaxCopyDelay, Delete does not
// wait for earlier operations, and waits at most that long for the disk.
func (m *Mirror) Delete(ctx context.Context, path objectstore.Path) error {
	leave, err := m.beginCall(storeop.Delete, path)
	if err != nil {
		return err
	}
	defer leave()
	if m.local.Disk.IsAsync() {
		err := m.remote.Delete(ctx, path)
		m.afterDelete(ctx, path, err)
		return err
	}
	release, err := m.lockPaths(ctx, order.Delete, path)
	if err != nil {
		return m.wrapError(storeop.Delete, path, err)
	}
	defer release()
	removed := make(chan error, 1)
	go func() { removed <- m.discard(path, discardReason{cause: causeOutdated}).err }()
	err = m.remote.Delete(ctx, path)
	localErr := <-removed
	m.afterDelete(ctx, path, err)
	switch {
	case err != nil:
		return err
	case localErr != nil:
		return m.wrapError(storeop.Delete, path, localErr)
	}
	return nil
}

// afterDelete updates the mirror's state after a remote delete that ended with err. With Options.MaxCopyDelay the
// delete ran without the path lock, so afterDelete also drops the local copy.
func (m *Mirror) afterDelete(ctx context.Context, path objectstore.Path, err error) {
	m.distrustCopyIfWritePending(path, err)
	if m.local.Disk.IsAsync() && m.invalidateDraftAndCheckCopy(path) {
		m.staleOrDamagedPaths.remove(path)
		m.evictions.evictAfterWrite(ctx, path, "")
	}
	if isNilOrNotFound(err) {
		m.retention.recordDeleted(path)
	}
}

// DeleteAll implements objectstore.BulkDeleter. It uses the remote's bulk delete if there is one.
func (m *Mirror) DeleteAll(ctx context.Context, paths iter.Seq[objectstore.Path]) iter.Seq2[objectstore.Path, error] {
	return func(yield func(objectstore.Path, error) bool) {
		var batch []objectstore.Path
		seen := map[objectstore.Path]bool{}
		flush := func() bool {
			defer func() { batch = nil; clear(seen) }()
			return m.deleteBatch(ctx, batch, yield)
		}
		for path := range paths {
			if seen[path] || len(batch) == maxBulkDelete {
				if !flush() {
					return
				}
			}
			batch = append(batch, path)
			seen[path] = true
		}
		if len(batch) > 0 {
			flush()
		}
	}
}

// deleteBatch deletes distinct paths, and yields the result for each. It returns false if yield does.
func (m *Mirror) deleteBatch(ctx context.Context, paths []objectstore.Path, yield func(objectstore.Path, error) bool) bool {
	errs := m.bulkDelete(ctx, paths)
	for _, path := range paths {
		if !yield(path, errs[path]) {
			return false
		}
	}
	return true
}

// bulkDelete deletes distinct paths, and returns their errors by path. It may hold the locks of all paths, so
// it collects the errors instead of yielding them to the caller's loop.
func (m *Mirror) bulkDelete(ctx context.Context, paths []objectstore.Path) map[objectstore.Path]error {
	errs := map[objectstore.Path]error{}
	failAll := func(err error) map[objectstore.Path]error {
		for _, path := range paths {
			errs[path] = m.wrapError(storeop.Delete, path, err)
		}
		return errs
	}
	leave, err := m.beginCall(storeop.Delete, "")
	if err != nil {
		return failAll(objectstore.ErrClosed)
	}
	defer leave()
	if !m.local.Disk.IsAsync() {
		release, err := m.lockPaths(ctx, order.Delete, paths...)
		if err != nil {
			return failAll(err)
		}
		defer release()
		for _, path := range paths {
			if err := m.discard(path, discardReason{cause: causeOutdated}).err; err != nil {
				errs[path] = m.wrapError(storeop.Delete, path, err)
			}
		}
	}
	ctx = clock.WithSharedWait(ctx)
	left := map[objectstore.Path]bool{}
	for _, path := range paths {
		left[path] = true
	}
	for path, err := range objectstore.DeleteAll(ctx, m.remote, slices.Values(paths)) {
		delete(left, path)
		m.afterDelete(ctx, path, err)
		errs[path] = cmp.Or(err, errs[path])
	}
	for path := range left {
		errs[path] = m.wrapError(storeop.Delete, path, errors.New("the remote did not say whether it deleted it"))
		m.afterDelete(ctx, path, cmp.Or(ctx.Err(), errs[path]))
	}
	return errs
}
