package rescue

import (
	"context"
	"errors"
	"path"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history/replay"
	"github.com/stardustdb/stardust/internal/backups"
	"github.com/stardustdb/stardust/internal/db/tree"
)

// topmostPaths returns the sorted paths that the purges would remove, without those whose parent directory is also
// removed.
func topmostPaths(p backups.Purges) []string {
	return slices.DeleteFunc(slices.Clone(p.Paths), func(at string) bool {
		_, withDirectory := slices.BinarySearch(p.Paths, path.Dir(at))
		return withDirectory
	})
}

// findTargetPurges sets r.TargetPurges. When in doubt, nothing is restored that the bucket may have purged.
func (r *rescuer) findTargetPurges(ctx context.Context) (err error) {
	r.TargetPurges, err = r.purgesOf(ctx, r.Target, r.Source, true)
	return err
}

// findSourcePurges sets r.SourcePurges. When in doubt, the user is not advised to purge what may merely have expired.
func (r *rescuer) findSourcePurges(ctx context.Context) (err error) {
	_, err = r.Source.AsOf(r.Common)
	r.SourcePurges, err = r.purgesOf(ctx, r.Source, r.Target, err == nil)
	return err
}

// purgesOf finds what db has purged since the common revision, and which nodes of other that covers. mayInfer
// allows inferring purges from the nodes that db does not know any more.
func (r *rescuer) purgesOf(ctx context.Context, db, other *stardust.DB, mayInfer bool) (p backups.Purges, err error) {
	p.Purge = new(tree.Purge)
	p.PurgedPaths, err = db.Replica().PurgedSince(ctx, r.Common)
	if err != nil || !p.Any {
		return p, err
	}
	first, err := other.KeptFrom(r.Common)
	if err != nil {
		return p, err
	}
	// If the other replica has forgotten the common revision, it may know a node only under a later name.
	lacksPaths := p.Unlisted || first.Revision() != r.Common
	if mayInfer && lacksPaths {
		err = inferPurgedPaths(ctx, p, db, other, first, r.Common)
	}
	if err == nil {
		p.Purge, err = other.Replica().FindPurge(ctx, p.Selection())
	}
	return p, err
}

// inferPurgedPaths adds the paths of the nodes in snapshot first that both replicas had, but that are absent from
// db's history. It skips a node if db's purge records show that it was not purged.
func inferPurgedPaths(ctx context.Context, p backups.Purges, db, other *stardust.DB, first *stardust.Snapshot, common int64) error {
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
	r.report.Purged = topmostPaths(r.SourcePurges)
	if r.report.RestoredRuns == 0 {
		return nil
	}
	r.report.UnlistedPurge, r.report.PatternPurge = r.TargetPurges.Unlisted, r.TargetPurges.Pattern
	for _, at := range topmostPaths(r.TargetPurges) {
		r.report.Conflicts = append(r.report.Conflicts, replay.Conflict{Name: at, Reason: replay.ReasonPurged})
	}
	return nil
}
