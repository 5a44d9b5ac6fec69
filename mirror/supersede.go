package mirror

import (
	"cmp"
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/mirror/internal/download"
	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/retry"
)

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
		m.local.Index.Unsettle(path, m.options.Clock.Now().Add(settleTime))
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
	return m.ordering.Settled(path, func() bool { return !m.local.Contains(path) })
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
