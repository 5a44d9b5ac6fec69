package slatedb

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

// Policy mirrors the compacted SSTs of one SlateDB database: it is the
// mirror.Policy of RFC 0034, SlateDB Policy. Make one with [NewPolicy],
// one for each mirror. A [MultiPolicy] mirrors several databases.
//
// It routes calls by the [CallTag] in their options and watches the manifests
// that pass through the mirror. Every SST of a manifest is local before a
// caller gets the manifest, so the SST reads that follow are local. What the
// newest manifest and its active checkpoints no longer reference is evicted.
//
// The root of the database is recorded from the first .manifest or .compactions
// object that is read or written, unless the options have one. Such
// objects of another root are refused with [ErrOtherRoot] from then on. A read
// records the root once it has found an object, a write when it begins. If the
// database is a clone, those of the parents that its newest manifest names go
// to the store, so that the clone can detach. Create a clone without the mirror.
//
// SlateDB 0.19 and its predecessors keep the SSTs of a database at different
// paths if its name has a byte that they encode. The policy asks the store
// which layout the database and each parent have, and follows a change.
//
// The local disk must have room for the whole database, for its active
// checkpoints and for the outputs of running compactions (RFC 0034, Capacity).
type Policy struct {
	options PolicyOptions
	state   policyState
	lost    lostSSTs
	passed  passed
	// followErr is why the last look for a newer manifest failed; nil if it did not.
	followErr atomic.Pointer[error]
	lastRead  atomic.Pointer[slateformat.Stored] // the manifest that observeLatest has read last, as it was listed
	doubting  atomic.Bool                        // see doubtDatabase
	// foundNoDatabase says that the last look for a newer manifest has found none at all.
	foundNoDatabase atomic.Bool
	// evict is called after each change of what is retained, perhaps without paths. It is Handle.Evict, unless
	// the policy is part of a MultiPolicy.
	evict func(handle mirror.Handle, paths ...objectstore.Path)
	// onlyTracks leaves all downloads to a MultiPolicy.
	onlyTracks bool
	// readsCheckpoints, if not nil, says whether the manifests of checkpoints are worth their requests at present.
	readsCheckpoints func() bool
}

var (
	_ mirror.Policy         = (*Policy)(nil)
	_ mirror.ImmutableNamer = (*Policy)(nil)
)

// PolicyStatus says what a policy has seen.
type PolicyStatus struct {
	// Root is the database's root; RootKnown says whether it is known, since an
	// empty root is a root, too.
	Root      objectstore.Path
	RootKnown bool
	// ManifestID is the newest manifest processed, zero when there was none.
	ManifestID uint64
	// Checkpoints is the number of distinct manifests that the newest manifest's
	// active checkpoints keep.
	Checkpoints int
	// Retained is the number of SSTs that must not be evicted. Not all of
	// them need be local.
	Retained int
	// OtherRoots counts the calls for manifests and compactions objects of other roots that
	// PolicyOptions.PassThrough let pass.
	OtherRoots int64
	// Err says why the newest manifest seen could not be processed, which PassThrough hides
	// from callers; nil if it was. The policy does not know that manifest's SSTs. It also
	// says why the last look for a newer manifest has failed.
	Err error
	// Notice is what [Policy.Notice] returns.
	Notice string
}

// Status returns what the policy has seen. It takes time proportional to the
// number of retained SSTs.
func (p *Policy) Status() PolicyStatus {
	v := p.state.view()
	status := PolicyStatus{Root: v.root, RootKnown: v.rootKnown, Retained: v.retained.size()}
	if v.newest != nil {
		status.ManifestID = v.newest.ID
	}
	status.Checkpoints = p.state.checkpointCount()
	status.OtherRoots, status.Err = p.passed.others.Load(), p.Err()
	status.Notice = formatNotice(v.newest)
	return status
}

// Notice returns a sentence for the operator if the newest manifest has a newer format than this
// package knows, and else "". The policy uses what it knows of such a manifest. It evicts nothing
// for it, and reads SSTs through that are not local.
func (p *Policy) Notice() string { return formatNotice(p.state.view().newest) }

// Retention returns the SSTs that the policy retains, for mirror.Options.
func (p *Policy) Retention() *mirror.Retention {
	return &mirror.Retention{Keeps: func(path objectstore.Path) bool {
		name, ok := slateformat.ParseName(path)
		return ok && name.Kind == slateformat.KindCompacted && p.retains(p.state.view(), name)
	}}
}

// Observe implements mirror.Policy (RFC 0034, Manifest Processing). It returns
// an error for an object of another root, for a manifest that cannot be
// decoded, when a checkpoint's manifest cannot be read, and when a download
// fails; with PolicyOptions.PassThrough, only when ctx ends.
func (p *Policy) Observe(ctx context.Context, path objectstore.Path, data []byte, handle mirror.Handle) error {
	if !isMetadata(path) {
		return nil
	}
	if err := p.state.recordRoot(path); err != nil {
		return p.refuse(err)
	}
	name, ok := metadataName(path)
	if !ok {
		return nil // not a name that SlateDB gives: it says nothing about the database
	}
	observe := p.observeManifest
	if name.Kind == slateformat.KindCompactions {
		observe = p.observeCompactions
	}
	if p.options.PassThrough {
		return p.observeOrPass(ctx, name, func(ctx context.Context) error { return observe(ctx, name, data, handle) })
	}
	return observe(ctx, name, data, handle)
}

// fetch downloads the SSTs of a set that are not local.
func (p *Policy) fetch(ctx context.Context, handle mirror.Handle, set sstSet) error {
	if len(set) == 0 || p.onlyTracks {
		return nil
	}
	if _, err := p.locate(ctx, handle, retainedSet{set}, ifUnknown); err != nil {
		return err
	}
	paths := p.state.owners.paths(set)
	if p.options.PassThrough {
		p.lost.awaitOnce(ctx, handle, paths)
		return nil
	}
	if p.options.TolerateLostSSTs {
		return p.lost.fetch(ctx, handle, paths, p.options.Logger)
	}
	return handle.Fetch(paths...).Wait(ctx)
}

// selector returns the segment predicate as it applies to the manifest.
func (p *Policy) selector(m *Manifest) func(segment []byte) bool {
	if p.options.SegmentPredicate == nil {
		return func([]byte) bool { return true }
	}
	return func(segment []byte) bool { return m != nil && p.options.SegmentPredicate(m, segment) }
}

// String describes the policy for logs.
func (p *Policy) String() string {
	v := p.state.view()
	if !v.rootKnown {
		return "slatedb policy"
	}
	return fmt.Sprintf("slatedb policy of %q", string(v.root))
}
