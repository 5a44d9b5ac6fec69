package replay

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/history/backups"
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
	stamp := replayStamp(s, rand.Text()[:16], "what a forgotten backup has changed")
	err := r.restorer.Restore(ctx, s, backups.Stamps{Part: stamp, Last: func(bool) *commit.ReplayMetadata { return stamp }, Back: stamp})
	if isForgotten(err) { // the edits report which content has expired
		return nil
	}
	r.restoring = append(r.restoring, s.Destinations...)
	return cmp.Or(err, r.matchByPath(ctx, s))
}

// factsAfterBackup says what the commits after a forgotten backup have recorded of one node. A forget moves the facts of a
// dropped version to the next kept one, so a commit that only labels a file may seem to write or move it too.
type factsAfterBackup struct {
	inBatch, ofFile, ofPath, ofContent, ofOthers bool
	// followsCopyIn says that the facts may have moved here from a commit for which mayWriteOldModTimes is true.
	followsCopyIn bool
}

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

// isEdit reports whether the commits after a forgotten backup have done more than set the node's
// attributes. hasOldTime says that the node has a modification time that the import can have seen.
// An ordinary write replaces or removes that time.
func (l *factsAfterBackup) isEdit(hasOldTime bool) bool {
	isLabel := l.ofOthers && hasOldTime && !l.followsCopyIn
	return l.inBatch || (l.ofFile || l.ofPath) && !isLabel || l.ofContent && !hasOldTime
}

// mayWriteOldModTimes reports whether a commit may have written files with old modification times, as "cp -p" does.
func mayWriteOldModTimes(t *stardust.Transaction) bool {
	run := t.Run()
	return t.Burst().ID != "" || run != nil && slices.Contains([]string{"put", "import", "untar", "restore"}, run.Command)
}

// factsAfter reads the commits after a backup, up to a revision. Its result is by entity.
func (r *replayer) factsAfter(s *backups.Commit, last int64) (map[int64]factsAfterBackup, error) {
	all := make(map[int64]factsAfterBackup)
	followsCopyIn := false
	for t, err := range r.commits(s.Revision+1, last) {
		if err != nil {
			return nil, err
		}
		isBatch := annotationOf(&t, readset.NodesAnnotation) != nil || annotationOf(&t, readset.Annotation) != nil
		followsCopyIn = followsCopyIn || r.backups[t.ID] == nil && mayWriteOldModTimes(&t)
		for _, f := range t.Facts {
			if f.Entity != 0 && r.backups[t.ID] == nil {
				facts := all[f.Entity]
				facts.add(f.Attribute)
				facts.inBatch = facts.inBatch || isBatch
				facts.followsCopyIn = followsCopyIn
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
		file, errFile := after.Tree().FileAttributes(entity)
		if err := cmp.Or(errPaths, errFile); err != nil && !errors.Is(err, stardust.StatusNotFound) {
			return err
		}
		isOutside := slices.ContainsFunc(paths, func(at string) bool { return !backups.IsWithin(at, s.Destinations) })
		hasOldTime := !file.ModTime.IsZero() && !file.ModTime.After(s.Time)
		if facts.ofPath && isOutside || facts.isEdit(hasOldTime) {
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
