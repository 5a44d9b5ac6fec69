package mirror

import (
	"context"
	"errors"

	"github.com/stardustdb/stardust/mirror/internal/download"
	"github.com/stardustdb/stardust/mirror/internal/draft"
	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/order"
	"github.com/stardustdb/stardust/mirror/internal/source"
	"github.com/stardustdb/stardust/objectstore"
)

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
		Stage:     m.stageDraft,
		NewRoom:   func() draft.Room { return &reservation{m: m} },
		ReadError: func(path objectstore.Path, err error) error { return m.fail("read", path, err) },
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
