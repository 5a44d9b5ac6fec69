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
	"github.com/stardustdb/stardust/mirror/internal/download"
	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/order"
	"github.com/stardustdb/stardust/mirror/internal/source"
	"github.com/stardustdb/stardust/mirror/internal/stall"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/retry"
)

// Put implements objectstore.Store: the policy's route picks the destination (RFC 0034,
// Writes). Conditions pass through to the remote unchanged.
func (m *Mirror) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	if options == nil {
		options = &objectstore.PutOptions{}
	}
	leave, err := m.enter(objectstore.OpPut, path)
	if err != nil {
		return nil, err
	}
	defer leave()
	route, err := m.policy.PutRoute(path, options)
	if err != nil {
		return nil, m.fail(objectstore.OpPut, path, &PolicyError{path, err})
	}
	switch route {
	case WriteRemote:
		result, err := m.remote.Put(ctx, path, body, options)
		m.supersede(ctx, path, result, err)
		return result, err
	case WriteObserve:
		return m.putObserved(ctx, path, body, options)
	case WriteMirror:
		return m.putMirrored(ctx, path, body, options)
	default:
		return nil, m.fail(objectstore.OpPut, path, &PolicyError{path, fmt.Errorf("%v does not exist", route)})
	}
}

// putObserved writes to the remote and then shows the policy the payload.
func (m *Mirror) putObserved(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	data, err := body.ReadAll()
	if err != nil {
		return nil, m.fail(objectstore.OpPut, path, err)
	}
	result, err := m.remote.Put(ctx, path, objectstore.Bytes(data), options)
	m.supersede(ctx, path, result, err)
	if err != nil {
		return nil, err
	}
	if err := m.observe(ctx, path, data); err != nil {
		return nil, m.committed(objectstore.OpPut, path, result, err)
	}
	return result, nil
}

// committed counts a write that the remote has and returns its error.
func (m *Mirror) committed(op string, path objectstore.Path, result *objectstore.PutResult, cause error) error {
	bump(&m.counters.WriteCommitted, 1)
	return m.fail(op, path, &WriteCommitted{path, cause, *result})
}

// putMirrored writes to the remote and a temporary file at the same time, and
// installs the file once the remote has the object.
func (m *Mirror) putMirrored(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	if err := body.Validate(); err != nil {
		return nil, m.fail(objectstore.OpPut, path, err)
	}
	turn, err := m.beginWrite(ctx, path)
	if errors.Is(err, errBusy) {
		result, err := m.remote.Put(ctx, path, body, options)
		m.afterOvertaking(ctx, path, result, err)
		return result, err
	}
	if err != nil {
		return nil, m.fail(objectstore.OpPut, path, err)
	}
	defer turn.end()
	room := reservation{m: m}
	turn.hold(room.Release)
	if !room.GrowTo(body.Size()) {
		return m.putWithoutCopy(ctx, turn, body, options)
	}
	s, err := m.local.Stage(ctx, path)
	if err != nil && !local.IsFailure(err) {
		return nil, m.fail(objectstore.OpPut, path, err)
	}
	tee := &tee{to: s, sums: local.NewSums(body.Size()), err: err} // a file that can't be made is reported in the end
	if s != nil {
		turn.hold(s.Discard)
	}
	var result *objectstore.PutResult
	err = tee.send(body, func(body objectstore.Body) (err error) {
		result, err = m.remote.Put(ctx, path, body, options)
		return err
	})
	if err != nil {
		m.afterFailedWrite(ctx, turn, options.Mode, err)
		return nil, m.fail(objectstore.OpPut, path, err)
	}
	md := local.Metadata{Size: body.Size(), Attributes: options.Attributes.Clone(), Sums: tee.sums}
	m.describeWritten(ctx, path, &md, result, result.MoreHeaders)
	err = turn.finish(ctx, func(ctx context.Context) error {
		return m.finishWrite(ctx, path, s, md, tee.err)
	})
	if err != nil {
		return nil, m.committed(objectstore.OpPut, path, result, err)
	}
	return result, nil
}

// putWithoutCopy writes an object that the policy has no room for.
func (m *Mirror) putWithoutCopy(ctx context.Context, turn *writeTurn, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	result, err := m.remote.Put(ctx, turn.path, body, options)
	if err != nil {
		m.afterFailedWrite(ctx, turn, options.Mode, err)
		return nil, m.fail(objectstore.OpPut, turn.path, err)
	}
	turn.dropCopy(ctx)
	return result, nil
}

// describeWritten adds to the metadata of a copy what the remote has answered to its write. With
// ask it makes a HEAD too, since the remote knows more of the object than it has said.
func (m *Mirror) describeWritten(ctx context.Context, path objectstore.Path, md *local.Metadata, result *objectstore.PutResult, ask bool) {
	md.Modified, md.ETag, md.Version, md.Headers = m.options.Clock.Now(), result.ETag, result.Version, result.Headers
	if !ask && !m.options.DescribeWrites {
		return
	}
	now, err := m.headOnce(ctx, path, objectstore.WithExtension(objectstore.Extensions{}, objectstore.AskChecksum{}))
	if err == nil && now.Meta.ETag == result.ETag && (now.Meta.Version == result.Version || now.Meta.Version == "" || result.Version == "") {
		md.Modified, md.Attributes, md.Headers = now.Meta.LastModified, now.Attributes, now.Headers
	}
}

// finishWrite installs the local copy of a write that the remote has, unless
// the copy failed already. The path's turn is held.
func (m *Mirror) finishWrite(ctx context.Context, path objectstore.Path, s *local.Staged, md local.Metadata, failed error) error {
	if failed == nil {
		failed = s.Flush(ctx)
	}
	if failed == nil {
		s.OfWrite = true
		_, failed = s.Install(ctx, md)
	}
	if errors.Is(failed, local.ErrRevoked) {
		return nil // a later write has overtaken it
	}
	m.noteOutcome(path, md.Size, failed)
	if failed != nil {
		m.discard(path, reason{cause: outdated})
		m.keeper.failed(path, failed)
		return failed
	}
	bump(&m.counters.MirrorWrites, 1)
	return nil
}

// tee copies a body to the local disk while the remote reads it. A local
// failure does not disturb the remote.
type tee struct {
	to    *local.Staged
	start int64         // of the body in that file
	stop  chan struct{} // closed when the copy is no longer of use
	sums  *local.Sums
	at    int64
	err   error // a Local, or that of the body
}

// send copies the body while put sends it to the remote. It returns put's
// error; the copy's is in t.err.
func (t *tee) send(body objectstore.Body, put func(objectstore.Body) error) error {
	t.stop = make(chan struct{})
	if !body.Replayable() {
		// What is read for the remote is copied on the way.
		err := put(objectstore.Stream(io.TeeReader(body.Open(), t), body.Size()))
		t.check(body.Size())
		return err
	}
	copied := make(chan struct{})
	go func() {
		defer close(copied)
		t.copy(body.Open())
		t.check(body.Size())
	}()
	err := put(body)
	if err != nil {
		close(t.stop)
	}
	<-copied
	return err
}

// copy copies r until its end or stop.
func (t *tee) copy(r io.Reader) {
	if whole, ok := r.(io.WriterTo); ok {
		// The bytes are in memory already: no need to copy them again.
		if _, err := whole.WriteTo(t); err != nil && t.err == nil {
			t.err = err
		}
		return
	}
	buffer := make([]byte, source.CopySize)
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

// Write implements io.Writer: it never fails, since the remote must get its
// bytes all the same.
func (t *tee) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0 && t.err == nil; {
		select {
		case <-t.stop:
			t.err = errStopped
		default:
			piece := rest[:min(source.CopySize, len(rest))]
			t.err = t.write(piece)
			if t.err == nil {
				t.sums.Write(piece, t.at)
				t.at += int64(len(piece))
			}
			rest = rest[len(piece):]
		}
	}
	return len(p), nil
}

// write writes the next bytes, unless the disk has fallen behind.
func (t *tee) write(p []byte) error {
	if err := t.to.CheckPace(); err != nil {
		return err
	}
	return t.to.Write(p, t.start+t.at)
}

var errStopped = errors.New("the remote did not accept the object")

func (t *tee) check(size int64) {
	if t.err == nil && t.at != size {
		t.err = fmt.Errorf("%d of %d bytes reached the local copy: %w", t.at, size, io.ErrUnexpectedEOF)
	}
}

// writeTurn is the turn of a mirrored write on its path, and what is held with it. With
// Options.MaxCopyDelay it may outlast the write, whose copy then trails.
type writeTurn struct {
	m    *Mirror
	path objectstore.Path
	held []func() // each gives something back
}

// beginWrite waits for the turn of a write. The caller ends it.
func (m *Mirror) beginWrite(ctx context.Context, path objectstore.Path) (*writeTurn, error) {
	m.mark(path)
	release, err := m.takeTurn(ctx, order.Write, path)
	if err != nil {
		return nil, err
	}
	return &writeTurn{m, path, []func(){release}}, nil
}

// hold has a function called at the end, before those that were given earlier.
func (t *writeTurn) hold(giveBack func()) { t.held = append(t.held, giveBack) }

// end ends the turn, unless finish has passed it on.
func (t *writeTurn) end() {
	for _, giveBack := range slices.Backward(t.held) {
		giveBack()
	}
}

// finish runs the local rest of a write that the remote has, and returns its error. If that takes too
// long, it returns nil, and install goes on with the turn. Its context then ends if another operation
// needs the path.
func (t *writeTurn) finish(ctx context.Context, install func(context.Context) error) error {
	m, path := t.m, t.path
	ctx = context.WithoutCancel(ctx) // giving up now would leave the write half done
	if m.options.MaxCopyDelay == 0 || !m.gate.enter() {
		return install(ctx)
	}
	// Once the write has returned, no read may get what it has replaced.
	m.drafts.Retire(path)
	m.dropped.add(path)
	m.evictions.forget(path, "")

	rest := &writeTurn{m, path, t.held}
	t.held = nil
	ctx, giveUp := context.WithCancelCause(ctx)
	var failure error // of a copy that has not trailed
	done, trails := make(chan struct{}), make(chan struct{})
	endTrail := m.local.Disk.Trail(func() {
		m.keeper.note(path)
		m.ordering.YieldBy(path, func() { giveUp(stall.ErrBehind) })
		close(trails)
	})
	go func() {
		defer m.gate.leave()
		defer giveUp(nil)
		defer close(done)
		defer rest.end()
		err := install(ctx)
		endTrail()
		if errors.Is(err, stall.ErrBehind) && ctx.Err() == nil {
			m.downloads.Launch(path, download.Demand{Background: true, Detached: true})
		}
		select {
		case <-trails:
			m.noteTrailed(ctx, path, err)
		default:
			failure = err
		}
	}()
	select {
	case <-done:
		return failure
	case <-trails:
		return nil
	}
}

// dropCopy is finish for a write that leaves no copy.
func (t *writeTurn) dropCopy(ctx context.Context) {
	_ = t.finish(ctx, func(context.Context) error { // a failure is logged, and tried again
		return t.m.discard(t.path, reason{cause: outdated}).err
	})
}

// noteTrailed follows the work on a copy whose write has returned. The path's turn is held.
func (m *Mirror) noteTrailed(ctx context.Context, path objectstore.Path, err error) {
	// An answer that showed a newer version meanwhile has found no copy to drop.
	if m.confirms(path) {
		m.local.Index.SetTrust(m.local.Index.Get(path), local.Unconfirmed)
	}
	if err != nil && ctx.Err() == nil {
		m.logger.Warn("a write has returned, but its copy could not be made", "path", path, "error", err)
	}
}

// Mirrored paths are written once (RFC 0034, Guarantees). When one is
// overwritten all the same, no local copy may stay that the remote no longer
// has, however the write ended:
//
//   - After a write that succeeded, only a copy with the ETag of its result
//     stays, if it has the remote's attributes: an ETag may be of the bytes alone.
//   - After one whose condition was refused, only a copy with the remote's
//     current ETag: the refusal may answer a driver's second attempt, after the
//     first was stored.
//   - After a plain refusal of the write or its connection, the copy stays.
//   - After any other failure none stays: the remote may have stored the
//     object, and only the answer was lost.
//
// The remote may also apply a failed write later, when the old version has a new copy. So with
// Options.ConfirmRecovered, every read of the path is confirmed for settleTime.

// settleTime is how long a failed write may still be applied. S3 accepts a signature for so long.
const settleTime = 15 * time.Minute

// isRefusal reports whether a write that ended with err is known to have changed nothing.
func isRefusal(err error) bool {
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
	return false // a failed dial may be that of a driver's second attempt
}

// isUnsettled reports whether reads must allow for a write that ended with err to be applied later.
func (m *Mirror) isUnsettled(path objectstore.Path, err error) bool {
	pending := objectstore.MayTakeEffect(err) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, retry.ErrAmbiguous)
	return m.confirms(path) && pending && !isRefusal(err)
}

// noteUnsettled follows every write or delete of path that may have failed.
func (m *Mirror) noteUnsettled(path objectstore.Path, err error) {
	if m.isUnsettled(path, err) {
		m.local.Index.SuspectUntil(path, m.options.Clock.Now().Add(settleTime))
	}
}

// validETag returns the ETag that a local copy of path must have to match the
// remote's object, after a write of it ended with result and err. It is empty
// when no copy will do.
func (m *Mirror) validETag(ctx context.Context, path objectstore.Path, result *objectstore.PutResult, err error) string {
	switch {
	case err == nil && m.hasOlderAttributes(ctx, path, result.ETag):
		return ""
	case err == nil:
		return result.ETag
	case !errors.Is(err, objectstore.ErrAlreadyExists) && !errors.Is(err, objectstore.ErrPrecondition):
		return ""
	}
	// One attempt: if the remote doesn't answer, the copy is dropped.
	now, err := m.headOnce(ctx, path, objectstore.Extensions{})
	if err != nil {
		return ""
	}
	return now.Meta.ETag
}

// hasOlderAttributes reports whether path has a local copy with an ETag, whose attributes are
// not known to be the remote's. Those of the write do not tell: a remote adds its defaults.
func (m *Mirror) hasOlderAttributes(ctx context.Context, path objectstore.Path, etag string) bool {
	e := m.local.Index.Get(path)
	if e == nil || !e.IsOf(etag) {
		return false
	}
	now, err := m.headOnce(ctx, path, objectstore.Extensions{})
	return err != nil || !now.Attributes.Equal(*cmp.Or(e.Attributes, &objectstore.Attributes{}))
}

// afterFailedWrite drops the local copy of path after a remote write of it that
// failed, unless the copy is known to be right.
func (m *Mirror) afterFailedWrite(ctx context.Context, turn *writeTurn, mode objectstore.PutMode, err error) {
	path := turn.path
	e := m.local.Index.Get(path)
	if mode == objectstore.Create && m.isUnsettled(path, err) {
		m.local.Index.SetTrust(e, local.Unconfirmed) // it replaces nothing, unless another client has deleted the object
		return
	}
	m.noteUnsettled(path, err)
	if e == nil || isRefusal(err) || e.IsOf(m.validETag(ctx, path, nil, err)) {
		return
	}
	m.logger.Warn("dropping local copy after failed write", "path", path, "error", err)
	turn.dropCopy(ctx)
}

// supersede makes sure that no local copy of path stays that a remote write has
// replaced; the write ended with result and err and took no turn. Reads that
// begin later don't see such a copy. When ctx ends it returns at once, and the
// removal goes on.
func (m *Mirror) supersede(ctx context.Context, path objectstore.Path, result *objectstore.PutResult, err error) {
	m.noteUnsettled(path, err)
	if isRefusal(err) || !m.mayHaveCopy(path) {
		return
	}
	etag := m.validETag(ctx, path, result, err)
	if e := m.local.Index.Get(path); e != nil && !e.IsOf(etag) {
		m.logger.Warn("dropping local copy of overwritten object", "path", path, "error", err)
	}
	m.evictions.supersede(ctx, path, etag)
}

// afterOvertaking follows a mirrored write whose turn did not come. Its copy is downloaded.
func (m *Mirror) afterOvertaking(ctx context.Context, path objectstore.Path, result *objectstore.PutResult, err error) {
	m.dropped.add(path)
	m.supersede(ctx, path, result, err)
	m.keeper.note(path)
	if err == nil {
		m.downloads.Launch(path, download.Demand{Background: true, Detached: true})
	}
}

// Invalidate tells the mirror of a request that went past it, may have changed the object at path,
// and has ended with err. Unless err is a plain refusal, such as objectstore.ErrPermissionDenied,
// no read that begins later gets the copy. When ctx ends it returns at once, and the removal goes on.
func (m *Mirror) Invalidate(ctx context.Context, path objectstore.Path, err error) {
	if isRefusal(err) || !m.gate.enter() {
		return
	}
	defer m.gate.leave()
	m.noteUnsettled(path, err)
	if m.mayHaveCopy(path) {
		m.evictions.supersede(ctx, path, "")
	}
	m.keeper.note(path)
}

// Deleted is [Mirror.Invalidate] for a request that is known to have deleted the object.
func (m *Mirror) Deleted(ctx context.Context, path objectstore.Path) {
	m.Invalidate(ctx, path, nil)
	m.keeper.deleted(path)
}

// mayHaveCopy retires the draft of a path whose object has changed, and reports whether the path
// has a copy, or an operation that may bring one.
func (m *Mirror) mayHaveCopy(path objectstore.Path) bool {
	m.drafts.Retire(path)
	m.mark(path)
	return !m.hasNothingOf(path)
}

// hasNothingOf reports whether a path has neither a copy nor an operation.
func (m *Mirror) hasNothingOf(path objectstore.Path) bool {
	return m.ordering.IsIdle(path, func() bool { return !m.local.Contains(path) })
}

// remoteUpload is an upload to the remote only.
type remoteUpload struct {
	objectstore.Upload
	m    *Mirror
	path objectstore.Path
}

func (u *remoteUpload) Complete(ctx context.Context) (*objectstore.PutResult, error) {
	leave, err := u.m.enter(objectstore.OpCompleteMultipart, u.path)
	if err != nil {
		return nil, err
	}
	defer leave()
	result, err := u.Upload.Complete(ctx)
	u.m.supersede(ctx, u.path, result, err)
	return result, err
}

// maxBulk is how many paths a bulk delete takes turns on at a time.
const maxBulk = 1000

// Delete implements objectstore.Store. It waits for the path's turn, so that
// it doesn't overtake an earlier write, and then deletes the remote object and
// the local copy in parallel. A failure of one does not affect the other; the
// remote's error is returned before a [Local]. With Options.MaxCopyDelay it takes no turn, and
// waits no longer than that for the disk.
func (m *Mirror) Delete(ctx context.Context, path objectstore.Path) error {
	leave, err := m.enter(objectstore.OpDelete, path)
	if err != nil {
		return err
	}
	defer leave()
	if m.local.Disk.Trails() {
		err := m.remote.Delete(ctx, path)
		m.afterDelete(ctx, path, err)
		return err
	}
	release, err := m.takeTurn(ctx, order.Delete, path)
	if err != nil {
		return m.fail(objectstore.OpDelete, path, err)
	}
	defer release()
	removed := make(chan error, 1)
	go func() { removed <- m.discard(path, reason{cause: outdated}).err }()
	err = m.remote.Delete(ctx, path)
	localErr := <-removed
	m.afterDelete(ctx, path, err)
	switch {
	case err != nil:
		return err
	case localErr != nil:
		return m.fail(objectstore.OpDelete, path, localErr)
	}
	return nil
}

// afterDelete follows the remote's delete. If that took no turn, it drops the copy.
func (m *Mirror) afterDelete(ctx context.Context, path objectstore.Path, err error) {
	m.noteUnsettled(path, err)
	if m.local.Disk.Trails() && m.mayHaveCopy(path) {
		m.dropped.remove(path)
		m.evictions.supersede(ctx, path, "")
	}
	if isGone(err) {
		m.keeper.deleted(path)
	}
}

// DeleteAll implements objectstore.BulkDeleter, in bulk where the remote does.
func (m *Mirror) DeleteAll(ctx context.Context, paths iter.Seq[objectstore.Path]) iter.Seq2[objectstore.Path, error] {
	return func(yield func(objectstore.Path, error) bool) {
		var batch []objectstore.Path
		seen := map[objectstore.Path]bool{}
		flush := func() bool {
			defer func() { batch = nil; clear(seen) }()
			return m.deleteBatch(ctx, batch, yield)
		}
		for path := range paths {
			if seen[path] || len(batch) == maxBulk {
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

// deleteBatch deletes different paths. It returns false when the consumer
// stops.
func (m *Mirror) deleteBatch(ctx context.Context, paths []objectstore.Path, yield func(objectstore.Path, error) bool) bool {
	errs := m.deleteTogether(ctx, paths)
	for _, path := range paths {
		if !yield(path, errs[path]) {
			return false
		}
	}
	return true
}

// deleteTogether deletes different paths and returns their errors. It holds the
// turns of all, so it does not call the consumer meanwhile.
func (m *Mirror) deleteTogether(ctx context.Context, paths []objectstore.Path) map[objectstore.Path]error {
	errs := map[objectstore.Path]error{}
	failAll := func(err error) map[objectstore.Path]error {
		for _, path := range paths {
			errs[path] = m.fail(objectstore.OpDelete, path, err)
		}
		return errs
	}
	leave, err := m.enter(objectstore.OpDelete, "")
	if err != nil {
		return failAll(objectstore.ErrClosed)
	}
	defer leave()
	if !m.local.Disk.Trails() {
		release, err := m.takeTurn(ctx, order.Delete, paths...)
		if err != nil {
			return failAll(err)
		}
		defer release()
		for _, path := range paths {
			if err := m.discard(path, reason{cause: outdated}).err; err != nil {
				errs[path] = m.fail(objectstore.OpDelete, path, err)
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
		errs[path] = m.fail(objectstore.OpDelete, path, errors.New("the remote did not say whether it deleted it"))
		m.afterDelete(ctx, path, cmp.Or(ctx.Err(), errs[path]))
	}
	return errs
}
