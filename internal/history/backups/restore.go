package backups

import (
	"cmp"
	"context"
	"maps"
	"path"
	"slices"

	"github.com/stardustdb/stardust/internal/base/ignore"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/nodes"
)

// backupRestore holds the state for restoring one backup of the source: an import into a directory, or a put of files.
type backupRestore struct {
	*Restorer
	commit *Commit
	// rootBefore and rootAfter are the source's root directories before and after the backup's run.
	rootBefore, rootAfter Node
	// targetBefore and targetAfter are the target's, before and after the backup is restored there.
	targetBefore, targetAfter Node
	precedences               map[string]*precedence // cache for precedenceAt, by destination path
}

// precedence describes how a backup of the source compares with the target's backups of one destination.
type precedence struct {
	// newer has the target's newer backups of the destination.
	newer []*Commit
	// isIgnored is true if the source's backup is of an ancestor directory, and is taken to exclude the destination.
	isIgnored bool
	// newestRoot is the root directory after the target's own newest backup of the destination.
	newestRoot Node
	// newest is that backup, or nil.
	newest *Commit
}

func (p *precedence) hasNewer() bool { return len(p.newer) > 0 }

// newerBackupAt reports whether a newer backup may have changed a path, and tells the best coverage of the path by a newer
// full mirror.
func (p *precedence) newerBackupAt(at string, isDirectory bool) (hasNewer bool, byMirror ignore.Coverage) {
	for _, other := range p.newer {
		coverage := other.coverageOf(at, isDirectory)
		hasNewer = hasNewer || coverage != ignore.Excluded
		if other.IsFullMirror() {
			byMirror = max(byMirror, coverage)
		}
	}
	return hasNewer, byMirror
}

// Stamps gives the time and the annotations of the commits that restore a backup.
type Stamps struct {
	// Part is for the commits that lead up to the backup, and Back for those that reinstate what is newer.
	Part, Back *commit.ReplayMetadata
	// Last returns the stamp of the backup's own revision. isLate says that the target has a newer backup.
	Last func(isLate bool) *commit.ReplayMetadata
}

// Restore commits the source's backup s to the target, and sets s.TargetRevision. A second commit then reinstates
// whatever was newer in the target. If some content is missing, it commits nothing and returns CodeForgotten.
func (r *Restorer) Restore(ctx context.Context, s *Commit, stamps Stamps) error {
	before, after, errSource := r.rootsBeforeAndAfter(ctx, s)
	old, errOld := r.CurrentRoot(ctx)
	if err := cmp.Or(errSource, errOld); err != nil {
		return err
	}
	b := &backupRestore{Restorer: r, commit: s, rootBefore: before, rootAfter: after, targetBefore: old, precedences: make(map[string]*precedence)}
	first, err := b.precedenceAt(ctx, s.Destinations[0])
	if err != nil {
		return err
	}
	revision, err := r.applyGoal(ctx, s, subtreeGoal(after), stamps.Part, stamps.Last(first.hasNewer()))
	if err != nil {
		return err
	}
	now, err := r.CurrentRoot(ctx)
	if err != nil {
		return err
	}
	b.targetAfter = now
	root := now
	if first.hasNewer() {
		root = old
	}
	_, err = r.applyGoal(ctx, s, goal{root, b.childGoals(ctx, old, now)}, stamps.Back, nil)
	s.TargetRevision = revision
	r.AddBackup(s)
	return cmp.Or(err, b.noteSupersededBackups(ctx))
}

// noteSupersededBackups records, for each destination that both replicas have backed up, the backup that is not the latest state.
func (b *backupRestore) noteSupersededBackups(ctx context.Context) error {
	for _, at := range b.commit.Destinations {
		rank, err := b.precedenceAt(ctx, at)
		switch {
		case err != nil:
			return err
		case rank.hasNewer():
			b.Older[at] = OlderBackup{Revision: b.commit.TargetRevision, IsOfSource: true}
		case rank.newest != nil && rank.newest.Revision > b.Common:
			b.Older[at] = OlderBackup{Revision: rank.newest.visibleRevision}
		}
	}
	return nil
}

// childGoals returns a function that decides the final children of a directory. old is the directory before the
// backup was restored, and now is the directory afterward.
func (b *backupRestore) childGoals(ctx context.Context, old, now Node) goalsFunc {
	return func(at string, onlyNames []string) (map[string]goal, error) {
		olds, errOld := old.children(onlyNames)
		nows, errNow := now.children(onlyNames)
		err := cmp.Or(errOld, errNow)
		goals := make(map[string]goal)
		for _, name := range SortedKeys(olds, nows) {
			if err == nil {
				goals[name], err = b.goalOf(ctx, path.Join(at, name), olds[name], nows[name])
			}
		}
		return goals, err
	}
}

// goalOf decides what the latest tree should have at path at: old, the node from before the backup was restored, or
// now, the restored node.
func (b *backupRestore) goalOf(ctx context.Context, at string, old, now Node) (goal, error) {
	if b.Edited[at] {
		return subtreeGoal(old), nil
	}
	chosen, err := b.chooseNode(ctx, at, old, now)
	if err == nil {
		chosen.Node, err = b.withMergedAttributes(at, chosen.Node, old, now)
	}
	return chosen, err
}

// chooseNode decides whether the latest tree has the node old or the restored node now at a path. It
// does not merge their attributes.
func (b *backupRestore) chooseNode(ctx context.Context, at string, old, now Node) (goal, error) {
	stays, err := equalAsImported(old, now)
	if err == nil && !stays {
		stays, err = b.keepsBackupChange(ctx, at, old, now)
	}
	chosen, other := goal{now, b.childGoals(ctx, old, now)}, old
	if !stays {
		chosen.Node, other = old, now
	}
	isOldFile := !stays && old.Exists()
	if err != nil || chosen.isDirectory() || !other.isDirectory() || isOldFile {
		return chosen, err
	}
	// A directory is kept as long as any of its children is kept.
	goals, err := chosen.childGoals(at, nil)
	if slices.ContainsFunc(slices.Collect(maps.Values(goals)), goal.Exists) {
		chosen = goal{other, func(string, []string) (map[string]goal, error) { return goals, nil }}
	}
	return chosen, err
}

// keepsBackupChange reports whether the latest tree should keep the change that the restored backup made at a path,
// from node old to node now. It adds any conflict to the report.
func (b *backupRestore) keepsBackupChange(ctx context.Context, at string, old, now Node) (bool, error) {
	if !IsWithin(at, b.commit.Destinations) { // the path is only an ancestor of a destination
		b.reportConflictIf(at, old.Exists())
		return false, nil
	}
	rank, errRank := b.precedenceAt(ctx, at)
	latest, errLatest := b.Latest.Find(at)
	err := cmp.Or(errRank, errLatest)
	purgedHere := false
	if err == nil && !now.Exists() && b.SourcePurges.Removed(&latest.Record) {
		purgedHere, err = b.mayLackDueToPurge(at)
	}
	if err != nil || purgedHere {
		return false, err
	}
	c := pathChange{backupRestore: b, rank: rank, at: at, old: old, now: now, latest: latest}
	stays := c.isKept()
	return stays, c.err
}

// mayLackDueToPurge reports whether the backup may lack a path only because of a purge of the source that
// the target has not repeated.
func (b *backupRestore) mayLackDueToPurge(at string) (bool, error) {
	for b.SourcePurges.Covers(path.Dir(at)) {
		at = path.Dir(at)
	}
	directory, errFind := b.rootAfter.Find(path.Dir(at))
	purge, err := (*core.DB)(b.Source).LastPurge()
	return directory.isDirectory() && purge > b.commit.Revision, cmp.Or(errFind, err)
}

// reportConflictIf adds a conflict at path at to the report if isConflict is true, at most once per path.
func (b *backupRestore) reportConflictIf(at string, isConflict bool) {
	if isConflict {
		b.reportOnce(at, b.OnConflict)
	}
}

func (b *backupRestore) reportOnce(at string, report func(at string)) {
	if !b.conflictPaths[at] {
		b.conflictPaths[at] = true
		report(at)
	}
}

// precedenceAt returns the backup's precedence in the innermost destination that contains path at. An import may
// not record what it excluded, and one job often excludes another job's directory. So an import into an ancestor
// directory counts only if it changed something in this destination.
func (b *backupRestore) precedenceAt(ctx context.Context, at string) (*precedence, error) {
	isRecentImport := func(s *Commit) bool { return s.Revision > b.Common && !s.isPut() }
	for !slices.Contains(b.commit.Destinations, at) && !slices.ContainsFunc(b.Backups[at], isRecentImport) {
		at = path.Dir(at)
	}
	if b.precedences[at] != nil {
		return b.precedences[at], nil
	}
	r := &precedence{newestRoot: b.Base}
	var newest *Commit
	if b.commit.IsRescued {
		newest = &Commit{DB: b.Target} // revision zero, which is the empty tree
	}
	unsure := false
	for _, other := range b.backupsOf(at) {
		if other.isPut() && !b.commit.isPut() {
			continue
		}
		isOwn := other.DB == b.Target && other.Supersedes(newest)
		cameFirst := other.DB == b.Source && b.commit.IsRescued && !b.isNewer(newest, other)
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
			r.newer = append(r.newer, other)
		}
	}
	wrote, err := b.wroteTo(ctx, b.commit, at)
	unsure = unsure || !wrote
	if unsure && !slices.ContainsFunc(r.newer, (*Commit).IsFullMirror) && !b.commit.isPut() && !slices.Contains(b.Uncertain, at) {
		b.Uncertain = append(b.Uncertain, at)
	}
	r.isIgnored = !wrote
	if err == nil && newest != nil {
		_, r.newestRoot, err = b.rootsBeforeAndAfter(ctx, newest)
	}
	r.newest, b.precedences[at] = newest, r
	return r, err
}

// backupsOf returns the target's backups of path at and of its ancestors, sorted by their revisions in the target.
func (r *Restorer) backupsOf(at string) []*Commit {
	all := slices.Clone(r.Backups[at])
	for at != "/" {
		at = path.Dir(at)
		all = append(all, r.Backups[at]...)
	}
	slices.SortFunc(all, func(a, b *Commit) int {
		return cmp.Compare(cmp.Or(a.TargetRevision, a.Revision), cmp.Or(b.TargetRevision, b.Revision))
	})
	return all
}

// isNewer reports whether other, a backup that the target has, is newer than the source's commit s.
func (r *Restorer) isNewer(other, s *Commit) bool {
	if other.DB == r.Source || other.Revision <= r.Common {
		return !s.Supersedes(other)
	}
	return other.RunInfo.ID != s.RunInfo.ID && !s.Time.After(other.Time)
}

// wroteTo reports whether path at is a destination of backup s, or the backup changed something under that path.
func (r *Restorer) wroteTo(ctx context.Context, s *Commit, at string) (bool, error) {
	if slices.Contains(s.Destinations, at) {
		return true, nil
	}
	before, after, err := r.rootsBeforeAndAfter(ctx, s)
	if err != nil {
		return false, err
	}
	for _, err := range nodes.Compare(after.tree, before.tree, at) {
		return err == nil, ignoreAbsent(err)
	}
	return false, nil
}

// IsInNewerMirror reports whether the target's node n at path at belongs to a complete import that is newer than
// the source's commit s.
func (r *Restorer) IsInNewerMirror(at string, n Node, s *Commit) bool {
	isOne := func(other *Commit) bool {
		return other.IsFullMirror() && !other.isPut() && r.isNewer(other, s) && other.coverageOf(at, n.isDirectory()) != ignore.Excluded
	}
	return n.Exists() && r.lastNonImportWriter(n) == nil && slices.ContainsFunc(r.backupsOf(at), isOne)
}

// lastNonImportWriter returns the target's commit that last changed node n, or nil unless that commit is known not
// to be an import.
func (r *Restorer) lastNonImportWriter(n Node) *Commit {
	s := CommitAt(r.TargetCommits, n.Revision)
	if s == nil || s.Revision != n.Revision || s.IsMinor || len(s.RunInfo.Destinations) > 0 {
		return nil
	}
	return s
}
