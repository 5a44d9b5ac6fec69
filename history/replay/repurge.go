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
	"strings"

	"github.com/stardustdb/stardust"
)

// repurge repeats in the target what the source has purged since the base. It takes the nodes that the
// source took, and the target's copies of them at those paths. What else the target has put there stays.
type repurge struct {
	*replayer
	paths    map[string]bool          // that the purged nodes have had in the target
	contents map[stardust.Digest]bool // that they had up to the base
	spared   map[int64]bool
}

func (r *replayer) repeatPurges(ctx context.Context) error {
	if !r.sourcePurged {
		return nil
	}
	entities, err := entitiesOf(ctx, r.to, math.MaxInt64)
	if err != nil {
		return err
	}
	p := &repurge{r, make(map[string]bool), make(map[stardust.Digest]bool), make(map[int64]bool)}
	for _, entity := range slices.Sorted(maps.Keys(entities)) { // the common ones first
		if err := cmp.Or(ctx.Err(), p.judge(entity)); err != nil {
			return err
		}
	}
	var patterns []string
	for _, name := range slices.Sorted(maps.Keys(p.paths)) {
		if p.paths[path.Dir(name)] {
			continue // the pattern of its directory matches it
		}
		r.report.Purged = append(r.report.Purged, name)
		patterns = append(patterns, literal(name))
		node, err := r.theirs.Resolve(name)
		if err != nil {
			continue // the target has nothing there now
		}
		if err := p.tell(name, &node); err != nil {
			return err
		}
	}
	if len(patterns) == 0 {
		return nil
	}
	_, err = r.to.PurgeExcept(ctx, patterns, slices.Collect(maps.Keys(p.spared)), nil)
	if err != nil && !errors.Is(err, stardust.StatusNotFound) { // all may be spared
		return fmt.Errorf("repeat the purge of %q: %w", r.report.Purged, err)
	}
	return nil
}

// judge finds out whether a node of the target is spared.
func (p *repurge) judge(entity int64) error {
	if entity <= p.common {
		unknown, err := isUnknown(p.from, entity)
		if unknown {
			return p.addPurged(entity)
		}
		p.spared[entity] = true
		return err
	}
	versions, err := p.to.Tree().History(entity)
	if err != nil && !errors.Is(err, stardust.StatusNotFound) {
		return err
	}
	for _, v := range versions {
		if v.Size > 0 && p.contents[v.Digest] {
			return nil
		}
	}
	p.spared[entity] = true
	return nil
}

// tell reports what the source has not seen at and beneath a purged path.
func (p *repurge) tell(name string, node *stardust.Record) error {
	if node.Kind == stardust.KindFile {
		switch {
		case p.spared[node.Entity]:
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
func (p *repurge) addPurged(entity int64) error {
	versions, err := p.to.Tree().History(entity)
	if err != nil {
		return err
	}
	// It has only expired in the source unless a revision that the source can read should show it.
	first := versions[0].Revision
	kept, err := p.from.KeptFrom(min(first, p.common))
	end := versions[len(versions)-1].Until
	if err != nil || end != 0 && kept.Revision() >= end {
		return err
	}
	for _, v := range versions {
		then, err := p.to.KeptFrom(v.Revision)
		if v.Until == 0 {
			then, err = p.to.Snapshot() // a directory above it may have moved
		}
		if err != nil {
			return err
		}
		name, err := pathOf(then.Tree(), entity)
		if err != nil {
			return err
		}
		p.paths[name] = true
		if v.Revision <= p.common {
			p.contents[v.Digest] = true
		}
	}
	return nil
}

// literal returns the pattern that matches just one path.
func literal(name string) string {
	return strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`, ` `, `\ `).Replace(name)
}
