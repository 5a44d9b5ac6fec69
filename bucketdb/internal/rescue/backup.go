package rescue

import (
	"cmp"
	"context"
	"maps"
	"path"
	"slices"

	"github.com/stardustdb/stardust/history/replay"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/tree"
)

// backupRestore holds the state for restoring one lost backup: an import into a directory, or a put of files.
type backupRestore struct {
	*rescuer
	commit *commitInfo
	// rootBefore and rootAfter are the lost replica's root directories before and after the backup's run.
	rootBefore, rootAfter node
	precedences           map[string]*precedence // cache for precedenceAt, by destination path
}

// precedence describes how a lost backup compares with the bucket's backups of one destination.
type precedence struct {
	// hasNewer is true if the bucket has a newer backup of the destination. isIgnored is true if the lost backup
	// must not affect the latest tree there at all.
	hasNewer, isIgnored bool
	// newestRoot is the root directory after the bucket's own newest backup of the destination.
	newestRoot node
}

// restoreBackup commits the lost backup s to the bucket's replica. A second commit then reinstates whatever was
// newer in the bucket. If some content is missing, it commits nothing and returns CodeForgotten.
func (r *rescuer) restoreBackup(ctx context.Context, s *commitInfo) error {
	before, after, errLost := r.rootsAround(ctx, s)
	old, errOld := r.currentRoot(ctx)
	t, errCommit := transactionAt(r.lostDB, s.revision)
	if err := cmp.Or(errLost, errOld, errCommit); err != nil {
		return err
	}
	b := &backupRestore{r, s, before, after, make(map[string]*precedence)}
	first, err := b.precedenceAt(ctx, s.destinations[0])
	if err != nil {
		return err
	}
	runInfo := s.runInfo
	if !runInfo.Finished && first.hasNewer {
		runInfo.Destinations = nil // otherwise the destinations' latest import would count as interrupted
	}
	revision, err := r.applyGoal(ctx, s.destinations, subtreeGoal(after), r.intermediateStamp(s), r.stamp(s, t, runInfo))
	if err != nil {
		return err
	}
	now, err := r.currentRoot(ctx)
	if err != nil {
		return err
	}
	root := now
	if first.hasNewer {
		root = old
	}
	// This run is never finished, so no retention rule counts it.
	back := &commit.ReplayMetadata{Annotations: r.annotationsOf(tree.RunInfo{ID: "repair", Command: "repair", Stepwise: true})}
	back.Annotations[tree.AttributeMessage] = []byte(`"what is newer than the backup that a repair brought back"`)
	_, err = r.applyGoal(ctx, s.destinations, goal{root, b.childGoals(ctx, old, now)}, back, nil)
	r.recordRestored(s, revision)
	return err
}

// childGoals returns a function that decides the final children of a directory. old is the directory before the
// backup was restored, and now is the directory afterward.
func (b *backupRestore) childGoals(ctx context.Context, old, now node) goalsFunc {
	return func(at string, onlyNames []string) (map[string]goal, error) {
		olds, errOld := old.children(onlyNames)
		nows, errNow := now.children(onlyNames)
		err := cmp.Or(errOld, errNow)
		goals := make(map[string]goal)
		for _, name := range sortedKeys(olds, nows) {
			if err == nil {
				goals[name], err = b.goalOf(ctx, path.Join(at, name), olds[name], nows[name])
			}
		}
		return goals, err
	}
}

// goalOf decides what the latest tree should have at path at: old, the node from before the backup was restored, or
// now, the restored node.
func (b *backupRestore) goalOf(ctx context.Context, at string, old, now node) (goal, error) {
	stays, err := equalNodes(old, now)
	if err == nil && !stays {
		stays, err = b.keepsBackupChange(ctx, at, old, now)
	}
	chosen, other := goal{now, b.childGoals(ctx, old, now)}, old
	if !stays {
		chosen.node, other = old, now
	}
	isOldFile := !stays && old.exists()
	if err != nil || chosen.isDirectory() || !other.isDirectory() || isOldFile {
		return chosen, err
	}
	// A directory is kept as long as any of its children is kept.
	goals, err := chosen.childGoals(at, nil)
	if slices.ContainsFunc(slices.Collect(maps.Values(goals)), goal.exists) {
		chosen = goal{other, func(string, []string) (map[string]goal, error) { return goals, nil }}
	}
	return chosen, err
}

// keepsBackupChange reports whether the latest tree should keep the change that the restored backup made at a path,
// from node old to node now. It adds any conflict to the report.
func (b *backupRestore) keepsBackupChange(ctx context.Context, at string, old, now node) (bool, error) {
	if !isWithin(at, b.commit.destinations) { // the path is only an ancestor of a destination
		b.reportConflictIf(at, old.exists())
		return false, nil
	}
	rank, errRank := b.precedenceAt(ctx, at)
	latest, errLatest := b.latestRoot.find(at)
	ours, errOurs := b.rootAfter.find(at)
	err := cmp.Or(errRank, errLatest, errOurs)
	purgedHere := false
	if err == nil && !now.exists() && b.lostPurges.removed(&latest.Record) {
		purgedHere, err = b.mayLackDueToPurge(at)
	}
	if err != nil || purgedHere {
		return false, err
	}
	isOldPut := b.commit.isPut() && b.isInNewerMirror(at, latest, b.commit)
	if rank.isIgnored || isOldPut {
		b.reportConflictIf(at, b.commit.isPut())
		return false, nil
	}
	isIn := func(n, root node) bool {
		there, errFind := root.find(at)
		same, errSame := equalNodes(n, there)
		err = cmp.Or(err, errFind, errSame)
		return same
	}
	untouched := isIn(old, b.rootBefore) || isIn(old, b.baseRoot)
	changed := ours.Revision > b.commonRevision || !isIn(now, b.rootBefore)
	writer := b.lastNonImportWriter(latest)
	wasPut := writer != nil && writer.revision > b.commonRevision && !writer.isRescued
	byOthers := wasPut || !isIn(latest, rank.newestRoot)
	edited := !untouched && byOthers && isIn(old, b.latestRoot)
	if b.commit.isRescued { // a backup from an earlier repair was made without the commits that now precede it
		edited = !isIn(old, rank.newestRoot)
	}
	switch {
	case edited:
	case b.commit.isFullMirror() && !rank.hasNewer:
		return true, err
	case !changed || !now.exists(): // the backup only adds files, or a newer backup does
		return false, err
	case untouched || !rank.hasNewer:
		return true, err
	}
	directories := old.isDirectory() && now.isDirectory()
	b.reportConflictIf(at, changed && !directories)
	return false, err
}

// mayLackDueToPurge reports whether the backup may lack a path only because of a lost purge, which a rescue does
// not repeat.
func (b *backupRestore) mayLackDueToPurge(at string) (bool, error) {
	for b.lostPurges.Covers(path.Dir(at)) {
		at = path.Dir(at)
	}
	directory, errFind := b.rootAfter.find(path.Dir(at))
	purge, err := b.lostDB.LastPurge()
	return directory.isDirectory() && purge > b.commit.revision, cmp.Or(errFind, err)
}

// reportConflictIf adds a conflict at path at to the report if isConflict is true, at most once per path.
func (b *backupRestore) reportConflictIf(at string, isConflict bool) {
	if isConflict && !b.conflictPaths[at] {
		b.conflictPaths[at] = true
		b.report.Conflicts = append(b.report.Conflicts, replay.Conflict{Name: at})
	}
}

// precedenceAt returns the backup's precedence in the innermost destination that contains path at. An import does
// not record what it excluded, and one job often excludes another job's directory. So an import into an ancestor
// directory counts only if it changed something in this destination.
func (b *backupRestore) precedenceAt(ctx context.Context, at string) (*precedence, error) {
	isRecentImport := func(s *commitInfo) bool { return s.revision > b.commonRevision && !s.isPut() }
	for !slices.Contains(b.commit.destinations, at) && !slices.ContainsFunc(b.backups[at], isRecentImport) {
		at = path.Dir(at)
	}
	if b.precedences[at] != nil {
		return b.precedences[at], nil
	}
	r := &precedence{newestRoot: b.baseRoot}
	var newest *commitInfo
	if b.commit.isRescued {
		newest = &commitInfo{db: b.bucketDB} // revision zero, which is the empty tree
	}
	unsure := false
	for _, other := range b.backupsOf(at) {
		if other.isPut() && !b.commit.isPut() {
			continue
		}
		isOwn := other.db == b.bucketDB && other.supersedes(newest)
		cameFirst := other.db == b.lostDB && b.commit.isRescued && !b.isNewer(newest, other)
		if isOwn || cameFirst {
			newest = other
		}
		if !b.isNewer(other, b.commit) {
			continue
		}
		wrote, err := b.wroteTo(ctx, other, at)
		if err != nil {
			return nil, err
		}
		unsure = unsure || !wrote
		if wrote {
			r.hasNewer, r.isIgnored = true, r.isIgnored || other.isFullMirror()
		}
	}
	wrote, err := b.wroteTo(ctx, b.commit, at)
	unsure = unsure || !wrote
	if unsure && !r.isIgnored && !b.commit.isPut() && !slices.Contains(b.report.UncertainDestinations, at) {
		b.report.UncertainDestinations = append(b.report.UncertainDestinations, at)
	}
	r.isIgnored = r.isIgnored || !wrote
	if err == nil && newest != nil {
		_, r.newestRoot, err = b.rootsAround(ctx, newest)
	}
	b.precedences[at] = r
	return r, err
}

// backupsOf returns the bucket's backups of path at and of its ancestors, sorted by their revisions in the bucket.
func (r *rescuer) backupsOf(at string) []*commitInfo {
	all := slices.Clone(r.backups[at])
	for at != "/" {
		at = path.Dir(at)
		all = append(all, r.backups[at]...)
	}
	slices.SortFunc(all, func(a, b *commitInfo) int {
		return cmp.Compare(cmp.Or(a.bucketRevision, a.revision), cmp.Or(b.bucketRevision, b.revision))
	})
	return all
}

// isNewer reports whether other, a backup that the bucket has, is newer than the lost commit s.
func (r *rescuer) isNewer(other, s *commitInfo) bool {
	if other.db == r.lostDB || other.revision <= r.commonRevision {
		return !s.supersedes(other)
	}
	return other.runInfo.ID != s.runInfo.ID && !s.time.After(other.time)
}

// wroteTo reports whether path at is a destination of backup s, or the backup changed something under that path.
func (r *rescuer) wroteTo(ctx context.Context, s *commitInfo, at string) (bool, error) {
	if slices.Contains(s.destinations, at) {
		return true, nil
	}
	before, after, err := r.rootsAround(ctx, s)
	if err != nil {
		return false, err
	}
	for _, err := range after.tree.Compare(before.tree, at) {
		return err == nil, ignoreAbsent(err)
	}
	return false, nil
}

// isInNewerMirror reports whether the bucket's node n at path at belongs to a complete import that is newer than
// the lost commit s.
func (r *rescuer) isInNewerMirror(at string, n node, s *commitInfo) bool {
	isOne := func(other *commitInfo) bool { return other.isFullMirror() && !other.isPut() && r.isNewer(other, s) }
	return n.exists() && r.lastNonImportWriter(n) == nil && slices.ContainsFunc(r.backupsOf(at), isOne)
}

// lastNonImportWriter returns the bucket's commit that last changed node n, or nil unless that commit is known not
// to be an import.
func (r *rescuer) lastNonImportWriter(n node) *commitInfo {
	s := commitAt(r.bucketCommits, n.Revision)
	if s == nil || s.revision != n.Revision || s.isMinor || len(s.runInfo.Destinations) > 0 {
		return nil
	}
	return s
}
