package mirror

import (
	"cmp"
	"context"
	"fmt"
	"iter"

	"github.com/stardustdb/stardust/objectstore"
)

// ReadRoute selects the source from which a Get is served.
type ReadRoute int

const (
	// ReadRemote reads from the remote only.
	ReadRemote ReadRoute = iota
	// ReadObserve reads from the remote, and passes the whole object to Policy.Observe before the caller gets a
	// result. The object is held in memory meanwhile, so use this route only for small objects.
	ReadObserve
	// ReadLocal reads only the local copy, and never confirms it, so it is for paths that are written once. A miss
	// fails with [NotLocal]. It reads the object through instead if verification has dropped the copy as damaged,
	// or with Options.StreamMisses if the mirror has dropped it as stale.
	ReadLocal
	// ReadRefetch downloads the whole object again, replaces the local copy,
	// and serves the call from it.
	ReadRefetch
	// ReadThrough reads the local copy, and first downloads the object if there is no copy. A HEAD to the remote
	// confirms the copy for each read, so the read is never stale, and fails if the remote does. Options.Immutable
	// and Options.WriteOnce save that request. This route is not part of RFC 0034, which leaves read-through as an
	// open question.
	ReadThrough
)

// String returns the route's name.
func (r ReadRoute) String() string {
	switch r {
	case ReadRemote:
		return "remote"
	case ReadObserve:
		return "observe"
	case ReadLocal:
		return "local"
	case ReadRefetch:
		return "refetch"
	case ReadThrough:
		return "read-through"
	default:
		return fmt.Sprintf("ReadRoute(%d)", int(r))
	}
}

// WriteRoute selects the destinations of a Put.
type WriteRoute int

const (
	// WriteRemote writes to the remote only.
	WriteRemote WriteRoute = iota
	// WriteObserve writes to the remote, and then passes the payload to Policy.Observe.
	WriteObserve
	// WriteMirror writes to both the remote and the local disk. The call returns after the upload has succeeded and
	// the local copy is installed.
	WriteMirror
)

// String returns the route's name.
func (r WriteRoute) String() string {
	switch r {
	case WriteRemote:
		return "remote"
	case WriteObserve:
		return "observe"
	case WriteMirror:
		return "mirror"
	default:
		return fmt.Sprintf("WriteRoute(%d)", int(r))
	}
}

// MultipartRoute selects the destinations of a multipart upload.
type MultipartRoute int

const (
	// MultipartRemote writes to the remote only.
	MultipartRemote MultipartRoute = iota
	// MultipartMirror writes to both the remote and the local disk. Complete returns after the upload has completed
	// and the local copy is installed.
	MultipartMirror
)

// String returns the route's name.
func (r MultipartRoute) String() string {
	switch r {
	case MultipartRemote:
		return "remote"
	case MultipartMirror:
		return "mirror"
	default:
		return fmt.Sprintf("MultipartRoute(%d)", int(r))
	}
}

// A Policy decides which objects a Mirror keeps. Its methods are called
// concurrently. Embed [BasePolicy] for the methods that a policy doesn't need.
//
// An error from a route or Observe reaches the caller as a [PolicyError], or as
// a [WriteCommitted] if the write was done already.
type Policy interface {
	// ReadRoute chooses the route of every Get, and must be cheap. options.Head indicates a HEAD request. options
	// is never nil, and must not be changed.
	ReadRoute(path objectstore.Path, options *objectstore.GetOptions) (ReadRoute, error)

	// PutRoute chooses the route of every Put, and must be cheap. options is never nil, and must not be changed.
	PutRoute(path objectstore.Path, options *objectstore.PutOptions) (WriteRoute, error)

	// MultipartRoute chooses the route of every multipart upload, and must be cheap. options is never nil, and must
	// not be changed. If an upload that an earlier process began is completed by its id, MultipartRoute runs again,
	// with only the conditions and extensions of the completion.
	MultipartRoute(path objectstore.Path, options *objectstore.MultipartOptions) (MultipartRoute, error)

	// Observe runs for the Observe routes, after the remote call has
	// succeeded and before the caller gets the result. data is the whole
	// object and must not be changed or kept.
	Observe(ctx context.Context, path objectstore.Path, data []byte, mirror Handle) error

	// Run is the policy's background work. Open starts it; Close cancels
	// ctx and waits for it to return. An error other than ctx's is logged.
	Run(ctx context.Context, mirror Handle) error
}

// A LocalWatcher is an optional interface of a [Policy] that tracks which objects are local, for example to limit
// their total size. Its methods run while the mirror installs or removes the copy, so they must be cheap. They may
// call Handle.Evict and Handle.Prefetch, but must never block.
type LocalWatcher interface {
	// Installed runs after a local copy of size bytes was added or replaced at path. Open also calls it for every
	// copy found in the directory.
	Installed(path objectstore.Path, size int64, mirror Handle)
	// Removed runs after the local copy of path was removed.
	Removed(path objectstore.Path)
}

// An Admitter is an optional interface of a [Policy] that prevents a [ReadThrough] from making local copies of some
// objects, such as those above a size limit.
type Admitter interface {
	// Admit runs when the remote has reported the size of an object that is about to be downloaded. Returning false
	// cancels the download: a read is served by the remote, and a Fetch of the path fails with [NotLocal]. Admit
	// may run more than once for a download. It must be cheap, and must never block.
	Admit(path objectstore.Path, size int64) bool
}

// A Limiter is an optional interface of a [Policy] that limits the total bytes of local copies and temporary files.
// An object that does not fit is read from and written to the remote only, and a Fetch of it fails with [NotLocal].
type Limiter interface {
	// Reserve runs before size bytes are written to a temporary file, and reports whether the write is allowed. To
	// free space it may call evict, which removes a copy at once unless the copy's path is busy, and reports
	// whether it did. Reserve must hold no lock while it calls evict, and must not block otherwise.
	Reserve(size int64, evict func(objectstore.Path) bool) bool
	// Release returns reserved bytes to the policy, after their temporary file was removed or has become a local
	// copy.
	Release(size int64)
}

// A PathLimiter is like a [Limiter], but is told which object the bytes are for. A policy that is both is used as a
// Limiter.
type PathLimiter interface {
	// ReserveFor is Limiter.Reserve for a temporary file of path.
	ReserveFor(path objectstore.Path, size int64, evict func(objectstore.Path) bool) bool
	// ReleaseFor is Limiter.Release for a temporary file of path.
	ReleaseFor(path objectstore.Path, size int64)
}

// A SpaceMaker is an optional interface of a [Policy] that can evict copies when the disk is full.
type SpaceMaker interface {
	// MakeSpace runs after a copy of size bytes did not fit on the disk. size is 0 if unknown. MakeSpace may call
	// Handle.Evict, but must never block.
	MakeSpace(size int64, mirror Handle)
}

// BasePolicy implements Observe and Run of [Policy] as no-ops. Embed it in a policy that does not need those
// methods.
type BasePolicy struct{}

// Observe implements Policy; it does nothing.
func (BasePolicy) Observe(context.Context, objectstore.Path, []byte, Handle) error { return nil }

// Run implements Policy; it returns at once.
func (BasePolicy) Run(context.Context, Handle) error { return nil }

// A Handle is a policy's interface to its Mirror. It may be copied and used
// concurrently. After Close, its methods do nothing or return objectstore.ErrClosed.
type Handle struct {
	m *Mirror
}

// Fetch downloads the paths that are not local. The downloads are ordered relative to other operations when Fetch
// is called, not when Wait is called (RFC 0034, Ordering). The caller must call Wait or Cancel.
func (h Handle) Fetch(paths ...objectstore.Path) *Fetch { return h.m.fetch(paths) }

// Prefetch downloads the paths that aren't local in the background, best
// effort: a failure is logged and counted only.
func (h Handle) Prefetch(paths ...objectstore.Path) { h.m.prefetch(paths) }

// Evict queues the removal of local copies. It never touches the remote.
func (h Handle) Evict(paths ...objectstore.Path) { h.m.evict(paths) }

// Contains reports whether there is a local copy of path now.
func (h Handle) Contains(path objectstore.Path) bool { return h.m.contains(path) }

// Entries yields the local copies, in no particular order. Copies added or removed
// meanwhile may or may not be included.
func (h Handle) Entries() iter.Seq[objectstore.ObjectMeta] { return h.m.entries() }

// Remote returns the store that the mirror wraps. Calls on that store bypass the policy.
func (h Handle) Remote() objectstore.Store { return h.m.remote }

// Identity returns the name of the remote that is recorded in the directory's LOCK file; see [Options].Identity.
func (h Handle) Identity() string { return h.m.options.Identity }

// GetRemote reads a whole object from the remote into memory, and retries
// transient errors. It skips the policy and makes no local copy.
func (h Handle) GetRemote(ctx context.Context, path objectstore.Path) ([]byte, error) {
	return h.m.getRemote(ctx, path)
}

// HeadRemote asks the remote for an object's metadata, and retries transient errors. It skips the policy.
func (h Handle) HeadRemote(ctx context.Context, path objectstore.Path) (objectstore.ObjectMeta, error) {
	return h.m.head(ctx, h.m.retry, path)
}

// ListRemote lists the objects in the remote. Like a download, it resumes after transient errors and stalled
// connections. options may be nil.
func (h Handle) ListRemote(ctx context.Context, options *objectstore.ListOptions) iter.Seq2[objectstore.ObjectMeta, error] {
	if options == nil {
		options = &objectstore.ListOptions{}
	}
	return h.m.list(ctx, h.m.retry, *options)
}

// Stats returns the mirror's counters, gauges and running downloads.
func (h Handle) Stats() Stats { return h.m.stats() }

// DiskErr returns [ErrDiskStalled] while the mirror bypasses a stalled disk (Options.DiskTimeout). It returns a
// different error while the mirror waits for its directory (Options.OpenOnBadDisk), or another mirror has taken over
// the directory. Otherwise it returns nil. It is cheap.
func (h Handle) DiskErr() error {
	return cmp.Or(h.m.local.CheckInUse(""), h.m.local.Disk.Err(), h.m.guardedFS.Err())
}

// DiskIsSlow reports whether local copies lag behind their network transfers by more than Options.MaxCopyDelay.
// While it is true, a caller that can use ReadThrough should not wait for a Fetch. It is cheap.
func (h Handle) DiskIsSlow() bool { return h.m.local.Disk.IsSlow() }

// Warmth reports how many of the objects selected by Options.Retention are not local. It is cheap.
func (h Handle) Warmth() Warmth { return h.m.retention.warmth() }

// Failures returns the last download error of each object that [Warmth].Failing counts. It takes time proportional
// to the number of missing objects.
func (h Handle) Failures() map[objectstore.Path]error { return h.m.retention.failures() }
