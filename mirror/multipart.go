package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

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
