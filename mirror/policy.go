package mirror

import (
	"cmp"
	"context"
	"fmt"
	"iter"

	"github.com/stardustdb/stardust/objectstore"
)

// ReadRoute says where a Get is answered from.
type ReadRoute int

const (
	// ReadRemote reads from the remote only.
	ReadRemote ReadRoute = iota
	// ReadObserve reads from the remote; the whole object goes to
	// Policy.Observe before the caller gets a result. The object is held in
	// memory meanwhile, so use it for small objects only.
	ReadObserve
	// ReadLocal reads the local copy only. A miss is [NotLocal]. With Options.Verify or
	// Options.StreamMisses, it is a ReadThrough if the mirror has dropped the copy as damaged or stale.
	ReadLocal
	// ReadRefetch downloads the whole object again, replaces the local copy,
	// and serves the call from it.
	ReadRefetch
	// ReadThrough reads the local copy, after downloading it when it is not
	// there. It is not part of RFC 0034, which leaves it an open question.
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

// WriteRoute says where a Put goes.
type WriteRoute int

const (
	// WriteRemote writes to the remote only.
	WriteRemote WriteRoute = iota
	// WriteObserve writes to the remote, then the payload goes to
	// Policy.Observe.
	WriteObserve
	// WriteMirror writes to both. The call returns after the upload has
	// succeeded and the local file is in place.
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

// MultipartRoute says where a multipart upload goes.
type MultipartRoute int

const (
	// MultipartRemote writes to the remote only.
	MultipartRemote MultipartRoute = iota
	// MultipartMirror writes to both. Complete returns after the upload has
	// completed and the local file is in place.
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
	// ReadRoute runs on every Get; options.Head indicates a HEAD request. The options
	// are never nil and must not be changed. It must be cheap.
	ReadRoute(path objectstore.Path, options *objectstore.GetOptions) (ReadRoute, error)

	// PutRoute runs on every Put. The options are never nil and must not be
	// changed. It must be cheap.
	PutRoute(path objectstore.Path, options *objectstore.PutOptions) (WriteRoute, error)

	// MultipartRoute runs on every multipart upload. The options are never nil and
	// must not be changed. It must be cheap. When an upload that an earlier
	// process began is completed by its id, it runs again, with only the
	// conditions and extensions of the completion.
	MultipartRoute(path objectstore.Path, options *objectstore.MultipartOptions) (MultipartRoute, error)

	// Observe runs for the Observe routes, after the remote call has
	// succeeded and before the caller gets the result. data is the whole
	// object and must not be changed or kept.
	Observe(ctx context.Context, path objectstore.Path, data []byte, mirror Handle) error

	// Run is the policy's background work. Open starts it; Close cancels
	// ctx and waits for it to return. An error other than ctx's is logged.
	Run(ctx context.Context, mirror Handle) error
}

// A LocalWatcher is an optional interface of a [Policy] that wants to know
// which objects are local, such as one that bounds their size. Its methods run
// while the mirror installs or removes the copy, so they must be cheap, and
// may call Handle.Evict and Handle.Prefetch but never wait.
type LocalWatcher interface {
	// Installed runs after a local copy of size bytes appeared at path or replaced
	// another, and in Open for every copy found in the directory.
	Installed(path objectstore.Path, size int64, mirror Handle)
	// Removed runs after the local copy at path went away.
	Removed(path objectstore.Path)
}

// An Admitter is an optional interface of a [Policy] that keeps some objects
// from becoming local by a [ReadThrough], such as those beyond a size.
type Admitter interface {
	// Admit runs when the remote has reported the size of an object that is about to be
	// downloaded. False gives up the download: the read is answered by the remote, and
	// a Fetch of the path fails with [NotLocal]. It must be cheap and never wait.
	Admit(path objectstore.Path, size int64) bool
}

// A Limiter is an optional interface of a [Policy] that bounds the bytes of copies and temporary
// files together. What it has no room for is read from and written to the remote alone, and a Fetch
// of it fails with [NotLocal].
type Limiter interface {
	// Reserve runs before size bytes are written to a temporary file, and reports whether they may
	// be. To make room it may call evict, which removes a copy at once unless its path is busy, and
	// reports whether it did. It must hold no lock during that call, and never wait otherwise.
	Reserve(size int64, evict func(objectstore.Path) bool) bool
	// Release gives reserved bytes back, after their file was removed or has become a copy.
	Release(size int64)
}

// A SpaceMaker is an optional interface of a [Policy] that can give up copies when the disk
// is full.
type SpaceMaker interface {
	// MakeSpace runs after a copy of size bytes did not fit; size is 0 when not known. It
	// may call Handle.Evict but never wait.
	MakeSpace(size int64, mirror Handle)
}

// BasePolicy has the optional methods of [Policy] as no-ops, to be embedded.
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

// Fetch downloads the paths that aren't local. Its place in line is taken now,
// not when Wait is called (RFC 0034, Ordering). Call Wait or Cancel.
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

// Remote returns the wrapped store. Calls made there skip the policy.
func (h Handle) Remote() objectstore.Store { return h.m.remote }

// Identity returns the name under which the directory knows the remote; see [Options].Identity.
func (h Handle) Identity() string { return h.m.options.Identity }

// GetRemote reads a whole object from the remote into memory, and retries
// transient errors. It skips the policy and makes no local copy.
func (h Handle) GetRemote(ctx context.Context, path objectstore.Path) ([]byte, error) {
	return h.m.getRemote(ctx, path)
}

// ListRemote lists the remote like its List. It continues after transient errors and
// stalled connections, as downloads do. options may be nil.
func (h Handle) ListRemote(ctx context.Context, options *objectstore.ListOptions) iter.Seq2[objectstore.ObjectMeta, error] {
	if options == nil {
		options = &objectstore.ListOptions{}
	}
	return h.m.list(ctx, h.m.retry, *options)
}

// Stats returns what the mirror has done and is doing.
func (h Handle) Stats() Stats { return h.m.stats() }

// DiskErr returns [ErrDiskStalled] while the mirror goes around its disk (Options.DiskTimeout). It
// returns another error while another mirror has taken its directory, and else nil. It is cheap.
func (h Handle) DiskErr() error { return cmp.Or(h.m.local.Disk.Err(), h.m.guard.Err()) }

// DiskIsSlow reports whether copies lag behind their transfers by more than Options.MaxCopyDelay. A caller
// that can read through should not wait for a Fetch then. It is cheap.
func (h Handle) DiskIsSlow() bool { return h.m.local.Disk.IsSlow() }

// Warmth says which of the objects of Options.Retention are not local. It is cheap.
func (h Handle) Warmth() Warmth { return h.m.keeper.warmth() }
