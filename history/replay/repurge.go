package replay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"path"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/tree"
)

// repurge repeats in the target what the source has purged since the base. It takes the versions that the
// source took, and the target's copies of them at those paths. What else the target has put there stays.
type repurge struct {
	*replayer
	matching  *tree.PurgedPaths
	selection *tree.Selection
	plan      *tree.Purge
	paths     map[string]bool          // that the purged nodes have had in the target
	contents  map[stardust.Digest]bool // that they had up to the base
	files     [][]string               // the paths of each purged file that the source's record may lack
}

func (r *replayer) repeatPurges(ctx context.Context) error {
	if !r.sourcePurged {
		return nil
	}
	p := &repurge{replayer: r, paths: make(map[string]bool), contents: make(map[stardust.Digest]bool)}
	if err := p.makePlan(ctx); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(p.paths)) {
		if p.paths[path.Dir(name)] {
			continue // its directory stands for it
		}
		r.report.Purged = append(r.report.Purged, name)
		node, err := r.theirs.Resolve(name)
		if err != nil {
			continue // the target has nothing there now
		}
		if err := p.tell(name, &node); err != nil {
			return err
		}
	}
	if err := r.to.Replica().Purge(ctx, p.selection); err != nil {
		return fmt.Errorf("repeat the purge of %q: %w", r.report.Purged, err)
	}
	return nil
}

func (p *repurge) makePlan(ctx context.Context) error {
	entities, err := entitiesOf(ctx, p.to, math.MaxInt64)
	if err == nil {
		p.matching, err = p.from.Replica().PurgedSince(ctx, p.common)
	}
	if err != nil {
		return err
	}
	p.selection = p.matching.Selection()
	p.selection.Unspared, p.selection.Expired = make(map[catalog.VersionID]bool), true
	for _, entity := range slices.Sorted(maps.Keys(entities)) { // the common ones first
		if err := cmp.Or(ctx.Err(), p.judge(entity)); err != nil {
			return err
		}
	}
	// A file that went with its directory must not match by its name, or the purge would follow all of its moves.
	isFound := func(paths []string) bool { return slices.ContainsFunc(paths, p.matching.Covers) }
	p.matching.Add(slices.Concat(slices.DeleteFunc(p.files, isFound)...)...)
	p.plan, err = p.to.Replica().FindPurge(ctx, p.selection)
	if err != nil {
		return err
	}
	for _, name := range p.plan.Paths {
		p.paths[name] = true
	}
	return nil
}

// historyOf returns the versions of a node, or none.
func historyOf(db *stardust.DB, entity int64) ([]stardust.Version, error) {
	versions, err := db.Tree().History(entity)
	if errors.Is(err, stardust.StatusNotFound) {
		return nil, nil
	}
	return versions, err
}

// judge finds out whether a node of the target is spared.
func (p *repurge) judge(entity int64) error {
	theirs, err := historyOf(p.to, entity)
	if len(theirs) == 0 {
		return err
	}
	if entity > p.common {
		if !slices.ContainsFunc(theirs, func(v stardust.Version) bool { return v.Size > 0 && p.contents[v.Digest] }) {
			p.selection.Spared = append(p.selection.Spared, entity)
		}
		return nil
	}
	ours, err := historyOf(p.from, entity)
	if err != nil {
		return err
	}
	if len(ours) == 0 {
		return p.addPurged(theirs)
	}
	p.selection.Spared = append(p.selection.Spared, entity)
	// The source may have purged some versions of a file. The target's later ones share the fate of that in the base.
	kept, inBase := make(map[int64]bool), false
	for _, v := range ours {
		if v.Revision <= p.common {
			kept[v.Revision], inBase = true, v.Until == 0 || v.Until > p.common
		}
	}
	for _, v := range theirs {
		followsBase := inBase && v.Revision > p.common
		if v.Kind == stardust.KindFile && !kept[v.Revision] && !followsBase {
			p.selection.Unspared[catalog.VersionID{Entity: entity, Revision: v.Revision}] = true
		}
	}
	return nil
}

// tell reports what the source has not seen at and beneath a purged path.
func (p *repurge) tell(name string, node *stardust.Record) error {
	if node.Kind == stardust.KindFile {
		switch {
		case !p.plan.Takes(node.Entity, node.Revision):
			p.addConflict(Conflict{Name: name, Reason: ReasonSpared})
		case node.Revision > p.common && !p.contents[node.Digest]:
			p.addConflict(Conflict{Name: name, Reason: ReasonErased})
		}
		return nil
	}
	for child, err := range p.theirs.Children(node.Entity) {
		if err == nil {
			err = p.tell(path.Join(name, child.Name), &child)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// addPurged notes the paths and contents of a node that the source does not know, if it has purged that.
func (p *repurge) addPurged(versions []stardust.Version) error {
	// It has only expired in the source unless a revision that the source can read should show it.
	kept, err := p.from.KeptFrom(min(versions[0].Revision, p.common))
	end := cmp.Or(versions[len(versions)-1].Until, math.MaxInt64)
	if err != nil || kept.Revision() >= end {
		return err
	}
	var paths []string
	for _, v := range versions {
		then, err := p.to.KeptFrom(v.Revision)
		if v.Until == 0 {
			then, err = p.to.Snapshot() // a directory above it may have moved
		}
		if err != nil {
			return err
		}
		name, err := pathOf(then.Tree(), v.Entity)
		if err != nil {
			return err
		}
		paths = append(paths, name)
		if v.Revision <= p.common {
			p.contents[v.Digest] = true
		}
	}
	switch {
	case versions[0].Kind == stardust.KindDirectory:
		p.matching.Add(paths...)
		for _, name := range paths {
			p.paths[name] = true
		}
	case p.matching.Unlisted, end > p.common:
		p.files = append(p.files, paths)
	}
	return nil
}
