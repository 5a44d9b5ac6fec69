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
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// repurge repeats in the target what the source has purged since the base. It takes the versions that the
// source took, and the target's copies of them at those paths. What else the target has put there stays.
type repurge struct {
	*replayer
	matching    *tree.PurgedPaths
	selection   *tree.Selection
	plan        *tree.Purge
	paths       map[string]bool          // that the purged nodes have had in the target
	contents    map[stardust.Digest]bool // that they had up to the base
	files       []purgedNode             // that the source's record may lack
	directories []int64                  // that the source has purged
	// expired has the target's versions that the source has only let expire, by entity.
	expired map[int64][]stardust.Version
}

// purgedNode is what the target has of a node that the source has purged.
type purgedNode struct {
	versions []stardust.Version
	paths    []string // of each version
	// seen says that the source is known to have had one of these versions when it purged.
	seen bool
}

func (r *replayer) repeatPurges(ctx context.Context) error {
	if !r.sourcePurged {
		return nil
	}
	p := &repurge{replayer: r, paths: make(map[string]bool), contents: make(map[stardust.Digest]bool), expired: make(map[int64][]stardust.Version)}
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
	p.selection.NotExempt, p.selection.Expired = make(map[catalog.VersionID]bool), true
	for _, entity := range slices.Sorted(maps.Keys(entities)) { // the common ones first
		if err := cmp.Or(ctx.Err(), p.judge(entity)); err != nil {
			return err
		}
	}
	if err := cmp.Or(p.addFiles(ctx), p.exemptExpired(ctx)); err != nil {
		return err
	}
	p.plan, err = p.to.Replica().FindPurge(ctx, p.selection)
	if err != nil {
		return err
	}
	for _, name := range p.plan.Paths {
		p.paths[name] = true
	}
	return nil
}

// addFiles adds the paths of the purged files that the target has only under names which the record lacks.
func (p *repurge) addFiles(ctx context.Context) error {
	imports, err := p.to.Replica().Imports(ctx)
	if err != nil {
		return err
	}
	// A file that went with its directory must not match by its name, or the purge would follow all of its moves.
	isFound := func(file purgedNode) bool { return slices.ContainsFunc(file.paths, p.matching.Covers) }
	for _, file := range slices.DeleteFunc(p.files, isFound) {
		if file.seen || p.matching.MayTake(file.versions[0].Entity, true) {
			p.matching.Add(file.paths...)
		} else if err := p.addMovedOut(file, imports); err != nil {
			return err
		}
	}
	return nil
}

// addMovedOut handles a file that went only with its directory, if the target has forgotten its time in there.
// Its earlier versions stay. Those after the base go, unless an import may have moved it out.
func (p *repurge) addMovedOut(file purgedNode, imports tree.Imports) error {
	first := slices.IndexFunc(file.versions, func(v stardust.Version) bool { return v.Revision > p.common })
	if first < 0 {
		return nil
	}
	then, err := p.to.KeptFrom(file.versions[first].Revision)
	if err != nil || imports[then.Revision()].Covers(file.paths[first]) {
		return err
	}
	p.matching.Add(file.paths[first:]...)
	if first > 0 {
		p.selection.Exempt = append(p.selection.Exempt, file.versions[0].Entity)
		for _, v := range file.versions[first:] {
			p.selection.NotExempt[idOf(v)] = true
		}
	}
	return nil
}

// exemptExpired leaves what the source has only let expire, unless the same purge would take it if it were asked
// of the target. The source could not see that such a version shares a former name with what it purged.
func (p *repurge) exemptExpired(ctx context.Context) error {
	if len(p.expired) == 0 {
		return nil
	}
	asked, err := p.to.Replica().FindPurge(ctx, p.matching.AsAsked(p.directories))
	if err != nil {
		return err
	}
	for entity, versions := range p.expired {
		if asked.Entities[entity] {
			continue
		}
		p.selection.Exempt = append(p.selection.Exempt, entity)
		for _, v := range versions {
			p.selection.NotExempt[idOf(v)] = asked.Cut[idOf(v)]
		}
	}
	return nil
}

func idOf(v stardust.Version) catalog.VersionID {
	return catalog.VersionID{Entity: v.Entity, Revision: v.Revision}
}

// sourceKeeps reports whether the source can read one of the revisions [since, until). A zero until is no bound.
func (p *repurge) sourceKeeps(since, until int64) (bool, error) {
	kept, err := p.from.KeptFrom(min(since, p.common))
	return err == nil && kept.Revision() < cmp.Or(until, math.MaxInt64), err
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
			p.selection.Exempt = append(p.selection.Exempt, entity)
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
	p.selection.Exempt = append(p.selection.Exempt, entity)
	// The source may have purged some versions of a file. The target's later ones share the fate of that in the base.
	kept, inBase := make(map[int64]bool), false
	for _, v := range ours {
		if v.Revision <= p.common {
			kept[v.Revision], inBase = true, v.Until == 0 || v.Until > p.common
		}
	}
	for _, v := range theirs {
		followsBase := inBase && v.Revision > p.common
		if v.Kind != stardust.KindFile || kept[v.Revision] || followsBase {
			continue
		}
		p.selection.NotExempt[idOf(v)] = true
		purged, err := p.sourceKeeps(v.Revision, v.Until)
		if err != nil {
			return err
		}
		if !purged {
			p.expired[entity] = append(p.expired[entity], v)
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
	entity, end := versions[0].Entity, cmp.Or(versions[len(versions)-1].Until, math.MaxInt64)
	purged, err := p.sourceKeeps(versions[0].Revision, end)
	if err != nil {
		return err
	}
	if !purged {
		if !p.matching.MayTake(entity, false) {
			p.expired[entity] = versions
		}
		return nil
	}
	node := purgedNode{versions: versions}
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
		node.paths = append(node.paths, name)
		if v.Revision > p.common {
			continue
		}
		p.contents[v.Digest] = true
		seen, err := p.sourceKeeps(v.Revision, then.Revision()+1) // its Until covers the forgotten versions after it
		if err != nil {
			return err
		}
		node.seen = node.seen || seen
	}
	switch {
	case versions[0].Kind == stardust.KindDirectory:
		p.directories = append(p.directories, entity)
		p.matching.Add(node.paths...)
		for _, name := range node.paths {
			p.paths[name] = true
		}
	case p.matching.Unlisted, end > p.common:
		p.files = append(p.files, node)
	}
	return nil
}
