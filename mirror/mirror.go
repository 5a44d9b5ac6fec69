package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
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
