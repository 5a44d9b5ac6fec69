package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/internal/eviction"
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/mirror/internal/download"
	"github.com/stardustdb/stardust/mirror/internal/draft"
	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/order"
	"github.com/stardustdb/stardust/mirror/internal/source"
	"github.com/stardustdb/stardust/mirror/vfs"
	"github.com/stardustdb/stardust/objectstore"
)

// A Mirror is an objectstore.Store in front of another store, the remote. It keeps local copies of the objects that
// its policy chooses. Create one with [Open], and close it after use. All methods may be called concurrently.
//
// The methods of objectstore.MultipartStore, BulkDeleter and TagReader work if the remote implements those
// interfaces. Otherwise they return objectstore.ErrUnsupported.
type Mirror struct {
	name                string
	remote              objectstore.Store
	staleCheckingRemote staleCheckingRemote // wraps remote for reads, and drops copies that a response shows to be stale
	policy              Policy
	options             Options
	logger              *slog.Logger

	local               *local.Dir
	pathQueues          *order.PathQueues
	downloads           *download.Queue
	evictions           *evictor
	retry               *source.Retrier
	scanner             *scanner
	retention           *retentionWorker // nil without Options.Retention
	drafts              *draft.Table
	demands             demandTable
	cache               *eviction.Cache // nil unless the policy is one of ours with a limit
	limiter             PathLimiter     // may be nil
	staleOrDamagedPaths pathSet         // paths whose copies were dropped as stale or damaged, and are not local again yet
	staleMarkers        staleMarkers
	etagFormats         etagFormatSet
	startup             atomic.Pointer[local.StartupResult]
	earlyChanges        earlyChanges
	immutableOverwrite  atomic.Pointer[objectstore.Path] // the last immutable path that was overwritten
	uploads             uploadRegistry
	counters            counters

	lock                  vfs.Lock // nil until the mirror has taken its directory
	guardedFS             local.GuardedFS
	changeCountAtLastSave atomic.Uint64 // the index's change count when the startup index was last saved
	stopBackground        context.CancelFunc
	backgroundJobs        sync.WaitGroup

	remoteRejectsListOffsets   atomic.Bool               // the remote has rejected a listing with a start offset
	freshnessChecksPausedUntil atomic.Pointer[time.Time] // until then, reads skip the HEAD for unconfirmed copies

	closed      atomic.Bool
	activeCalls activeCallTracker
}

var (
	_ objectstore.MultipartStore = (*Mirror)(nil)
	_ objectstore.BulkDeleter    = (*Mirror)(nil)
	_ objectstore.TagReader      = (*Mirror)(nil)
)

// String returns "mirror of " followed by the remote's String.
func (m *Mirror) String() string { return m.name }

// Handle returns the mirror's [Handle], the same interface that its policy uses to fetch and evict objects.
func (m *Mirror) Handle() Handle { return Handle{m} }

// List implements objectstore.Store. It lists the remote, and drops local copies whose version differs from the
// listed version.
func (m *Mirror) List(ctx context.Context, options *objectstore.ListOptions) iter.Seq2[objectstore.ObjectMeta, error] {
	return func(yield func(objectstore.ObjectMeta, error) bool) {
		if m.closed.Load() {
			yield(objectstore.ObjectMeta{}, m.wrapError(storeop.List, "", objectstore.ErrClosed))
			return
		}
		for object, err := range m.remote.List(ctx, options) {
			if err == nil {
				m.Compare(ctx, object)
			}
			if !yield(object, err) {
				return
			}
		}
	}
}

// ListWithDelimiter implements objectstore.Store. It lists the remote, and drops local copies whose version differs
// from the listed version.
func (m *Mirror) ListWithDelimiter(ctx context.Context, options *objectstore.ListOptions) (*objectstore.ListResult, error) {
	if m.closed.Load() {
		return nil, m.wrapError(storeop.List, "", objectstore.ErrClosed)
	}
	result, err := m.remote.ListWithDelimiter(ctx, options)
	if err == nil {
		m.Compare(ctx, result.Objects...)
	}
	return result, err
}

// Copy always fails with [Unsupported], because copying could overwrite a mirrored path.
func (m *Mirror) Copy(_ context.Context, from, _ objectstore.Path, _ *objectstore.CopyOptions) error {
	return m.wrapError(storeop.Copy, from, &Unsupported{storeop.Copy})
}

// Rename always fails with [Unsupported], because renaming could overwrite a mirrored path, and would leave the
// source's local copy behind.
func (m *Mirror) Rename(_ context.Context, from, _ objectstore.Path, _ *objectstore.CopyOptions) error {
	return m.wrapError(storeop.Rename, from, &Unsupported{storeop.Rename})
}

// Tags implements objectstore.TagReader: it asks the remote.
func (m *Mirror) Tags(ctx context.Context, path objectstore.Path) (map[string]string, error) {
	tagger, ok := m.remote.(objectstore.TagReader)
	switch {
	case m.closed.Load():
		return nil, m.wrapError(storeop.Tags, path, objectstore.ErrClosed)
	case !ok:
		return nil, m.wrapError(storeop.Tags, path, fmt.Errorf("%w: %s has no tags", objectstore.ErrUnsupported, m.remote))
	}
	return tagger.Tags(ctx, path)
}

// contains reports whether path has a local copy. It implements Handle.Contains.
func (m *Mirror) contains(path objectstore.Path) bool { return m.local.Contains(path) }

// entries yields the metadata of all local copies. It implements Handle.Entries.
func (m *Mirror) entries() iter.Seq[objectstore.ObjectMeta] {
	return func(yield func(objectstore.ObjectMeta) bool) {
		for _, x := range m.local.Index.All() {
			if !yield(x.Entry.Meta(x.Path)) {
				return
			}
		}
	}
}

// stats collects the current counters and gauges. It implements Handle.Stats.
func (m *Mirror) stats() Stats {
	s := Stats{Counters: m.counters.load(), Startup: *m.startup.Load(), LastScan: m.scanner.lastResult()}
	s.LocalErrors, s.StaleEntriesDropped = m.local.ErrorCounts.IOErrors.Load(), m.local.ErrorCounts.DroppedEntries.Load()
	s.Objects, s.Bytes, _ = m.local.Index.Totals()
	s.ImmutableObjects = m.local.Index.CountImmutable()
	overwritten := m.immutableOverwrite.Load()
	if overwritten != nil {
		s.LastImmutableOverwrite = *overwritten
	}
	s.OpenFiles = m.local.Files.Count()
	for _, running := range m.downloads.Progress() {
		s.Downloads = append(s.Downloads, DownloadProgress(running))
	}
	s.Uploads, s.UploadBytes = m.uploads.totals()
	s.ClaimedNames = m.local.Layout.Count()
	s.PartialCopies = m.drafts.CountIdle()
	s.Leftovers = m.local.FailedRemovals.Count()
	warmth := m.retention.warmth()
	s.Missing, s.Failing, s.Unmirrorable = warmth.Missing, warmth.Failing, warmth.Unmirrorable
	paths, counts := m.pathQueues.Counts()
	s.BusyPaths = paths
	s.QueuedDownloads = max(0, counts[order.Download]-len(s.Downloads))
	s.PendingEvictions = counts[order.Evict]
	return s
}

// beginCall registers a mutating call, which Close will wait for. It fails if the mirror is closed. The caller must
// call leave when done.
func (m *Mirror) beginCall(op string, path objectstore.Path) (leave func(), err error) {
	if !m.activeCalls.enter() {
		return nil, m.wrapError(op, path, objectstore.ErrClosed)
	}
	return m.activeCalls.leave, nil
}

// errPathBusy reports that a path lock was not acquired within Options.MaxCopyDelay. The caller continues without
// the lock.
var errPathBusy = errors.New("the path is busy")

// lockPaths queues a write or delete on all paths in one atomic step, and waits for their path locks. The caller
// must call release, which also retires the paths' drafts. The error is errPathBusy or ctx.Err().
func (m *Mirror) lockPaths(ctx context.Context, kind order.Kind, paths ...objectstore.Path) (release func(), err error) {
	waiting := ctx
	if m.local.Disk.IsAsync() {
		var cancel context.CancelFunc
		waiting, cancel = context.WithTimeout(ctx, m.options.MaxCopyDelay)
		defer cancel()
	}
	tickets, err := m.pathQueues.LockAll(waiting, kind, paths...)
	if err != nil {
		return nil, cmp.Or(ctx.Err(), errPathBusy)
	}
	return func() {
		for _, t := range tickets {
			m.drafts.Retire(t.Path)
			m.staleOrDamagedPaths.remove(t.Path)
			m.pathQueues.Finish(t)
		}
	}, nil
}

// Close refuses further calls, and waits for the writes, deletes and uploads in progress. It stops downloads,
// evictions, the remote scan and Policy.Run, and waits for them to end. It then writes the startup index and
// releases the LOCK file. Bodies that are still open stay readable until they are closed. A second Close does
// nothing.
//
// The error is a [Local]. Even after an error, the directory can be opened again. If the disk is stalled
// (Options.DiskTimeout), the LOCK file is released once the disk responds.
func (m *Mirror) Close() error {
	if m.closed.Swap(true) {
		return nil
	}
	m.stopBackground()
	m.downloads.Close()
	m.activeCalls.close()
	m.backgroundJobs.Wait()
	m.drafts.Close()
	m.local.Disk.AwaitBackground()
	m.local.FailedRemovals.BeginFinalAttempt()
	m.retryFailedRemovals()
	m.evictions.close()
	m.logFailedRemovals()
	m.updateStaleMarkers(true)
	m.uploads.close()
	err := m.saveIndex()
	m.local.Files.Close()
	m.local.Disk.AwaitBackground()
	if m.lock == nil {
		return nil
	}
	// Release the lock only after all timed-out disk calls, so that a delayed rename cannot affect the directory's
	// next mirror.
	if e := m.local.Disk.RunAfterChanges(m.lock.Close); e != nil {
		err = errors.Join(err, local.WrapError("release LOCK", "", e))
	}
	if err != nil {
		return m.wrapError("close", "", err)
	}
	return nil
}

// LockName is the name of the lock file, which also identifies a directory as a mirror's (RFC 0034, Filesystem
// layout).
const LockName = local.LockName

// Open opens the directory dir as a Mirror of remote, which keeps the objects that policy chooses
// (ObjectStoreMirrorBuilder in RFC 0034). It creates the directory if necessary, locks it, cleans it up, and starts
// the remote scan and Policy.Run (RFC 0034, Startup). A relative dir is resolved against the working directory. nil
// options select the defaults. ctx applies only to Open itself. The caller closes the Mirror first, and then the
// remote.
//
// Open returns [InvalidConfig] for an invalid option. It also returns InvalidConfig, and leaves the directory
// unchanged, if the directory is in use by another mirror, belongs to another or an unknown remote, or has a newer
// format. It returns [Local] if the directory cannot be created or read; but see Options.OpenOnBadDisk.
func Open(ctx context.Context, dir string, remote objectstore.Store, policy Policy, options *Options) (*Mirror, error) {
	invalid := func(err error) error {
		return (&Mirror{name: "mirror in " + dir}).wrapError(storeop.Open, "", err)
	}
	message := ""
	switch {
	case dir == "":
		message = "the local directory has no name"
	case remote == nil:
		message = "there is no remote store"
	case policy == nil:
		message = "there is no policy"
	}
	if message != "" {
		return nil, invalid(&InvalidConfig{Message: message})
	}
	if options != nil {
		if err := options.check(); err != nil {
			return nil, invalid(err)
		}
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, invalid(local.WrapError("find the directory", "", err))
	}
	m := newMirror(dir, remote, policy, options.normalize(remote, policy))
	background, cancel := context.WithCancel(context.Background())
	m.stopBackground = cancel
	err = m.openDir(ctx, background, options != nil && options.Identity != "")
	if err != nil {
		cancel()
		return nil, invalid(err)
	}
	m.startBackgroundWork(background)
	return m, nil
}

// startBackgroundWork starts the goroutines that run until ctx ends and do not need the directory.
func (m *Mirror) startBackgroundWork(ctx context.Context) {
	if m.options.StreamMisses || !m.options.WithoutVerification {
		m.backgroundJobs.Go(func() { m.drafts.ExpireLoop(ctx) })
	}
	m.backgroundJobs.Go(func() { m.expireUploads(ctx) })
	m.backgroundJobs.Go(func() {
		if err := m.policy.Run(ctx, Handle{m}); err != nil && ctx.Err() == nil {
			m.logger.Error("the policy's background work ended", "error", err)
		}
	})
}

// newMirror creates a Mirror and its components, without starting them. It and the functions newDir, newDrafts and
// newDownloads define every callback from the internal packages into the mirror.
func newMirror(dir string, remote objectstore.Store, policy Policy, o Options) *Mirror {
	m := &Mirror{
		name:   "mirror of " + remote.String(),
		remote: remote, policy: policy, options: o, logger: o.Logger,
		pathQueues: order.New(),
	}
	m.cache, m.limiter = eviction.Of(policy), limiterOf(policy)
	m.staleCheckingRemote = staleCheckingRemote{remote, m}
	if o.Retention != nil {
		m.retention = newRetentionWorker(m, *o.Retention)
	}
	m.local = m.newDir(dir)
	m.startup.Store(&local.StartupResult{})
	m.retry = &source.Retrier{
		Clock: o.Clock, Backoff: o.Backoff, Random: o.Random, MaxRetries: o.MaxRetries, CloseIdleFiles: m.local.Files.CloseIdle,
		OnRetry: func(err error) {
			addToCounter(&m.counters.DownloadRetries, 1)
			o.Logger.Debug("retrying remote call", "error", err)
		},
	}
	m.drafts = m.newDrafts()
	m.downloads = m.newDownloads()
	m.evictions = &evictor{
		local: m.local, pathQueues: m.pathQueues, stats: &m.counters, marker: &m.staleMarkers,
		maxCopyDelay: o.MaxCopyDelay, discard: m.discard,
	}
	m.scanner = &scanner{m: m}
	return m
}

func (m *Mirror) newDir(name string) *local.Dir {
	o := &m.options
	m.guardedFS.FS = o.VFS
	dir := local.New(&m.guardedFS, name, o.Clock, o.Logger, o.MaxIdleFiles, !o.WithoutVerification)
	dir.WritesSumsFiles, dir.Index.IsImmutable = o.StorePieceSums, o.Immutable
	if o.DiskTimeout > 0 {
		dir.EnableTimeouts(o.DiskTimeout, o.MaxCopyDelay)
	}
	watcher, watches := m.policy.(LocalWatcher)
	dir.OnInstalled = func(path objectstore.Path, size int64) {
		m.retention.untrack(path)
		m.demands.forget(path)
		m.staleOrDamagedPaths.remove(path)
		m.recordETagFormatOfCopy(path)
		if watches {
			watcher.Installed(path, size, Handle{m})
		}
	}
	dir.OnRemoved = func(path objectstore.Path) {
		m.retention.trackMissing(path)
		if watches {
			watcher.Removed(path)
		}
	}
	return dir
}

func (m *Mirror) newDrafts() *draft.Table {
	var partSize func(context.Context, objectstore.ObjectMeta, int64) (int64, error)
	if !m.options.WithoutVerification || m.options.StreamMisses { // checking multipart ETags costs a HEAD that RFC 0034 does not specify
		partSize = func(ctx context.Context, object objectstore.ObjectMeta, number int64) (int64, error) {
			return source.PartSize(ctx, m.remote, object, number, m.options.StallTimeout)
		}
	}
	return draft.NewTable(draft.Config{
		Inspector: m.options.Inspector, PartSize: partSize, ConfirmResponse: m.verifyResponseByListing,
		Dir: m.local, Queues: m.pathQueues, Remote: m.staleCheckingRemote, Clock: m.options.Clock,
		Stage:          m.stageDraft,
		NewReservation: func(path objectstore.Path) draft.Reservation { return &reservation{m: m, path: path} },
		WrapReadError:  func(path objectstore.Path, err error) error { return m.wrapError("read", path, err) },
		StartDownload: func(path objectstore.Path) <-chan struct{} {
			// This download has priority over background downloads. Like them it is detached, so it yields to
			// writes.
			f := m.downloads.Launch(path, download.Request{Detached: true, FinishesRead: true})
			if f == nil {
				return nil
			}
			f.Leave(nil)
			return f.Done()
		},
		OnReceived: m.counters.addDownloadedBytes,
		OnCopyEnded: func(path objectstore.Path, size int64, err error) {
			if err == nil {
				addToCounter(&m.counters.Downloads, 1)
			}
			m.recordCopyOutcome(path, size, err)
		},
		OnDamaged: func(path objectstore.Path, e *local.Entry, damage error) { m.discard(path, damagedReason(e, damage)) },
	})
}

// admits reports whether the policy allows a copy of an object of size bytes.
func (m *Mirror) admits(path objectstore.Path, size int64) bool {
	admitter, isSelective := m.policy.(Admitter)
	return !isSelective || admitter.Admit(path, size)
}

// downloadsUnasked reports whether the mirror downloads an object that has been written or overwritten before a read
// asks for the object.
func (m *Mirror) downloadsUnasked(path objectstore.Path) bool {
	return !m.options.StreamMisses || m.cache == nil || m.cache.NeedOf(path) != eviction.OnDemand
}

// stageDraft creates the temporary file for a draft. It returns draft.ErrNotKept if the policy does not admit the
// object.
func (m *Mirror) stageDraft(ctx context.Context, path objectstore.Path, size int64) (*local.StagedCopy, error) {
	switch {
	case !m.admits(path, size):
		return nil, draft.ErrNotKept
	case !m.options.WithoutVerification && m.staleOrDamagedPaths.has(path):
		// Do not wait for a file descriptor. Readers of a damaged copy may be waiting, and can use the remote
		// instead.
		return m.local.StageWithoutWaiting(ctx, path)
	}
	return m.local.Stage(ctx, path)
}

func (m *Mirror) newDownloads() *download.Queue {
	o := &m.options
	return download.NewQueue(download.Config{
		Remote: m.remote, Dir: m.local, Queues: m.pathQueues, Drafts: m.drafts, Retry: m.retry, Logger: o.Logger,
		MaxConcurrentGets: o.DownloadConcurrency, StallTimeout: o.StallTimeout, DetachAll: o.DetachDownloads,
		GroupOf: groupFunc(m.policy), ExtraSlots: o.ExtraGroupDownloads,
		OnRequested: m.retention.trackMissing, OnFailing: m.retention.recordFailure, OnReceived: m.counters.addDownloadedBytes, OnCopyEnded: m.recordCopyOutcome, OnFlightEnded: m.downloadEnded,
		WrapError: func(path objectstore.Path, err error) error {
			if errors.Is(err, draft.ErrNotKept) {
				err = &NotLocal{path}
			}
			return m.wrapError("fetch", path, err)
		},
	})
}

// downloadEnded updates the counters and the retention state after a download. It logs the failure of a prefetch,
// since no caller receives that error.
func (m *Mirror) downloadEnded(o download.Outcome) {
	if o.Err == nil {
		addToCounter(&m.counters.Downloads, 1)
		m.logger.Debug("downloaded", "path", o.Path, "bytes", o.Size)
		return
	}
	if errors.Is(o.Err, draft.ErrNotKept) {
		m.retention.untrack(o.Path) // the policy declined the copy, which is not a failure
		return
	}
	m.retention.recordFailure(o.Path, o.Err)
	// A read of an object that does not exist is not counted as a download failure.
	if o.HasWaiter || o.IsPrefetch || !errors.Is(o.Err, objectstore.ErrNotFound) {
		addToCounter(&m.counters.DownloadFailures, 1)
	}
	if o.IsPrefetch {
		addToCounter(&m.counters.PrefetchFailures, 1)
		m.logger.Warn("prefetch failed", "path", o.Path, "error", o.Err)
	}
}

// activeCallTracker counts the calls in progress, and refuses new calls once it is closed. Unlike with a
// sync.RWMutex, a nested enter during close fails instead of deadlocking. The zero value is open.
type activeCallTracker struct {
	mu      sync.Mutex
	calls   int
	closed  bool
	drained chan struct{} // closed once the gate is closed and the last call has left
}

// enter registers a call and returns true, unless the gate is closed. After true, the caller must call leave.
func (g *activeCallTracker) enter() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return false
	}
	g.calls++
	return true
}

func (g *activeCallTracker) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.calls--; g.calls == 0 && g.closed {
		close(g.drained)
	}
}

// close closes the gate and waits for the calls in progress. It must be called only once.
func (g *activeCallTracker) close() {
	g.mu.Lock()
	g.closed = true
	g.drained = make(chan struct{})
	if g.calls == 0 {
		close(g.drained)
	}
	g.mu.Unlock()
	<-g.drained
}

// saveIndex writes the startup index if the local copies have changed since the last save.
func (m *Mirror) saveIndex() error {
	_, _, changes := m.local.Index.Totals()
	if m.changeCountAtLastSave.Load() == changes {
		return nil
	}
	if err := local.WriteIndex(m.local, m.local.Index.All()); err != nil {
		return local.WrapError("write the startup index", "", err)
	}
	m.changeCountAtLastSave.Store(changes)
	return nil
}

// indexLoop runs once every Options.IndexInterval until ctx ends. It retries failed removals, clears expired
// suspicions of copies, and saves the startup index.
func (m *Mirror) indexLoop(ctx context.Context) {
	for m.options.Clock.Sleep(ctx, m.options.IndexInterval) == nil {
		m.retryFailedRemovals()
		m.local.Index.EndSuspicions(m.options.Clock.Now())
		if err := m.saveIndex(); err != nil {
			m.logger.Warn("cannot write startup index", "error", err)
		}
	}
}
