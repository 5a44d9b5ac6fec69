package replay

import (
	"cmp"
	"context"
	"path"
	"slices"

	"github.com/stardustdb/stardust"
)

// A purge leaves no trace of its nodes, and may not have recorded its paths. So a node counts as purged
// if one side has purged since the base, and knows nothing of a node that the other side has had.

// attributePurge is the root's attribute that the commit of a purge writes. No forget takes the last.
const attributePurge = "stardust/purge"

// hasAnnotationSince reports whether a commit after a revision wrote an attribute of the root.
func hasAnnotationSince(db *stardust.DB, since int64, attribute string) (bool, error) {
	for t, err := range db.Transactions(since + 1) {
		if err != nil {
			return false, err
		}
		if slices.ContainsFunc(t.Facts, func(f stardust.Fact) bool { return f.Entity == 0 && f.Attribute == attribute }) {
			return true, nil
		}
	}
	return false, nil
}

func (r *replayer) findImports(ctx context.Context) (err error) {
	r.imports, err = r.from.Replica().Imports(ctx)
	return err
}

// findTheirPurge finds what the target's purges take of the source.
func (r *replayer) findTheirPurge(ctx context.Context) error {
	paths, err := r.to.Replica().PurgedSince(ctx, r.common)
	if err != nil || !paths.Any {
		return err
	}
	r.theirPurge, err = r.from.Replica().FindPurge(ctx, paths.Selection())
	if err != nil {
		return err
	}
	for id := range r.theirPurge.Cut {
		r.cut[id.Entity] = true
	}
	own, err := r.from.Replica().PurgedSince(ctx, r.common)
	if err != nil {
		return err
	}
	ofNew, err := r.from.Replica().FindPurge(ctx, paths.OfNewNodes(own))
	if err == nil {
		r.purgedNew = ofNew.Entities
	}
	return err
}

// skipCut is skipPurged for a file of which they take only some versions.
// It is removed where it moves into a purged directory, and made where it leaves that.
func (s *step) skipCut(c *change) {
	isPurged := func(r *stardust.Record) bool { return r != nil && s.theirPurge.Takes(r.Entity, r.Revision) }
	switch {
	case !isPurged(c.after):
		if c.now == nil && isPurged(c.before) {
			c.before = nil
		}
	case c.now != nil && !c.rewritten():
		c.after = nil
	default:
		c.leftOut = ReasonPurged
	}
}

// purgedInTarget reports whether the target has purged a node of the source. One that it has removed
// and let expire cannot be told from that, and counts too.
func (r *replayer) purgedInTarget(entity int64) (bool, error) {
	if !r.targetPurged || entity == 0 || entity > r.common {
		return r.purgedNew[entity], nil
	}
	versions, err := historyOf(r.to, entity)
	return err == nil && len(versions) == 0, err
}

// isPurged reports whether a node in a tree of the source would bring back what the target has purged:
// the node itself, its path, or a directory above it.
func (r *replayer) isPurged(tree stardust.Tree, node *stardust.Record) (bool, error) {
	for r.targetPurged {
		if purged, err := r.purgedInTarget(node.Entity); err != nil || purged {
			return purged, err
		}
		if purged, err := r.isPurgedName(node); err != nil || purged || node.Parent == 0 {
			return purged, err
		}
		parent, err := tree.Get(node.Parent)
		if err != nil {
			return false, err
		}
		node = &parent
	}
	return false, nil
}

// isPurgedName reports whether a node has the place that a purged one had in the base.
func (r *replayer) isPurgedName(node *stardust.Record) (bool, error) {
	if node.Parent > r.common {
		return false, nil
	}
	former, err := orNil(r.base.Lookup(node.Parent, node.Name))
	if err != nil || former == nil {
		return false, err
	}
	return r.purgedInTarget(former.Entity)
}

// version is a name and content that a node has had. The digest of a directory is zero.
type version struct {
	name   string
	digest stardust.Digest
}

// isRestored reports whether a file in a tree of the source was made from an earlier version of one that
// the target has purged. Restoring a removed file makes a new node, so only its path and content tell.
func (r *replayer) isRestored(ctx context.Context, tree stardust.Tree, file *stardust.Record) (bool, error) {
	if !r.targetPurged || file.Kind != stardust.KindFile || r.restored[file.Entity] {
		return r.restored[file.Entity], nil
	}
	if err := r.findPurgedVersions(ctx); err != nil {
		return false, err
	}
	for node := *file; ; {
		parents := r.purgedVersions[version{node.Name, node.Digest}]
		if slices.Contains(parents, node.Parent) {
			r.restored[file.Entity] = true
			return true, nil
		}
		if len(parents) == 0 || node.Parent <= r.common {
			return false, nil
		}
		var err error
		if node, err = tree.Get(node.Parent); err != nil { // it may have been restored with its directory
			return false, err
		}
	}
}

// findPurgedVersions fills purgedVersions, once, with the directories that each version was in.
func (r *replayer) findPurgedVersions(ctx context.Context) error {
	if r.purgedVersions != nil {
		return nil
	}
	entities, err := entitiesOf(ctx, r.from, r.common)
	if err != nil {
		return err
	}
	r.purgedVersions = make(map[version][]int64)
	for entity := range entities {
		purged, err := r.purgedInTarget(entity)
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		if !purged {
			continue
		}
		versions, err := historyOf(r.from, entity)
		if err != nil {
			return err
		}
		for _, v := range versions {
			key := version{v.Name, v.Digest}
			r.purgedVersions[key] = append(r.purgedVersions[key], v.Parent)
		}
	}
	return nil
}

// dropPurgedNames takes the names out of a run's description if it wrote to a purged path.
func (r *replayer) dropPurgedNames(run *stardust.RunOptions) error {
	var files []string
	for _, file := range run.Files {
		purged, err := r.wasPurgedFromBase(file)
		if err != nil {
			return err
		}
		if !purged {
			files = append(files, file)
		}
	}
	run.Files = files
	for _, destination := range run.Destinations {
		purged, err := r.wasPurgedFromBase(destination)
		if err != nil || purged {
			run.Sources, run.Destinations = nil, nil
			return err
		}
	}
	return nil
}

// wasPurgedFromBase reports whether the target has purged what the base has at a path, or above it.
func (r *replayer) wasPurgedFromBase(name string) (bool, error) {
	for at := name; r.targetPurged && at != "/" && at != "."; at = path.Dir(at) {
		node, err := r.base.Resolve(at)
		if err != nil {
			continue // the base has nothing there
		}
		purged, err := r.purgedInTarget(node.Entity)
		if err != nil || purged {
			return purged, err
		}
	}
	return false, nil
}

// entitiesOf returns the nodes that a database has had, as far as they were made up to a revision.
func entitiesOf(ctx context.Context, db *stardust.DB, upTo int64) (map[int64]bool, error) {
	entities := make(map[int64]bool)
	for t, err := range db.Transactions(0) {
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		for _, f := range t.Facts {
			if 0 < f.Entity && f.Entity <= upTo {
				entities[f.Entity] = true
			}
		}
	}
	return entities, nil
}
