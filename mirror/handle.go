package mirror

import (
	"cmp"
	"context"
	"iter"

	"github.com/stardustdb/stardust/objectstore"
)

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
