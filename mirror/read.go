package mirror

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/stardustdb/stardust/mirror/internal/download"
	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/objectstore"
)

// maxReadTries bounds how often a read downloads its object and finds it
// evicted before it could open it.
const maxReadTries = 8

// Get implements objectstore.Store: the policy's route picks the source (RFC 0034,
// Reads). The Body of a read of a local copy is an io.ReaderAt and io.ReadSeeker, and without
// verification an objectstore.FileBody.
func (m *Mirror) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	if options == nil {
		options = &objectstore.GetOptions{}
	}
	if m.closed.Load() {
		return nil, m.fail(objectstore.OpGet, path, objectstore.ErrClosed)
	}
	if err := ctx.Err(); err != nil { // also when a download for it is just done
		return nil, m.fail(objectstore.OpGet, path, err)
	}
	route, err := m.policy.ReadRoute(path, options)
	if err != nil {
		return nil, m.fail(objectstore.OpGet, path, &PolicyError{path, err})
	}
	switch route {
	case ReadRemote:
		bump(&m.counters.RemoteReads, 1)
		return m.witness.Get(ctx, path, options)
	case ReadObserve:
		bump(&m.counters.RemoteReads, 1)
		return m.getObserved(ctx, path, options)
	case ReadLocal:
		return m.getLocal(ctx, path, options)
	case ReadRefetch:
		bump(&m.counters.Refetches, 1)
		return m.getDownloaded(ctx, path, options)
	case ReadThrough:
		return m.getThrough(ctx, path, options)
	default:
		return nil, m.fail(objectstore.OpGet, path, &PolicyError{path, fmt.Errorf("%v does not exist", route)})
	}
}

// getLocal reads the local copy only. With options beyond the RFC, it reads through where the
// mirror itself has dropped the copy.
func (m *Mirror) getLocal(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	result, err := m.serve(ctx, path, options)
	beyondRFC := m.options.Verify || m.options.StreamMisses
	switch {
	case err != nil:
		return nil, m.fail(objectstore.OpGet, path, err)
	case result == nil && beyondRFC && options.Version == "" && (m.dropped.has(path) || m.local.Contains(path)):
		return m.getThrough(ctx, path, options)
	case result == nil:
		bump(&m.counters.NotLocal, 1)
		return nil, m.fail(objectstore.OpGet, path, &NotLocal{path})
	}
	bump(&m.counters.Hits, 1)
	return result, nil
}

// serve answers from the local copy. The result is nil when there is none, or
// not of the version asked for.
func (m *Mirror) serve(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	e := m.local.Index.Get(path)
	if e == nil {
		return nil, nil
	}
	if done, result, err := m.answer(path, e, options); done {
		return result, err
	}
	h, err := m.local.Open(ctx, path, e)
	if h == nil || err != nil {
		return nil, err
	}
	if h.Entry != e {
		// It was replaced in between, so its metadata may have changed.
		if done, result, err := m.answer(path, h.Entry, options); done {
			_ = m.local.Files.Release(h)
			return result, err
		}
	}
	start, end, err := options.Range.Resolve(h.Entry.Size)
	if err != nil {
		_ = m.local.Files.Release(h)
		return nil, err
	}
	return m.openBody(ctx, path, options.Version, h, start, end), nil
}

// answer handles requests that need no file, from the metadata in memory: another
// version, conditions that don't hold, and HEAD. It returns false when the bytes are
// needed.
func (m *Mirror) answer(path objectstore.Path, e *local.Entry, options *objectstore.GetOptions) (done bool, result *objectstore.GetResult, err error) {
	if options.Version != "" && options.Version != e.Version() {
		return true, nil, nil
	}
	if options.IfMatch != "" || options.IfNoneMatch != "" || !options.IfModifiedSince.IsZero() || !options.IfUnmodifiedSince.IsZero() {
		if err := options.Check(e.Meta(path)); err != nil {
			return true, nil, err
		}
	}
	if !options.Head {
		return false, nil, nil
	}
	start, end, err := options.Range.Resolve(e.Size)
	if err != nil {
		return true, nil, err
	}
	head := &objectstore.GetResult{}
	describe(head, path, e, start, end)
	return true, head, nil
}

// getDownloaded downloads the object again and answers from the new copy.
func (m *Mirror) getDownloaded(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	for range maxReadTries {
		if err := m.await(ctx, m.downloads.Launch(path, download.Demand{Force: true})); err != nil {
			return nil, err
		}
		result, err := m.serve(ctx, path, options)
		if err != nil {
			return nil, m.fail(objectstore.OpGet, path, err)
		}
		if result != nil {
			return result, nil
		}
		if options.Version != "" {
			break
		}
	}
	bump(&m.counters.NotLocal, 1)
	return nil, m.fail(objectstore.OpGet, path, &NotLocal{path})
}

// getThrough answers from the local copy, after downloading it when there is
// none. When the local disk fails, it answers from the remote: a cache that
// can't keep an object is slower, not broken.
func (m *Mirror) getThrough(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	_, confirmed := objectstore.ExtensionOf[Confirmed](options.Extensions)
	if !confirmed && !m.confirmBeforeRead(ctx, path) {
		return m.witness.Get(ctx, path, options)
	}
	for try := range maxReadTries {
		result, err := m.serve(ctx, path, options)
		if errors.Is(err, objectstore.ErrPrecondition) && options.Version == "" {
			// The caller may know a newer version than the copy, or the remote's own time of it.
			if err := m.confirmForRead(ctx, path, objectstore.Extensions{}, m.options.StallTimeout); err != nil {
				return nil, err
			}
			result, err = m.serve(ctx, path, options)
		}
		switch {
		case local.IsFailure(err):
			return m.getAround(ctx, path, options, err)
		case err != nil:
			return nil, m.fail(objectstore.OpGet, path, err)
		case result != nil:
			if try == 0 {
				bump(&m.counters.Hits, 1)
			}
			return result, nil
		case options.Head, m.local.Contains(path) && options.Version != "":
			// Metadata is not worth a download, and a download would not bring another
			// version.
			return m.witness.Get(ctx, path, options)
		}
		if err := m.local.MayCopy(path); err != nil && !m.options.StreamMisses {
			return m.getAround(ctx, path, options, err) // needs no slot for a download
		}
		if try == 0 {
			bump(&m.counters.ReadThroughs, 1)
		}
		if m.options.StreamMisses {
			return m.getMiss(ctx, path, options)
		}
		if err := m.await(ctx, m.downloads.Launch(path, download.Demand{})); err != nil {
			switch {
			case isNotLocal(err):
				return m.witness.Get(ctx, path, options) // not admitted
			case options.Version != "" && errors.Is(err, objectstore.ErrNotFound):
				return m.witness.Get(ctx, path, options) // a deleted object may keep its versions
			case local.IsFailure(err):
				return m.getAround(ctx, path, options, err)
			}
			return nil, err
		}
	}
	return m.getAround(ctx, path, options, &NotLocal{path})
}

// getAround answers from the remote because the local disk can't.
func (m *Mirror) getAround(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions, cause error) (*objectstore.GetResult, error) {
	level := slog.LevelWarn
	if failure, ok := errors.AsType[*Local](cause); ok && failure.Untried {
		level = slog.LevelDebug // the failure itself was already logged
	}
	m.logger.Log(ctx, level, "local read failed; falling back to the remote", "path", path, "error", cause)
	return m.witness.Get(ctx, path, options)
}

// await waits for a flight, which may be nil, and leaves it when ctx ends.
func (m *Mirror) await(ctx context.Context, f *download.Flight) error {
	if f == nil {
		return nil
	}
	select {
	case <-f.Done():
		return f.Err()
	case <-ctx.Done():
		f.Leave(nil)
		return m.fail(objectstore.OpGet, f.Path(), ctx.Err())
	}
}
