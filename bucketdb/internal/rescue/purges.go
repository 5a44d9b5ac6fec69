package rescue

import (
	"context"
	"errors"
	"path"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history/replay"
	"github.com/stardustdb/stardust/internal/db/tree"
)

// purges holds the paths that one replica has purged since the common revision, and the nodes of the other replica
// that those purges would remove.
type purges struct {
	*tree.PurgedPaths
	*tree.Purge
}

// removed reports whether the purges would remove record r. r may be nil.
func (p purges) removed(r *stardust.Record) bool { return r != nil && p.Takes(r.Entity, r.Revision) }

// topmostPaths returns the sorted paths that the purges would remove, without those whose parent directory is also
// removed.
func (p purges) topmostPaths() []string {
	return slices.DeleteFunc(slices.Clone(p.Paths), func(at string) bool {
		_, withDirectory := slices.BinarySearch(p.Paths, path.Dir(at))
		return withDirectory
	})
}

func (r *rescuer) findPurges(ctx context.Context) (err error) {
	// When in doubt, restore nothing that the bucket may have purged, and do not advise the user to purge what may
	// merely have expired.
	_, err = r.lostDB.AsOf(r.commonRevision)
	r.lostPurges, err = r.purgesOf(ctx, r.lostDB, r.bucketDB, err == nil)
	if err == nil {
		r.bucketPurges, err = r.purgesOf(ctx, r.bucketDB, r.lostDB, true)
	}
	return err
}

// purgesOf finds what db has purged since the common revision, and which nodes of other that covers. mayInfer
// allows inferring purges from the nodes that db does not know any more.
func (r *rescuer) purgesOf(ctx context.Context, db, other *stardust.DB, mayInfer bool) (p purges, err error) {
	p.Purge = new(tree.Purge)
	p.PurgedPaths, err = db.Replica().PurgedSince(ctx, r.commonRevision)
	if err != nil || !p.Any {
		return p, err
	}
	first, err := other.KeptFrom(r.commonRevision)
	if err != nil {
		return p, err
	}
	// If the other replica has forgotten the common revision, it may know a node only under a later name.
	lacksPaths := p.Unlisted || first.Revision() != r.commonRevision
	if mayInfer && lacksPaths {
		err = p.inferPurgedPaths(ctx, db, other, first, r.commonRevision)
	}
	if err == nil {
		p.Purge, err = other.Replica().FindPurge(ctx, p.Selection())
	}
	return p, err
}

// inferPurgedPaths adds the paths of the nodes in snapshot first that both replicas had, but that are absent from
// db's history. It skips a node if db's purge records show that it was not purged.
func (p purges) inferPurgedPaths(ctx context.Context, db, other *stardust.DB, first *stardust.Snapshot, common int64) error {
	imports, err := other.Replica().Imports(ctx)
	if err != nil {
		return err
	}
	for entry, err := range first.Tree().WithContext(ctx).Walk(0) {
		if err != nil {
			return err
		}
		node, at := entry.Record, "/"+entry.Path
		inferred := node.Revision > common && imports[first.Revision()].Covers(at)
		if node.Entity == 0 || node.Entity > common || p.Covers(at) || !p.MayTake(node.Entity, inferred) {
			continue
		}
		_, err = db.Tree().History(node.Entity)
		if errors.Is(err, stardust.StatusNotFound) {
			p.Add(at)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// listPurges reports what the bucket has purged from the lost commits, and what the lost commits had purged from
// the bucket's history.
func (r *rescuer) listPurges(context.Context) error {
	r.report.Purged = r.lostPurges.topmostPaths()
	if r.report.RestoredRuns == 0 {
		return nil
	}
	r.report.UnlistedPurge, r.report.PatternPurge = r.bucketPurges.Unlisted, r.bucketPurges.Pattern
	for _, at := range r.bucketPurges.topmostPaths() {
		r.report.Conflicts = append(r.report.Conflicts, replay.Conflict{Name: at, Reason: replay.ReasonPurged})
	}
	return nil
}
