package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/mirror/internal/download"
	"github.com/stardustdb/stardust/mirror/internal/draft"
	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/order"
	"github.com/stardustdb/stardust/mirror/internal/source"
	"github.com/stardustdb/stardust/mirror/vfs"
	"github.com/stardustdb/stardust/objectstore"
)

// A Mirror is an objectstore.Store in front of another, the remote, with local
// copies of the objects that its policy chooses. Make one with [Open].
// All methods may be called concurrently. The caller closes it.
//
// It is an objectstore.MultipartStore, BulkDeleter and TagReader if the remote
// is one; otherwise those methods return objectstore.ErrUnsupported.
type Mirror struct {
	name    string
	remote  objectstore.Store
	witness witness // the remote, for reads
	policy  Policy
	options Options
	logger  *slog.Logger

	local     *local.Dir
	ordering  *order.Lines
	downloads *download.Queue
	evictions *evictor
	retry     *source.Retrier
	scanner   *scanner
	keeper    *keeper // nil without Options.Retention
	drafts    *draft.Table
	reads     readCounts
	dropped   pathSet // see discard
	marker    marker
	forms     etagForms
	startup   local.StartupResult
	uploads   uploads
	counters  counters

	lock       vfs.Lock
	guard      local.Guard
	savedIndex atomic.Uint64 // index.changes at the last save
	stop       context.CancelFunc
	background sync.WaitGroup

	refusesOffsets atomic.Bool               // see list
	confirmPaused  atomic.Pointer[time.Time] // until when; see confirmBeforeRead

	closed atomic.Bool
	gate   gate
}

var (
	_ objectstore.MultipartStore = (*Mirror)(nil)
	_ objectstore.BulkDeleter    = (*Mirror)(nil)
	_ objectstore.TagReader      = (*Mirror)(nil)
)

// String names the mirror and its remote.
func (m *Mirror) String() string { return m.name }

// Handle returns the handle that the policy works with.
func (m *Mirror) Handle() Handle { return Handle{m} }

// List implements objectstore.Store: it lists the remote, and drops the copies of other versions
// than it yields.
func (m *Mirror) List(ctx context.Context, options *objectstore.ListOptions) iter.Seq2[objectstore.ObjectMeta, error] {
	return func(yield func(objectstore.ObjectMeta, error) bool) {
		if m.closed.Load() {
			yield(objectstore.ObjectMeta{}, m.fail(objectstore.OpList, "", objectstore.ErrClosed))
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

// ListWithDelimiter implements objectstore.Store: it lists the remote, and drops the copies of
// other versions than it returns.
func (m *Mirror) ListWithDelimiter(ctx context.Context, options *objectstore.ListOptions) (*objectstore.ListResult, error) {
	if m.closed.Load() {
		return nil, m.fail(objectstore.OpList, "", objectstore.ErrClosed)
	}
	result, err := m.remote.ListWithDelimiter(ctx, options)
	if err == nil {
		m.Compare(ctx, result.Objects...)
	}
	return result, err
}

// Copy fails with [Unsupported]: it could overwrite a mirrored path.
func (m *Mirror) Copy(_ context.Context, from, _ objectstore.Path, _ *objectstore.CopyOptions) error {
	return m.fail(objectstore.OpCopy, from, &Unsupported{objectstore.OpCopy})
}

// Rename fails with [Unsupported]: it could overwrite a mirrored path, and
// would leave the source's local copy behind.
func (m *Mirror) Rename(_ context.Context, from, _ objectstore.Path, _ *objectstore.CopyOptions) error {
	return m.fail(objectstore.OpRename, from, &Unsupported{objectstore.OpRename})
}

// Tags implements objectstore.TagReader: it asks the remote.
func (m *Mirror) Tags(ctx context.Context, path objectstore.Path) (map[string]string, error) {
	tagger, ok := m.remote.(objectstore.TagReader)
	switch {
	case m.closed.Load():
		return nil, m.fail(objectstore.OpTags, path, objectstore.ErrClosed)
	case !ok:
		return nil, m.fail(objectstore.OpTags, path, fmt.Errorf("%w: %s has no tags", objectstore.ErrUnsupported, m.remote))
	}
	return tagger.Tags(ctx, path)
}

// contains implements Handle.Contains.
func (m *Mirror) contains(path objectstore.Path) bool { return m.local.Contains(path) }

// entries implements Handle.Entries.
func (m *Mirror) entries() iter.Seq[objectstore.ObjectMeta] {
	return func(yield func(objectstore.ObjectMeta) bool) {
		for _, x := range m.local.Index.All() {
			if !yield(x.Entry.Meta(x.Path)) {
				return
			}
		}
	}
}

// stats implements Handle.Stats.
func (m *Mirror) stats() Stats {
	s := Stats{Counters: m.counters.load(), Startup: m.startup, LastScan: m.scanner.lastResult()}
	s.LocalErrors, s.StaleEntriesDropped = m.local.Tally.Errors.Load(), m.local.Tally.Dropped.Load()
	s.Objects, s.Bytes, _ = m.local.Index.Totals()
	s.OpenFiles = m.local.Files.Count()
	for _, running := range m.downloads.Progress() {
		s.Downloads = append(s.Downloads, DownloadProgress(running))
	}
	s.Uploads, s.UploadBytes = m.uploads.totals()
	s.ClaimedNames = m.local.Layout.Count()
	s.PartialCopies = m.drafts.CountIdle()
	s.Leftovers = m.local.Leftovers.Count()
	warmth := m.keeper.warmth()
	s.Missing, s.Failing, s.Unmirrorable = warmth.Missing, warmth.Failing, warmth.Unmirrorable
	paths, counts := m.ordering.Load()
	s.BusyPaths = paths
	s.QueuedDownloads = max(0, counts[order.Download]-len(s.Downloads))
	s.PendingEvictions = counts[order.Evict]
	return s
}

// enter admits a mutating call, unless the mirror is closed. The caller calls the
// returned function when done.
func (m *Mirror) enter(op string, path objectstore.Path) (leave func(), err error) {
	if !m.gate.enter() {
		return nil, m.fail(op, path, objectstore.ErrClosed)
	}
	return m.gate.leave, nil
}

// errBusy says that a turn has not come within Options.MaxCopyDelay. The caller goes on without it.
var errBusy = errors.New("the path is busy")

// takeTurn waits for the turn of a write or delete on every path, all taken at this moment. The
// caller calls the function returned to end them. The error is errBusy, or that of ctx.
func (m *Mirror) takeTurn(ctx context.Context, kind order.Kind, paths ...objectstore.Path) (release func(), err error) {
	waiting := ctx
	if m.local.Disk.Trails() {
		var cancel context.CancelFunc
		waiting, cancel = context.WithTimeout(ctx, m.options.MaxCopyDelay)
		defer cancel()
	}
	turns, err := m.ordering.Await(waiting, kind, paths...)
	if err != nil {
		return nil, cmp.Or(ctx.Err(), errBusy)
	}
	return func() {
		for _, t := range turns {
			m.drafts.Retire(t.Path)
			m.dropped.remove(t.Path)
			m.ordering.Finish(t)
		}
	}, nil
}

// Close refuses further calls, waits for writes, deletes and uploads in
// progress, stops downloads, evictions, the remote scan and Policy.Run and
// waits for their end, writes the startup index and releases LOCK. Bodies that
// are still open stay readable until they are closed. A second Close does
// nothing.
//
// Its error is a [Local]; the directory is usable again all the same. If the disk is stalled
// (Options.DiskTimeout), LOCK is released once it answers.
func (m *Mirror) Close() error {
	if m.closed.Swap(true) {
		return nil
	}
	m.stop()
	m.downloads.Close()
	m.gate.close()
	m.background.Wait()
	m.drafts.Close()
	m.local.Disk.AwaitBackground()
	m.local.Leftovers.LastTry()
	m.sweep()
	m.evictions.close()
	m.warnOfLeftovers()
	m.unmark(true)
	m.uploads.close()
	err := m.saveIndex()
	m.local.Files.Close()
	m.local.Disk.AwaitBackground()
	// A late rename must not meet the directory's next mirror.
	if e := m.local.Disk.Last(m.lock.Close); e != nil {
		err = errors.Join(err, local.Fail("release LOCK", "", e))
	}
	if err != nil {
		return m.fail("close", "", err)
	}
	return nil
}

// LockName is the file that marks a directory as a mirror's (RFC 0034,
// Filesystem layout).
const LockName = local.LockName

// Open opens the directory dir as a Mirror of remote that keeps what policy says
// (ObjectStoreMirrorBuilder in RFC 0034). It makes the directory when it is
// missing, takes its lock, cleans it up, and starts the remote scan and
// Policy.Run (RFC 0034, Startup). A relative dir counts from the working
// directory. nil options are the defaults. ctx bounds Open only; the caller
// closes the Mirror, and the remote afterwards.
//
// It returns [InvalidConfig] for an invalid option, a directory in use by
// another mirror, of another or an unknown remote, or of a newer format, all of which it
// leaves as they are, and [Local] when the directory cannot be made or read.
func Open(ctx context.Context, dir string, remote objectstore.Store, policy Policy, options *Options) (*Mirror, error) {
	invalid := func(err error) error {
		return (&Mirror{name: "mirror in " + dir}).fail(objectstore.OpOpen, "", err)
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
		return nil, invalid(local.Fail("find the directory", "", err))
	}
	m := assemble(dir, remote, policy, options.normalize(remote))
	if err := m.options.VFS.MkdirAll(dir); err != nil {
		return nil, invalid(local.Fail("make the directory", "", err))
	}
	adopt := options != nil && options.Identity != ""
	m.lock, err = local.Lock(m.options.VFS, filepath.Join(dir, local.LockName), m.options.Identity, adopt)
	if err != nil {
		if refused, ok := errors.AsType[*local.RefusedError](err); ok {
			err = &InvalidConfig{Message: refused.Message, Source: refused.Source}
		}
		return nil, invalid(err)
	}
	m.guard.Hold(m.lock)
	rest, err := m.recover(ctx)
	if err != nil {
		m.local.Files.Close()
		return nil, errors.Join(invalid(err), m.lock.Close())
	}
	m.run(rest)
	return m, nil
}

// recover reads the directory. What is left to clean up is in the recovery
// returned.
func (m *Mirror) recover(ctx context.Context) (*local.Recovery, error) {
	r, err := m.local.Recover(ctx)
	if err != nil {
		return nil, err
	}
	if r.Result.FromIndex == r.Result.Recovered && r.Result.Invalid+r.Result.Unreadable == 0 {
		// The index on disk is as good as the one that would be written.
		_, _, changes := m.local.Index.Totals()
		m.savedIndex.Store(changes)
	}
	trust := local.Unconfirmed
	if len(r.Markers) > 0 {
		trust = local.Suspect
	}
	if m.options.ConfirmRecovered {
		for _, x := range m.local.Index.All() {
			if m.confirms(x.Path) {
				m.local.Index.SetTrust(x.Entry, trust)
			}
		}
	}
	m.startup = r.Result
	m.logger.Info("mirror is open", "directory", m.local.Dir, "remote", m.options.Identity,
		"recovered", r.Result.Recovered, "from_index", r.Result.FromIndex,
		"invalid", r.Result.Invalid, "unreadable", r.Result.Unreadable, "temporary", r.Result.Temporary)
	if m.options.DiskTimeout > 0 { // only now: a slow start is better than none
		m.local.Bound(m.options.DiskTimeout, m.options.MaxCopyDelay)
	}
	r.Announce()
	return r, nil
}

// run starts the background work.
func (m *Mirror) run(rest *local.Recovery) {
	ctx, cancel := context.WithCancel(context.Background())
	m.stop = cancel
	if rest.Unfinished() {
		m.background.Go(func() { rest.Finish(ctx) })
	}
	if !m.options.WithoutRemoteScan {
		m.background.Go(func() { m.scanner.loop(ctx, m.options.RemoteScanInterval) })
	}
	if m.keeper != nil {
		m.background.Go(func() { m.keeper.run(ctx) })
	}
	if m.options.StreamMisses || m.options.Verify {
		m.background.Go(func() { m.drafts.Expire(ctx) })
	}
	if m.options.ConfirmRecovered && len(rest.Markers) > 0 {
		m.background.Go(func() { m.clearMarkers(ctx, rest.Markers) })
	}
	if m.options.ConfirmRecovered && m.local.Disk.Trails() {
		m.background.Go(func() { m.keepUnmarking(ctx) })
	}
	if m.options.RecreateDir {
		m.background.Go(func() { m.watchDir(ctx) })
	}
	m.background.Go(func() { m.keepIndex(ctx) })
	m.background.Go(func() { m.expireUploads(ctx) })
	m.background.Go(func() {
		if err := m.policy.Run(ctx, Handle{m}); err != nil && ctx.Err() == nil {
			m.logger.Error("the policy's background work ended", "error", err)
		}
	})
}

// assemble makes the parts of a Mirror, which do nothing yet. All that the inner packages may ask of
// the mirror, or tell it, is in this file.
func assemble(dir string, remote objectstore.Store, policy Policy, o Options) *Mirror {
	m := &Mirror{
		name:   "mirror of " + remote.String(),
		remote: remote, policy: policy, options: o, logger: o.Logger,
		ordering: order.New(),
	}
	m.witness = witness{remote, m}
	if o.Retention != nil {
		m.keeper = newKeeper(m, *o.Retention)
	}
	m.local = m.newDir(dir)
	m.retry = &source.Retrier{
		Clock: o.Clock, Backoff: o.Backoff, Random: o.Random, Max: o.MaxRetries, Shrink: m.local.Files.Shrink,
		Retried: func(err error) {
			bump(&m.counters.DownloadRetries, 1)
			o.Logger.Debug("retrying remote call", "error", err)
		},
	}
	m.drafts = m.newDrafts()
	m.downloads = m.newDownloads()
	m.evictions = &evictor{
		local: m.local, ordering: m.ordering, stats: &m.counters, marker: &m.marker,
		patience: o.MaxCopyDelay, discard: m.discard,
	}
	m.scanner = &scanner{m: m}
	return m
}

func (m *Mirror) newDir(name string) *local.Dir {
	o := &m.options
	m.guard.FS = o.VFS
	dir := local.New(&m.guard, name, o.Clock, o.Logger, o.MaxIdleFiles, o.Verify)
	dir.KeepsSums = o.StorePieceSums
	watcher, watches := m.policy.(LocalWatcher)
	dir.Installed = func(path objectstore.Path, size int64) {
		m.keeper.drop(path)
		m.dropped.remove(path)
		m.learnFirstForm(path)
		if watches {
			watcher.Installed(path, size, Handle{m})
		}
	}
	dir.Removed = func(path objectstore.Path) {
		m.keeper.note(path)
		if watches {
			watcher.Removed(path)
		}
	}
	return dir
}

func (m *Mirror) newDrafts() *draft.Table {
	var partSize func(context.Context, objectstore.ObjectMeta, int64) (int64, error)
	if m.options.Verify || m.options.StreamMisses { // it costs a call that the RFC does not have
		partSize = func(ctx context.Context, object objectstore.ObjectMeta, number int64) (int64, error) {
			return source.PartSize(ctx, m.remote, object, number, m.options.StallTimeout)
		}
	}
	return draft.NewTable(draft.Config{
		Inspector: m.options.Inspector, PartSize: partSize, Vouch: m.vouch,
		Dir: m.local, Lines: m.ordering, Remote: m.witness, Clock: m.options.Clock,
		Stage:          m.stageDraft,
		NewReservation: func() draft.Reservation { return &reservation{m: m} },
		ReadError:      func(path objectstore.Path, err error) error { return m.fail("read", path, err) },
		Download: func(path objectstore.Path) <-chan struct{} {
			// It goes before the downloads that nobody waits for, and gives way to writes as they do.
			f := m.downloads.Launch(path, download.Demand{Detached: true})
			if f == nil {
				return nil
			}
			f.Leave(nil)
			return f.Done()
		},
		Received: m.counters.received,
		Ended: func(path objectstore.Path, size int64, err error) {
			if err == nil {
				bump(&m.counters.Downloads, 1)
			}
			m.noteOutcome(path, size, err)
		},
		Damaged: func(path objectstore.Path, e *local.Entry, damage error) { m.discard(path, damaged(e, damage)) },
	})
}

func (m *Mirror) stageDraft(ctx context.Context, path objectstore.Path, size int64) (*local.Staged, error) {
	admitter, selective := m.policy.(Admitter)
	switch {
	case selective && !admitter.Admit(path, size):
		return nil, draft.ErrNotKept
	case m.options.Verify && m.dropped.has(path):
		return m.local.StageAtOnce(ctx, path) // readers of a damaged copy may be waiting, and can do without
	}
	return m.local.Stage(ctx, path)
}

func (m *Mirror) newDownloads() *download.Queue {
	o := &m.options
	return download.NewQueue(download.Config{
		Remote: m.remote, Dir: m.local, Lines: m.ordering, Drafts: m.drafts, Retry: m.retry, Logger: o.Logger,
		Limit: o.DownloadConcurrency, Stall: o.StallTimeout, Detach: o.DetachDownloads,
		Wanted: m.keeper.note, Failing: m.keeper.failed, Received: m.counters.received, Tried: m.noteOutcome, Ended: m.downloadEnded,
		Error: func(path objectstore.Path, err error) error {
			if errors.Is(err, draft.ErrNotKept) {
				err = &NotLocal{path}
			}
			return m.fail("fetch", path, err)
		},
	})
}

// downloadEnded counts a download. Nobody receives a prefetch's error, so that is logged.
func (m *Mirror) downloadEnded(o download.Outcome) {
	if o.Err == nil {
		bump(&m.counters.Downloads, 1)
		m.logger.Debug("downloaded", "path", o.Path, "bytes", o.Size)
		return
	}
	if errors.Is(o.Err, draft.ErrNotKept) {
		m.keeper.drop(o.Path) // the policy's wish, not a failure
		return
	}
	m.keeper.failed(o.Path, o.Err)
	// A read of a path that has no object is no failure of the mirror's.
	if o.Awaited || o.Prefetched || !errors.Is(o.Err, objectstore.ErrNotFound) {
		bump(&m.counters.DownloadFailures, 1)
	}
	if o.Prefetched {
		bump(&m.counters.PrefetchFailures, 1)
		m.logger.Warn("prefetch failed", "path", o.Path, "error", o.Err)
	}
}

// gate counts the calls in progress and refuses new ones once it is closed.
// Unlike a sync.RWMutex it lets a call in progress fail to enter again rather
// than wait for itself. The zero value is open.
type gate struct {
	mu     sync.Mutex
	calls  int
	closed bool
	empty  chan struct{} // closed when the last call left a closed gate
}

// enter reports whether a call may begin; if so, leave ends it.
func (g *gate) enter() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return false
	}
	g.calls++
	return true
}

func (g *gate) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.calls--; g.calls == 0 && g.closed {
		close(g.empty)
	}
}

// close closes the gate, once, and waits for the calls in progress.
func (g *gate) close() {
	g.mu.Lock()
	g.closed = true
	g.empty = make(chan struct{})
	if g.calls == 0 {
		close(g.empty)
	}
	g.mu.Unlock()
	<-g.empty
}

// dirCheckInterval is how often a mirror looks whether its directory is still there.
const dirCheckInterval = time.Second

// watchDir makes the directory again whenever its LOCK is gone or is another file
// (Options.RecreateDir), until ctx ends.
func (m *Mirror) watchDir(ctx context.Context) {
	lost, logged := false, false
	for m.options.Clock.Sleep(ctx, dirCheckInterval) == nil {
		if !lost {
			// It is made at the next check, so that whoever is removing it can finish.
			lost = m.lockIsGone()
			continue
		}
		err := m.recreateDir()
		switch {
		case err == nil:
			m.logger.Warn("the directory was removed and has been made again", "directory", m.local.Dir)
		case !logged:
			m.logger.Error("the directory was removed and cannot be made again", "directory", m.local.Dir, "error", err)
		}
		lost, logged = err != nil, err != nil
	}
}

func (m *Mirror) lockIsGone() bool {
	file, err := m.local.FS.Open(m.local.Join(local.LockName))
	if err == nil {
		_ = file.Close() // it was not read
	}
	return errors.Is(err, fs.ErrNotExist)
}

// recreateDir replaces m.lock, which Close reads only after the background work has ended.
func (m *Mirror) recreateDir() error {
	m.local.Tally.Errors.Add(1)
	m.local.ForgetVanished() // first: with the lock, another mirror's files would pass for these
	if err := m.local.FS.MkdirAll(m.local.Dir); err != nil {
		return local.Fail("make the directory", "", err)
	}
	lock, err := local.Lock(m.local.FS, m.local.Join(local.LockName), m.options.Identity, true)
	if err != nil {
		return err
	}
	_ = m.lock.Close() // of a file that is gone
	m.lock = lock
	m.guard.Hold(lock)
	return nil
}

// saveIndex writes the startup index when the local copies have changed.
func (m *Mirror) saveIndex() error {
	_, _, changes := m.local.Index.Totals()
	if m.savedIndex.Load() == changes {
		return nil
	}
	if err := local.WriteIndex(m.local, m.local.Index.All()); err != nil {
		return local.Fail("write the startup index", "", err)
	}
	m.savedIndex.Store(changes)
	return nil
}

// keepIndex tidies and saves the index from time to time until ctx ends.
func (m *Mirror) keepIndex(ctx context.Context) {
	for m.options.Clock.Sleep(ctx, m.options.IndexInterval) == nil {
		m.sweep()
		m.local.Index.EndSuspicions(m.options.Clock.Now())
		if err := m.saveIndex(); err != nil {
			m.logger.Warn("cannot write startup index", "error", err)
		}
	}
}
