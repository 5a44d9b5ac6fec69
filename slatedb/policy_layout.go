package slatedb

import (
	"context"
	"log/slog"
	"slices"

	"github.com/oklog/ulid/v2"

	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

// SlateDB 0.18 and 0.19 keep the SSTs of some databases under different SST roots (slateformat.SSTRoots). A policy
// follows one of them for its own database and for each parent, and downloads and retains SSTs only there:
//
//   - It stays with an SST root while the store has the database's newest SST there. So copying the SSTs in advance
//     of an upgrade changes nothing, whereas moving them, or the first SST of the new release, does.
//   - A read under the other SST root is read through, and makes the policy look again. If the store then has the
//     newest SST under both, the layout of 0.19 wins, so that readers of both releases cannot make it alternate.
//   - When the SST root changes, the copies under the previous one are evicted.

// scrutiny says for which databases locate asks the store. Each level includes those before it.
type scrutiny int

const (
	ifUnknown scrutiny = iota // the SST root is not known
	ifSuspect                 // it is doubted, or the newest SST has no copy there
	always
)

// locate finds the SST roots of the owners of some SSTs, and reports whether one has changed or become known. Above
// ifUnknown, the SSTs must be all that the newest manifest retains. Errors are the store's.
func (p *Policy) locate(ctx context.Context, handle mirror.Handle, ssts retainedSet, level scrutiny) (hasChanged bool, _ error) {
	if !p.state.owners.hasTwoLayouts.Load() {
		return false, nil
	}
	for _, o := range p.state.owners.all() {
		if len(o.sstRoots) == 1 {
			continue
		}
		ids := ssts.newest(o.number, slateformat.MaxProbes)
		sstRoot, found, err := slateformat.FindSSTRoot(ctx, handle.HeadRemote, o.candidates(handle, ids, level), ids)
		if err != nil {
			return hasChanged, err
		}
		if found && p.moveTo(handle, o, sstRoot, ssts) {
			hasChanged = true
		}
	}
	return hasChanged, nil
}

// candidates returns the SST roots to ask the store for, in order of preference, or none if there is no reason to ask.
// ids has the owner's newest SSTs.
func (o *owner) candidates(handle mirror.Handle, ids []ulid.ULID, level scrutiny) []objectstore.Path {
	once, twice := o.sstRoots[0], o.sstRoots[1]
	isDoubted := level >= ifSuspect && o.isDoubted.Swap(false)
	if isDoubted || len(ids) == 0 {
		return o.sstRoots
	}
	hasCopy := func(sstRoot objectstore.Path) bool { return handle.Contains(slateformat.SSTPath(sstRoot, ids[0])) }
	located := o.located.Load()
	switch {
	case located != nil && (level == ifUnknown || level == ifSuspect && hasCopy(*located)):
		return nil
	case located != nil && *located == twice, located == nil && hasCopy(twice) && !hasCopy(once):
		return []objectstore.Path{twice, once}
	}
	return o.sstRoots
}

// moveTo sets an owner's SST root, and reports whether that is news. It then evicts the copies that the given SSTs,
// and those that are retained, have in the other layout.
func (p *Policy) moveTo(handle mirror.Handle, o *owner, sstRoot objectstore.Path, ssts retainedSet) bool {
	p.state.mu.Lock() // evictions reach the mirror in order, as in policyState.advance
	defer p.state.mu.Unlock()
	previous := o.located.Swap(&sstRoot)
	if previous != nil && *previous == sstRoot {
		return false
	}
	if previous != nil {
		p.options.Logger.Info("the SSTs have moved", slog.String("from", string(*previous)), slog.String("to", string(sstRoot)))
	}
	known := slices.Concat(ssts, p.state.view().retained).minus(nil)
	paths := p.state.owners.otherPaths(slices.DeleteFunc(known, func(ref sstRef) bool { return ref.owner != o.number }))
	for _, path := range paths {
		p.lost.remove(path)
	}
	p.evict(handle, paths...)
	return true
}

// locateForManifest finds the SST roots for a manifest that is about to become the newest, and for what it retains.
func (p *Policy) locateForManifest(ctx context.Context, handle mirror.Handle, m *Manifest, retained retainedSet) error {
	level := ifSuspect
	if previous := p.state.view().newest; previous == nil || previous.WriterEpoch != m.WriterEpoch {
		level = always // a new writer may be a new release, and the copies do not show that their objects were moved
	}
	_, err := p.locate(ctx, handle, retained, level)
	return err
}

// followMove looks whether the SSTs of the newest manifest were moved, which makes no new manifest. It then downloads
// them in the background.
func (p *Policy) followMove(ctx context.Context, handle mirror.Handle) error {
	v := p.state.view()
	if v.newest == nil {
		return nil
	}
	hasChanged, err := p.locate(ctx, handle, v.retained, ifSuspect)
	if hasChanged && !p.onlyTracks {
		handle.Prefetch(p.state.owners.paths(v.retained[0])...)
	}
	return err
}

// noteMisplaced reports whether a read is for a retained SST in the layout that the policy does not follow. The
// policy then doubts that layout.
func (p *Policy) noteMisplaced(path objectstore.Path) (isMisplaced bool) {
	if !p.state.owners.hasTwoLayouts.Load() {
		return false
	}
	name, ok := slateformat.ParseName(path)
	if !ok || name.Kind != slateformat.KindCompacted {
		return false
	}
	for _, o := range p.state.owners.under(name.Root) {
		if o.sstRoot() != name.Root && p.state.view().retained.has(newSSTRef(o.number, name.SST)) {
			o.isDoubted.Store(true)
			isMisplaced = true
		}
	}
	return isMisplaced
}

// doubtsLayout reports whether followMove has a read to look into.
func (p *Policy) doubtsLayout() bool {
	return slices.ContainsFunc(p.state.owners.all(), func(o *owner) bool { return o.isDoubted.Load() })
}
