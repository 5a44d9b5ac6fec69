package replay

import (
	"cmp"
	"context"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/history/reads"
	"github.com/stardustdb/stardust/internal/storage/readset"
)

// Where nodes take each other's names in a ring, a commit removes one of them and makes it anew
// (docs/design/decisions/transactions.md). A replay follows that node as one that has moved.

// findSwaps finds the nodes that a swap of names has removed and created again. It maps each such creation to the
// matching removal.
func findSwaps(changes []*change) map[*change]*change {
	left := make(map[reads.Slot]*change)
	handedOver := make(map[[2]int64]bool) // the pairs of directories between which a node has moved
	for _, c := range changes {
		if c.before != nil {
			left[reads.SlotOf(c.before)] = c
		}
		if c.before != nil && c.after != nil {
			handedOver[[2]int64{c.before.Parent, c.after.Parent}] = true
		}
	}
	former := make(map[*change]*change)
	for _, c := range changes {
		if c.before != nil {
			continue
		}
		first := left[reads.SlotOf(c.after)]
		last := first
		for last != nil && last.after != nil {
			last = left[reads.SlotOf(last.after)]
		}
		if last == nil || last == first || last.before.Digest != c.after.Digest {
			continue
		}
		if c.after.Kind == stardust.KindFile || handedOver[[2]int64{last.entity, c.entity}] {
			former[c] = last
		}
	}
	return former
}

// joinSwapped turns the removal and re-creation of a node, which a swap of names caused in the source, into one move.
func (s *commitStep) joinSwapped() {
	if s.includesForgotten {
		return
	}
	for c, former := range findSwaps(s.changes) {
		if former.now == nil || s.differs[former.entity] {
			continue
		}
		c.before, c.now, c.theirs, c.lineage = former.before, former.now, former.theirs, former.lineage
		s.nodes[c.entity] = c.now.Entity
		s.byTarget[c.now.Entity] = c
		delete(s.bySource, former.entity)
	}
	s.changes = slices.DeleteFunc(s.changes, func(c *change) bool { return s.bySource[c.entity] == nil })
}

// findTargetSwaps notes whether the target has edited its tree, and the common nodes that its batches have made anew.
func (r *replayer) findTargetSwaps(ctx context.Context) error {
	for t, err := range r.to.Transactions(r.common + 1) {
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		edits := slices.ContainsFunc(t.Facts, func(f stardust.Fact) bool { return f.Entity != 0 })
		r.targetEdited = r.targetEdited || t.Forgotten || edits
		if t.Forgotten || annotationOf(&t, readset.NodesAnnotation) == nil {
			continue
		}
		changes, err := changesOf(r.to, &t)
		if err != nil {
			return err
		}
		for c, former := range findSwaps(changes) {
			origin := r.commonEntity(former.entity)
			if origin <= r.common {
				r.origins[c.entity] = origin
				r.nodes[origin] = c.entity
			}
		}
	}
	return nil
}

// commonEntity returns the entity that a node of the target had before a swap, a save or an undo made it anew.
func (r *replayer) commonEntity(entity int64) int64 { return cmp.Or(r.origins[entity], entity) }

// changesOf returns a commit's nodes as they were before and after it.
func changesOf(db *stardust.DB, t *stardust.Transaction) (changes []*change, _ error) {
	before, errBefore := db.KeptBefore(t.ID)
	after, errAfter := db.AsOf(t.ID)
	if err := cmp.Or(errBefore, errAfter); err != nil {
		return nil, err
	}
	for i, f := range t.Facts {
		if f.Entity == 0 || i > 0 && f.Entity == t.Facts[i-1].Entity {
			continue
		}
		was, errBefore := recordOrNil(before.Tree().Get(f.Entity))
		is, errAfter := recordOrNil(after.Tree().Get(f.Entity))
		if err := cmp.Or(errBefore, errAfter); err != nil {
			return nil, err
		}
		if was != nil || is != nil {
			changes = append(changes, &change{entity: f.Entity, before: was, after: is})
		}
	}
	return changes, nil
}
