package rescue

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"path"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history/replay"
	"github.com/stardustdb/stardust/internal/tree"
)

// purges is what one side has purged since the common revision, in terms of the other side's nodes.
//
// A purge leaves hashes of its paths. Where those are missing, as after an earlier release's purge, it
// counts as having taken each common node that its side no longer knows.
type purges struct {
	keys     map[string]bool  // of the paths; see tree.PathKey
	entities map[int64]string // the other side's nodes that have had such a path, with one of theirs
	unlisted bool             // some hashes are missing
}

// hasPath reports whether a path is a purged one, or beneath one.
func (p *purges) hasPath(at string) bool {
	for ; len(p.keys) > 0 && at != "/"; at = path.Dir(at) {
		if p.keys[tree.PathKey(at)] {
			return true
		}
	}
	return false
}

// took reports whether a node at a path of the other side's tree was purged, or a directory above it.
func (p *purges) took(t stardust.Tree, at string, record stardust.Record) (bool, error) {
	if p.hasPath(at) {
		return true, nil
	}
	for len(p.entities) > 0 && record.Entity != 0 {
		if p.entities[record.Entity] != "" {
			return true, nil
		}
		if record.Parent == 0 {
			break
		}
		parent, err := t.Get(record.Parent)
		if err != nil {
			return false, err
		}
		record = parent
	}
	return false, nil
}

// paths returns those of the purged nodes, without those beneath another, sorted.
func (p *purges) paths() []string {
	all := make(map[string]bool)
	for _, at := range p.entities {
		all[at] = true
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(at string) bool { return all[path.Dir(at)] })
}

func (r *rescuer) findPurges(ctx context.Context) (err error) {
	// In doubt nothing comes back that the bucket may have purged, and nobody is told to purge what may have expired.
	_, err = r.lost.AsOf(r.common)
	r.ofLost, err = r.purgesOf(ctx, r.lost, r.bucket, err == nil)
	if err != nil {
		return err
	}
	r.ofBucket, err = r.purgesOf(ctx, r.bucket, r.lost, true)
	return err
}

// purgesOf finds what one side has purged, by following the other side's tree through all its revisions.
// mayInfer allows it to go by the nodes that the side no longer knows.
func (r *rescuer) purgesOf(ctx context.Context, side, other *stardust.DB, mayInfer bool) (*purges, error) {
	p := &purges{keys: make(map[string]bool), entities: make(map[int64]string)}
	last, err := side.LastPurge()
	if err != nil || last <= r.common {
		return p, err
	}
	note, err := side.Replica().Note(ctx, tree.AttributePurged, math.MaxInt64)
	if err != nil {
		return nil, err
	}
	record := tree.ParsePurgeRecord(note, last)
	p.unlisted = record.Unlisted > r.common
	for key, after := range record.Paths {
		if after >= r.common {
			p.keys[key] = true
		}
	}
	first, err := other.KeptFrom(r.common)
	if err != nil {
		return nil, err
	}
	// If the other side has forgotten the common revision, it may know a node only under a later name.
	if mayInfer && (p.unlisted || first.Revision() != r.common) {
		if err := p.infer(side, first.Tree().WithContext(ctx), r.common); err != nil {
			return nil, err
		}
	}
	return p, eachPlacement(ctx, other, func(t stardust.Tree, at string, node stardust.Record) error {
		purged, err := p.took(t, at, node)
		if purged {
			p.entities[node.Entity] = at
		}
		return err
	})
}

// infer adds the paths of those common nodes in a tree of which a side knows nothing.
func (p *purges) infer(side *stardust.DB, t stardust.Tree, common int64) error {
	for entry, err := range t.Walk(0) {
		if err != nil {
			return err
		}
		if entry.Record.Entity == 0 || entry.Record.Entity > common {
			continue
		}
		_, err = side.Tree().History(entry.Record.Entity)
		if errors.Is(err, stardust.StatusNotFound) {
			p.keys[tree.PathKey("/"+entry.Path)] = true
		} else if err != nil {
			return err
		}
	}
	return nil
}

// eachPlacement calls fn with each node of the first readable revision, and then with each that a later one changes.
func eachPlacement(ctx context.Context, db *stardust.DB, fn func(t stardust.Tree, at string, node stardust.Record) error) error {
	before, err := db.AsOf(0)
	if err != nil {
		return err
	}
	for t, err := range db.Transactions(0) {
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		if t.Forgotten {
			continue
		}
		after, err := db.AsOf(t.ID)
		if err != nil {
			return err
		}
		for pair, err := range after.Tree().Compare(before.Tree(), "/") {
			if err == nil && pair.After != nil && pair.Path != "" {
				err = fn(after.Tree(), "/"+pair.Path, *pair.After)
			}
			if err != nil {
				return err
			}
		}
		before = after
	}
	return nil
}

// listPurges reports what the bucket has purged from the lost states, and what they had purged from the bucket's.
func (r *rescuer) listPurges(context.Context) error {
	r.report.Purged = r.ofLost.paths()
	if r.report.States == 0 {
		return nil
	}
	r.report.UnlistedPurge = r.ofBucket.unlisted
	for _, at := range r.ofBucket.paths() {
		r.report.Conflicts = append(r.report.Conflicts, replay.Conflict{Name: at, Reason: replay.ReasonPurged})
	}
	return nil
}
