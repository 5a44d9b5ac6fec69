package replay

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/history/backups"
	"github.com/stardustdb/stardust/internal/history/reads"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/readset"
)

// restoreForgottenBackup restores a forgotten backup as the next kept revision shows it, if the target
// has backed up the same directory. As edits, the two backups would conflict. The other changes are
// replayed with that revision.
func (r *replayer) restoreForgottenBackup(ctx context.Context, s *backups.Commit) error {
	if !r.restorer.HasRival(s) {
		return nil
	}
	if err := r.findEditsAfter(ctx, s); err != nil {
		return err
	}
	stamp := replayStamp(rand.Text()[:16], "what a forgotten backup has changed")
	err := r.restorer.Restore(ctx, s, backups.Stamps{Part: stamp, Last: func(bool) *commit.ReplayMetadata { return stamp }, Back: stamp})
	if reads.IsForgotten(err) { // the edits report which content has expired
		return nil
	}
	r.restoring = append(r.restoring, s.Destinations...)
	return cmp.Or(err, r.matchByPath(ctx, s))
}

// factsAfterBackup says what the commits after a forgotten backup have recorded of one node. A forget moves the facts of a
// dropped version to the next kept one, so a commit that only labels a file may seem to write or move it too.
type factsAfterBackup struct{ inBatch, ofFile, ofPath, ofContent, ofOthers bool }

func (l *factsAfterBackup) add(attribute string) {
	switch attribute {
	case attributes.NameFile:
		l.ofFile = true
	case catalog.AttributeName, catalog.AttributeParent:
		l.ofPath = true
	case catalog.AttributeDigest:
		l.ofContent = true
	default:
		l.ofOthers = true
	}
}

// isEdit reports whether the commits have done more than label the node. hasTime says that the node has a modification
// time, which any write after the import would have replaced or removed.
func (l *factsAfterBackup) isEdit(hasTime bool) bool {
	return l.inBatch || l.ofFile || l.ofPath && !l.ofOthers || (l.ofPath || l.ofContent) && !hasTime
}

// mayBeOfImport reports whether all that makes isEdit true may have moved here from the backup s. modified is the
// node's last modification time. Even a bare move may be the backup's: a label that is set and removed again leaves no fact.
func (l *factsAfterBackup) mayBeOfImport(s *backups.Commit, modified time.Time) bool {
	return !l.inBatch && !modified.IsZero() && !modified.After(s.Time)
}

// isBackedUpAgain reports whether a backup of the source after a revision has replaced whatever was at a path.
func (r *replayer) isBackedUpAgain(at string, after int64) bool {
	for _, later := range r.backups {
		if later.Revision >= after && later.Covers(at) {
			return true
		}
	}
	return false
}

// factsAfter reads the commits after a backup, up to a revision. Its result is by entity.
func (r *replayer) factsAfter(s *backups.Commit, last int64) (map[int64]factsAfterBackup, error) {
	all := make(map[int64]factsAfterBackup)
	for t, err := range r.commits(s.Revision+1, last) {
		if err != nil {
			return nil, err
		}
		isBatch := annotationOf(&t, readset.NodesAnnotation) != nil || annotationOf(&t, readset.Annotation) != nil
		for _, f := range t.Facts {
			if f.Entity != 0 && r.backups[t.ID] == nil {
				facts := all[f.Entity]
				facts.add(f.Attribute)
				facts.inBatch = facts.inBatch || isBatch
				all[f.Entity] = facts
			}
		}
	}
	return all, nil
}

// findEditsAfter tells the restorer which paths were edited between a forgotten backup and the next kept revision.
func (r *replayer) findEditsAfter(ctx context.Context, s *backups.Commit) error {
	before, errBefore := r.from.KeptBefore(s.Revision)
	after, errAfter := r.from.KeptFrom(s.Revision)
	if err := cmp.Or(errBefore, errAfter); err != nil {
		return err
	}
	all, err := r.factsAfter(s, after.Revision())
	for entity, facts := range all {
		paths, errPaths := pathsIn(ctx, entity, before, after)
		file, errFile := nodes.FileAttributes(after.Tree(), entity)
		if err := cmp.Or(errPaths, errFile); err != nil && !errors.Is(err, stardust.StatusNotFound) {
			return err
		}
		isOutside := slices.ContainsFunc(paths, func(at string) bool { return !backups.IsWithin(at, s.Destinations) })
		// In doubt a change is an edit, unless the source has not kept its result either.
		isResultKept := slices.ContainsFunc(paths, func(at string) bool { return !r.isBackedUpAgain(at, after.Revision()) })
		isOfImport := facts.mayBeOfImport(s, file.ModTime) && !isResultKept
		if facts.ofPath && isOutside || facts.isEdit(!file.ModTime.IsZero()) && !isOfImport {
			for _, at := range paths {
				r.restorer.Edited[at] = true
			}
		}
	}
	return err
}

// pathsIn returns the paths of a node in those snapshots that have it.
func pathsIn(ctx context.Context, entity int64, snapshots ...*stardust.Snapshot) (paths []string, _ error) {
	for _, in := range snapshots {
		at, err := pathOf(in.Tree().WithContext(ctx), entity)
		if err == nil {
			paths = append(paths, at)
		} else if !errors.Is(err, stardust.StatusNotFound) {
			return nil, err
		}
	}
	return paths, nil
}
