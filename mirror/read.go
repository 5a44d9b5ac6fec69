package mirror

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"

	"github.com/stardustdb/stardust/mirror/internal/download"
	"github.com/stardustdb/stardust/mirror/internal/draft"
	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/source"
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

// getObserved reads from the remote and shows the policy the whole object before the
// caller gets what it asked for. The policy sees nothing for a HEAD, or when a
// condition suppresses the body.
func (m *Mirror) getObserved(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	if options.Head {
		return m.witness.Get(ctx, path, options)
	}
	whole := *options
	whole.Range = nil
	// The caller retries it, also after a stall.
	var src source.Get
	result, err := src.Open(ctx, m.witness, path, &whole, m.options.StallTimeout)
	if err != nil {
		return nil, err
	}
	data, err := src.ReadAll()
	if err != nil {
		return nil, &objectstore.Error{Op: objectstore.OpGet, Store: m.name, Path: string(path), Err: err}
	}
	if err := m.observe(ctx, path, data); err != nil {
		return nil, m.fail(objectstore.OpGet, path, err)
	}
	start, end, err := options.Range.Resolve(int64(len(data)))
	if err != nil {
		return nil, m.fail(objectstore.OpGet, path, err)
	}
	result.Start, result.End = start, end
	result.Body = memoryBody{bytes.NewReader(data[start:end])}
	return result, nil
}

// observe shows data to the policy; the error is a PolicyError.
func (m *Mirror) observe(ctx context.Context, path objectstore.Path, data []byte) error {
	bump(&m.counters.Observed, 1)
	if err := m.policy.Observe(ctx, path, data, Handle{m}); err != nil {
		return &PolicyError{path, err}
	}
	return nil
}

// memoryBody is a Body of bytes in memory.
type memoryBody struct{ *bytes.Reader }

func (memoryBody) Close() error { return nil }

// getRemote implements Handle.GetRemote.
func (m *Mirror) getRemote(ctx context.Context, path objectstore.Path) ([]byte, error) {
	for retries := 0; ; {
		var src source.Get
		_, err := src.Open(ctx, m.remote, path, &objectstore.GetOptions{}, m.options.StallTimeout)
		if err == nil {
			var data []byte
			data, err = src.ReadAll()
			if err == nil {
				return data, nil
			}
		}
		if err := m.retry.Wait(ctx, &retries, err); err != nil {
			if _, ok := errors.AsType[*objectstore.Error](err); !ok {
				err = &objectstore.Error{Op: objectstore.OpGet, Store: m.name, Path: string(path), Err: err}
			}
			return nil, err
		}
	}
}

const (
	// An object is downloaded for its reads once it is no larger than freeBytes and
	// downloadFactor times what they have taken.
	freeBytes      = 1 << 20
	downloadFactor = 3
	// maxReadCounts bounds the objects whose reads are counted.
	maxReadCounts = 10_000
)

// miss is a read of an object that is not local, and does not wait for its download
// (Options.StreamMisses).
type miss struct {
	m       *Mirror
	path    objectstore.Path
	options *objectstore.GetOptions
	draft   *draft.Draft
}

// getMiss answers a miss from the object's draft if that offers its bytes, and otherwise by a
// GET. Every error is one that the remote gave.
func (m *Mirror) getMiss(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	if options.Version != "" {
		return m.remote.Get(ctx, path, options)
	}
	x := miss{m: m, path: path, options: options}
	lead := false
	if isWhole(options) {
		x.draft, lead = m.drafts.Join(ctx, path, draft.AllBytes)
	} else {
		x.draft = m.drafts.Acquire(path)
	}
	defer func() { m.drafts.Release(x.draft) }()
	if lead {
		defer x.draft.Answered(ctx)
	} else if result, err := x.fromDraft(ctx); result != nil || err != nil {
		return result, err
	}
	if result, err := m.serve(ctx, path, options); result != nil && err == nil {
		return result, nil // it has just been installed
	}
	if !lead && x.draft.IsRetired() {
		m.drafts.Release(x.draft)
		x.draft = m.drafts.Acquire(path)
	}
	return x.fromRemote(ctx)
}

// isWhole reports whether the answer to a read will have the whole object.
func isWhole(options *objectstore.GetOptions) bool {
	return options.Range == nil && options.IfNoneMatch == "" && options.IfModifiedSince.IsZero()
}

// fromDraft answers from the draft. It returns nil and no error when that is of no help.
//
// A client that reads in ranges gets those that the draft lacks from the remote, and must not get
// the others from an older version. So the remote is asked for the version first, unless one
// running GET will bring the whole object, or the version is known.
func (x *miss) fromDraft(ctx context.Context) (*objectstore.GetResult, error) {
	offered, fresh := x.draft.Offers(x.options)
	if !offered {
		return nil, nil
	}
	_, confirmed := objectstore.ExtensionOf[Confirmed](x.options.Extensions)
	named := x.options.Range == nil && fresh
	if !named && !confirmed && !x.m.isImmutable(x.path) {
		_, err := x.m.witness.Get(ctx, x.path, &objectstore.GetOptions{Head: true, Extensions: x.options.Extensions})
		if err != nil {
			return nil, err
		}
	}
	// A download may have installed it meanwhile.
	result, r := x.draft.Read(ctx, x.options)
	if r != nil {
		result.Body = x.body(r, result.Meta.Size, r.CloseAfter)
	}
	return result, nil
}

// fromRemote makes the read's own GET. Unless it is a short range, its bytes go through the draft.
func (x *miss) fromRemote(ctx context.Context) (*objectstore.GetResult, error) {
	m := x.m
	from, to, err := x.options.Range.Resolve(math.MaxInt64)
	if err != nil || to-from < draft.MinFeed {
		result, err := m.witness.Get(ctx, x.path, x.options)
		if err != nil {
			return nil, err
		}
		m.keeper.note(x.path)
		return x.passOn(result, result.Body, true), nil
	}
	answer, err := m.drafts.Get(ctx, x.path, x.options)
	if err != nil && ctx.Err() != nil {
		err = m.fail(objectstore.OpGet, x.path, ctx.Err())
	}
	if err != nil {
		return nil, err
	}
	m.keeper.note(x.path)
	result := answer.Result
	if !m.canShare(x.path, result.Meta) {
		return x.passOn(result, answer, true), nil
	}
	r := x.draft.ReadAnswer(ctx, answer, x.options.Extensions)
	if r == nil {
		return x.passOn(result, answer, false), nil // an object that may have no draft needs no download
	}
	result.Body = x.body(r, result.Meta.Size, r.CloseAfter)
	return result, nil
}

// canShare reports whether reads of a version may write into a draft. Whether an object that did not
// fit fits now is for a download to find out.
func (m *Mirror) canShare(path objectstore.Path, object objectstore.ObjectMeta) bool {
	return source.IsStrong(object.ETag) && !m.local.Unfit.Lacked(path)
}

// passOn makes the remote's body that of the miss, which closes get. counts says that its bytes count
// towards a download.
func (x *miss) passOn(result *objectstore.GetResult, get io.Closer, counts bool) *objectstore.GetResult {
	result.Body = x.body(result.Body, result.Meta.Size, func(count func()) {
		_ = get.Close() // it was only read
		if counts {
			count()
		}
	})
	return result
}

// body returns the Body of a miss. end closes r, and calls count if the bytes that were taken
// count towards a download of the object, which has size bytes.
func (x *miss) body(r io.Reader, size int64, end func(count func())) io.ReadCloser {
	m, path := x.m, x.path
	b := &missBody{Reader: m.downloads.Prefer(r)}
	b.end = sync.OnceFunc(func() {
		end(func() {
			if !m.local.Contains(path) && m.reads.worthDownloading(path, b.taken.Load(), size) {
				m.downloads.Launch(path, download.Demand{Background: true, Detached: true})
			}
		})
	})
	return b
}

// missBody counts the bytes that its reader takes.
type missBody struct {
	io.Reader
	taken atomic.Int64
	end   func()
}

func (b *missBody) Read(p []byte) (int, error) {
	n, err := b.Reader.Read(p)
	b.taken.Add(int64(n))
	return n, err
}

func (b *missBody) Close() error {
	b.end()
	return nil
}

// readCounts are the bytes that misses have taken, by object. The zero value is empty. It may be
// used concurrently.
type readCounts struct {
	mu    sync.Mutex
	bytes map[objectstore.Path]int64
}

// worthDownloading counts a read that took length bytes, and reports whether the reads so far
// justify a download of the whole object. Then their count begins again.
func (c *readCounts) worthDownloading(path objectstore.Path, length, size int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	read := c.bytes[path] + length
	if size <= freeBytes+downloadFactor*read {
		delete(c.bytes, path)
		return true
	}
	if c.bytes == nil || len(c.bytes) >= maxReadCounts {
		c.bytes = map[objectstore.Path]int64{}
	}
	c.bytes[path] = read
	return false
}
