package mirror

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/mirror/internal/download"
	"github.com/stardustdb/stardust/mirror/internal/draft"
	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/source"
	"github.com/stardustdb/stardust/objectstore"
)

// maxReadTries limits how often a read repeats a download because the new copy was evicted before the read could
// open it.
const maxReadTries = 8

// Get implements objectstore.Store. The policy's route chooses the source (RFC 0034, Reads). If the read is served
// from a local copy, its Body is an io.ReaderAt and an io.ReadSeeker. With
// Options.WithoutVerification and no Options.DiskTimeout, that Body is also an objectstore.FileBody.
func (m *Mirror) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	if options == nil {
		options = &objectstore.GetOptions{}
	}
	if m.closed.Load() {
		return nil, m.wrapError(storeop.Get, path, objectstore.ErrClosed)
	}
	if err := ctx.Err(); err != nil { // a canceled read fails even if the object is available locally
		return nil, m.wrapError(storeop.Get, path, err)
	}
	route, err := m.policy.ReadRoute(path, options)
	if err != nil {
		return nil, m.wrapError(storeop.Get, path, &PolicyError{path, err})
	}
	switch route {
	case ReadRemote:
		addToCounter(&m.counters.RemoteReads, 1)
		return m.staleCheckingRemote.Get(ctx, path, options)
	case ReadObserve:
		addToCounter(&m.counters.RemoteReads, 1)
		return m.getObserved(ctx, path, options)
	case ReadLocal:
		return m.getLocal(ctx, path, options)
	case ReadRefetch:
		addToCounter(&m.counters.Refetches, 1)
		return m.getRefetched(ctx, path, options)
	case ReadThrough:
		if m.needsConfirmation(path, options) {
			return m.getConfirmed(ctx, path, options)
		}
		return m.getReadThrough(ctx, path, options)
	default:
		return nil, m.wrapError(storeop.Get, path, &PolicyError{path, fmt.Errorf("%v does not exist", route)})
	}
}

// getLocal serves the ReadLocal route from the local copy. With verification or Options.StreamMisses, it reads
// through if the mirror itself has dropped the copy.
func (m *Mirror) getLocal(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	result, err := m.serveLocal(ctx, path, options)
	beyondRFC := !m.options.WithoutVerification || m.options.StreamMisses
	switch {
	case err != nil:
		return nil, m.wrapError(storeop.Get, path, err)
	case result == nil && beyondRFC && options.Version == "" && (m.staleOrDamagedPaths.has(path) || m.local.Contains(path)):
		return m.getReadThrough(ctx, path, options)
	case result == nil:
		addToCounter(&m.counters.NotLocal, 1)
		return nil, m.wrapError(storeop.Get, path, &NotLocal{path})
	}
	addToCounter(&m.counters.Hits, 1)
	return result, nil
}

// serveLocal serves a read from the local copy. It returns nil and no error if there is no copy, or if the copy is
// not the requested version.
func (m *Mirror) serveLocal(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	e := m.local.Index.Get(path)
	if e == nil {
		return nil, nil
	}
	if done, result, err := m.answerFromMetadata(path, e, options); done {
		return result, err
	}
	h, err := m.local.Open(ctx, path, e)
	if h == nil || err != nil {
		return nil, err
	}
	if h.Entry != e {
		// The copy was replaced meanwhile, so check the request against the new metadata.
		if done, result, err := m.answerFromMetadata(path, h.Entry, options); done {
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

// answerFromMetadata handles the requests that the in-memory metadata can decide without opening a file: a
// different version id, a failed condition, and a HEAD. done is false if the request needs the object's bytes.
func (m *Mirror) answerFromMetadata(path objectstore.Path, e *local.Entry, options *objectstore.GetOptions) (done bool, result *objectstore.GetResult, err error) {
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
	fillResult(head, path, e, start, end)
	return true, head, nil
}

// getRefetched serves the ReadRefetch route. It downloads the object again, and reads from the new copy.
func (m *Mirror) getRefetched(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	for range maxReadTries {
		if err := m.awaitDownload(ctx, m.downloads.Launch(path, download.Request{Force: true})); err != nil {
			return nil, err
		}
		result, err := m.serveLocal(ctx, path, options)
		if err != nil {
			return nil, m.wrapError(storeop.Get, path, err)
		}
		if result != nil {
			return result, nil
		}
		if options.Version != "" {
			break
		}
	}
	addToCounter(&m.counters.NotLocal, 1)
	return nil, m.wrapError(storeop.Get, path, &NotLocal{path})
}

// getReadThrough serves a read that needs no confirmation from the local copy, and first downloads the object if
// there is no copy.
// If the local disk fails, it reads from the remote, so that a disk failure makes reads slower but does not fail
// them.
func (m *Mirror) getReadThrough(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	_, confirmed := objectstore.ExtensionOf[Confirmed](options.Extensions)
	if !confirmed && !m.checkFreshnessBeforeRead(ctx, path) {
		return m.staleCheckingRemote.Get(ctx, path, options)
	}
	for try := range maxReadTries {
		result, err := m.serveLocal(ctx, path, options)
		if errors.Is(err, objectstore.ErrPrecondition) && options.Version == "" {
			// The caller's condition may refer to a newer version than the copy, or to the remote's exact
			// last-modified time. Ask the remote before failing the read.
			if err := m.checkFreshnessWithTimeout(ctx, path, objectstore.Extensions{}, m.options.StallTimeout); err != nil {
				return nil, err
			}
			result, err = m.serveLocal(ctx, path, options)
		}
		switch {
		case local.IsDiskError(err):
			return m.getBypassingDisk(ctx, path, options, err)
		case err != nil:
			return nil, m.wrapError(storeop.Get, path, err)
		case result != nil:
			if try == 0 {
				addToCounter(&m.counters.Hits, 1)
			}
			return result, nil
		case options.Head, m.local.Contains(path) && options.Version != "":
			// A HEAD is not worth a download. A request for another version id cannot be served by a download,
			// which fetches the latest version.
			return m.staleCheckingRemote.Get(ctx, path, options)
		}
		if err := m.local.CheckCanCopy(path); err != nil && !m.options.StreamMisses {
			return m.getBypassingDisk(ctx, path, options, err) // avoids waiting for a download slot
		}
		if try == 0 {
			addToCounter(&m.counters.ReadThroughs, 1)
		}
		if m.options.StreamMisses {
			return m.getMiss(ctx, path, options)
		}
		if !m.isWorthDownloading(path) {
			return m.staleCheckingRemote.Get(ctx, path, options)
		}
		if err := m.awaitDownload(ctx, m.downloads.Launch(path, download.Request{})); err != nil {
			switch {
			case isNotLocal(err):
				return m.staleCheckingRemote.Get(ctx, path, options) // the policy did not admit a copy
			case options.Version != "" && errors.Is(err, objectstore.ErrNotFound):
				return m.staleCheckingRemote.Get(ctx, path, options) // a deleted object may still have older versions
			case local.IsDiskError(err):
				return m.getBypassingDisk(ctx, path, options, err)
			}
			return nil, err
		}
	}
	return m.getBypassingDisk(ctx, path, options, &NotLocal{path})
}

// getBypassingDisk logs why the local disk cannot serve a read, and serves the read from the remote.
func (m *Mirror) getBypassingDisk(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions, cause error) (*objectstore.GetResult, error) {
	level := slog.LevelWarn
	if failure, ok := errors.AsType[*Local](cause); ok && failure.Untried {
		level = slog.LevelDebug // the failure itself was already logged
	}
	m.logger.Log(ctx, level, "local read failed; falling back to the remote", "path", path, "error", cause)
	return m.staleCheckingRemote.Get(ctx, path, options)
}

// awaitDownload waits for a download, and returns its error. If ctx ends first, it withdraws the caller from the
// download. f may be nil.
func (m *Mirror) awaitDownload(ctx context.Context, f *download.Flight) error {
	if f == nil {
		return nil
	}
	select {
	case <-f.Done():
		return f.Err()
	case <-ctx.Done():
		f.Leave(nil)
		return m.wrapError(storeop.Get, f.Path(), ctx.Err())
	}
}

// getObserved serves the ReadObserve route. It reads the whole object from the remote, passes it to Policy.Observe,
// and then returns the requested range. Observe is not called for a HEAD, or if a condition suppresses the body.
func (m *Mirror) getObserved(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	if options.Head {
		return m.staleCheckingRemote.Get(ctx, path, options)
	}
	whole := *options
	whole.Range = nil
	// Make only one attempt. The caller retries the Get, also after a stalled connection.
	var src source.Get
	result, err := src.Open(ctx, m.staleCheckingRemote, path, &whole, m.options.StallTimeout)
	if err != nil {
		return nil, err
	}
	data, err := src.ReadAll()
	if err != nil {
		return nil, &objectstore.Error{Op: storeop.Get, Store: m.name, Path: string(path), Err: err}
	}
	if err := m.observe(ctx, path, data); err != nil {
		return nil, m.wrapError(storeop.Get, path, err)
	}
	start, end, err := options.Range.Resolve(int64(len(data)))
	if err != nil {
		return nil, m.wrapError(storeop.Get, path, err)
	}
	result.Start, result.End = start, end
	result.Body = memoryBody{bytes.NewReader(data[start:end])}
	return result, nil
}

// observe passes data to Policy.Observe. The error is a PolicyError.
func (m *Mirror) observe(ctx context.Context, path objectstore.Path, data []byte) error {
	addToCounter(&m.counters.Observed, 1)
	if err := m.policy.Observe(ctx, path, data, Handle{m}); err != nil {
		return &PolicyError{path, err}
	}
	return nil
}

// memoryBody is a Body of bytes in memory.
type memoryBody struct{ *bytes.Reader }

func (memoryBody) Close() error { return nil }

// getRemote reads a whole object from the remote into memory, with retries. It implements Handle.GetRemote.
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
				err = &objectstore.Error{Op: storeop.Get, Store: m.name, Path: string(path), Err: err}
			}
			return nil, err
		}
	}
}

// streamedMiss is a read of an object that has no local copy. It is served without waiting for the object's
// download (Options.StreamMisses).
type streamedMiss struct {
	m        *Mirror
	path     objectstore.Path
	options  *objectstore.GetOptions
	draft    *draft.Draft
	isRanged bool    // options has a range; the caller may reuse options before the Body is closed
	demand   *demand // counts this read as open until endRead
}

// newMiss registers a streamed miss. The caller must pass the read's result to handOver.
func (m *Mirror) newMiss(path objectstore.Path, options *objectstore.GetOptions) *streamedMiss {
	return &streamedMiss{m: m, path: path, options: options, isRanged: options.Range != nil, demand: m.demands.beginRead(path)}
}

// handOver leaves the end of the miss to the Body of result. It ends the miss at once if there is no such Body.
func (x *streamedMiss) handOver(result *objectstore.GetResult) {
	if result != nil {
		_, isMissBody := result.Body.(*missBody)
		if isMissBody {
			return
		}
	}
	x.m.demands.endRead(x.demand)
}

// getMiss serves a read that found no local copy. It uses the object's draft if that can supply the bytes, and
// otherwise sends a GET. It returns only errors of the remote.
func (m *Mirror) getMiss(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (answer *objectstore.GetResult, _ error) {
	if options.Version != "" {
		return m.remote.Get(ctx, path, options)
	}
	x := m.newMiss(path, options)
	defer func() { x.handOver(answer) }()
	isLeader := false
	if isWholeObjectRead(options) {
		x.draft, isLeader = m.drafts.Join(ctx, path, draft.NeedAllBytes)
	} else {
		x.draft = m.drafts.Acquire(path)
	}
	defer func() { m.drafts.Release(x.draft) }()
	if isLeader {
		defer x.draft.EndPendingGet(ctx)
	} else if result, err := x.fromDraft(ctx); result != nil || err != nil {
		return result, err
	}
	if result, err := m.serveLocal(ctx, path, options); result != nil && err == nil {
		return result, nil // a copy has just been installed
	}
	if !isLeader && x.draft.IsRetired() {
		m.drafts.Release(x.draft)
		x.draft = m.drafts.Acquire(path)
	}
	return x.fromRemote(ctx)
}

// isWholeObjectRead reports whether a successful response to a read with these options contains the whole object.
func isWholeObjectRead(options *objectstore.GetOptions) bool {
	return options.Range == nil && options.IfNoneMatch == "" && options.IfModifiedSince.IsZero()
}

// fromDraft serves the read from the draft. It returns nil and no error if the draft cannot supply the bytes.
//
// A client that reads an object in ranges gets some ranges from the remote, and must not get the others from a
// draft of an older version. So fromDraft first confirms the version with a HEAD. It skips the HEAD if one running
// GET delivers the whole object to a read without a range, if the caller has just confirmed the version, or if the
// path is immutable.
func (x *streamedMiss) fromDraft(ctx context.Context) (*objectstore.GetResult, error) {
	servable, fresh := x.draft.CanServe(x.options)
	if !servable {
		return nil, nil
	}
	_, confirmed := objectstore.ExtensionOf[Confirmed](x.options.Extensions)
	isVersionCurrent := x.options.Range == nil && fresh
	if !isVersionCurrent && !confirmed && !x.m.isImmutable(x.path) {
		_, err := x.m.staleCheckingRemote.Get(ctx, x.path, &objectstore.GetOptions{Head: true, Extensions: x.options.Extensions})
		if err != nil {
			return nil, err
		}
	}
	// Read may return nil, since a download may have installed the draft meanwhile.
	result, r := x.draft.Read(ctx, x.options)
	if r != nil {
		result.Body = x.newBody(r, result, r.CloseAfter)
	}
	return result, nil
}

// fromRemote serves the read with a GET of its own. The bytes are also written into the draft, if they are worth
// keeping.
func (x *streamedMiss) fromRemote(ctx context.Context) (*objectstore.GetResult, error) {
	m := x.m
	endAnnouncement := x.draft.AnnounceRange(x.options.Range)
	defer endAnnouncement()
	answer, err := m.drafts.Get(ctx, x.path, x.options)
	if err != nil && ctx.Err() != nil {
		err = m.wrapError(storeop.Get, x.path, ctx.Err())
	}
	if err != nil {
		return nil, err
	}
	m.retention.trackMissing(x.path)
	result := answer.Result
	if !m.canUseDraft(x.path, result.Meta) || !x.isWorthKeeping(result) {
		return x.passThrough(result, answer, true), nil
	}
	r := x.draft.ReadFromResponse(ctx, answer, x.options.Extensions)
	if r == nil {
		return x.passThrough(result, answer, false), nil // an object that cannot have a draft needs no download
	}
	result.Body = x.newBody(r, result, r.CloseAfter)
	return result, nil
}

// canUseDraft reports whether reads of this object version may write into a draft. It returns false if the last
// copy did not fit on the disk, since only a download checks whether there is space again.
func (m *Mirror) canUseDraft(path objectstore.Path, object objectstore.ObjectMeta) bool {
	return source.IsStrongETag(object.ETag) && !m.local.NoSpace.Contains(path)
}

// passThrough returns the remote's result to the caller without writing to a draft. Closing the Body closes get. If
// counts is true, the bytes read count towards triggering a download.
func (x *streamedMiss) passThrough(result *objectstore.GetResult, get io.Closer, counts bool) *objectstore.GetResult {
	result.Body = x.newBody(result.Body, result, func(count func()) {
		_ = get.Close() // the response was only read
		if counts {
			count()
		}
	})
	return result
}

// newBody wraps r as the Body of result. Closing the Body calls end. end must close r, and must call count if the
// bytes read should count towards triggering a download.
func (x *streamedMiss) newBody(r io.Reader, result *objectstore.GetResult, end func(count func())) io.ReadCloser {
	m, start, size := x.m, result.Start, result.Meta.Size
	b := &missBody{Reader: m.downloads.PrioritizeReader(r)}
	b.onClose = sync.OnceFunc(func() {
		m.demands.endRead(x.demand)
		m.cache.Read(x.path, 0, b.bytesRead.Load())
		end(func() { x.countAndDownloadIfDue(start, b.bytesRead.Load(), size) })
	})
	return b
}

// missBody is the Body of a streamed miss. It counts the bytes that the caller reads.
type missBody struct {
	io.Reader
	bytesRead atomic.Int64
	onClose   func()
}

func (b *missBody) Read(p []byte) (int, error) {
	n, err := b.Reader.Read(p)
	b.bytesRead.Add(int64(n))
	return n, err
}

func (b *missBody) Close() error {
	b.onClose()
	return nil
}
