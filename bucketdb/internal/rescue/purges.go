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

// purges are the paths that one side has purged since the common revision, and what that takes of the other side.
type purges struct {
	*tree.PurgedPaths
	*tree.Purge
}

func (p purges) took(r *stardust.Record) bool { return r != nil && p.Takes(r.Entity, r.Revision) }

// tops returns the paths of what is taken, without those beneath another, sorted.
func (p purges) tops() []string {
	return slices.DeleteFunc(slices.Clone(p.Paths), func(at string) bool {
		_, withDirectory := slices.BinarySearch(p.Paths, path.Dir(at))
		return withDirectory
	})
}

func (r *rescuer) findPurges(ctx context.Context) (err error) {
	// In doubt nothing comes back that the bucket may have purged, and nobody is told to purge what may have expired.
	_, err = r.lost.AsOf(r.common)
	r.ofLost, err = r.purgesOf(ctx, r.lost, r.bucket, err == nil)
	if err == nil {
		r.ofBucket, err = r.purgesOf(ctx, r.bucket, r.lost, true)
	}
	return err
}

// purgesOf finds what one side has purged. mayInfer allows it to go by the nodes that the side no longer knows.
func (r *rescuer) purgesOf(ctx context.Context, side, other *stardust.DB, mayInfer bool) (p purges, err error) {
	p.Purge = new(tree.Purge)
	p.PurgedPaths, err = side.Replica().PurgedSince(ctx, r.common)
	if err != nil || !p.Any {
		return p, err
	}
	first, err := other.KeptFrom(r.common)
	if err != nil {
		return p, err
	}
	// If the other side has forgotten the common revision, it may know a node only under a later name.
	lacksPaths := p.Unlisted || first.Revision() != r.common
	if mayInfer && lacksPaths {
		err = p.infer(ctx, side, other, first, r.common)
	}
	if err == nil {
		p.Purge, err = other.Replica().FindPurge(ctx, p.Selection())
	}
	return p, err
}

// infer adds the paths of those common nodes in the other side's snapshot of which a side knows nothing,
// unless its records show that it has not purged them.
func (p purges) infer(ctx context.Context, side, other *stardust.DB, first *stardust.Snapshot, common int64) error {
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
		_, err = side.Tree().History(node.Entity)
		if errors.Is(err, stardust.StatusNotFound) {
			p.Add(at)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// listPurges reports what the bucket has purged from the lost commits, and what they had purged from the bucket's.
func (r *rescuer) listPurges(context.Context) error {
	r.report.Purged = r.ofLost.tops()
	if r.report.States == 0 {
		return nil
	}
	r.report.UnlistedPurge, r.report.PatternPurge = r.ofBucket.Unlisted, r.ofBucket.Pattern
	for _, at := range r.ofBucket.tops() {
		r.report.Conflicts = append(r.report.Conflicts, replay.Conflict{Name: at, Reason: replay.ReasonPurged})
	}
	return nil
}
