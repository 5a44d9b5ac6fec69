package mirror

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/source"
	"github.com/stardustdb/stardust/objectstore"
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
