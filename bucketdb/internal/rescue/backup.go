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

// backup is a lost backup on its way back.
type backup struct {
	*rescuer
	s *state
	// before and after are the lost side's roots around its run.
	before, after node
	ranks         map[string]*rank // by destination
}

// rank says how a lost backup stands to the bucket's in one destination.
type rank struct {
	// overtaken says that one of those is newer, and outdated that the lost one has no say there at all.
	overtaken, outdated bool
	// newest is the root after the bucket's own newest.
	newest node
}

// bringBackup commits a backup, and then takes back what is newer. It commits nothing if some
// content is missing, and then returns CodeForgotten.
func (r *rescuer) bringBackup(ctx context.Context, s *state) error {
	before, after, errLost := r.rootsAround(ctx, s)
	old, errOld := r.present(ctx)
	t, errCommit := transactionAt(r.lost, s.revision)
	if err := cmp.Or(errLost, errOld, errCommit); err != nil {
		return err
	}
	b := &backup{r, s, before, after, make(map[string]*rank)}
	first, err := b.rankAt(ctx, s.places[0])
	if err != nil {
		return err
	}
	mark := s.mark
	if !mark.Finished && first.overtaken {
		mark.Destinations = nil // or they would count as cut short
	}
	revision, err := r.edit(ctx, s.places, whole(after), r.partStamp(s), r.stamp(s, t, mark))
	if err != nil {
		return err
	}
	now, err := r.present(ctx)
	if err != nil {
		return err
	}
	root := now
	if first.overtaken {
		root = old
	}
	back := &commit.Stamp{Annotations: r.notesOf(tree.RunInfo{ID: "repair", Command: "repair", Stepwise: true})} // never finished, so no rule counts it
	back.Annotations[tree.AttributeMessage] = []byte(`"what is newer than the backup that a repair brought back"`)
	_, err = r.edit(ctx, s.places, goal{root, b.inside(ctx, old, now)}, back, nil)
	r.cameBack(s, revision)
	return err
}

// inside returns the goals in a directory, of which old is as it was before the backup came, and now with it.
func (b *backup) inside(ctx context.Context, old, now node) goalsFunc {
	return func(at string, only []string) (map[string]goal, error) {
		olds, errOld := old.children(only)
		nows, errNow := now.children(only)
		err := cmp.Or(errOld, errNow)
		goals := make(map[string]goal)
		for _, name := range namesOf(olds, nows) {
			if err == nil {
				goals[name], err = b.goalOf(ctx, path.Join(at, name), olds[name], nows[name])
			}
		}
		return goals, err
	}
}

func (b *backup) goalOf(ctx context.Context, at string, old, now node) (goal, error) {
	stays, err := alike(old, now)
	if err == nil && !stays {
		stays, err = b.stays(ctx, at, old, now)
	}
	chosen, other := goal{now, b.inside(ctx, old, now)}, old
	if !stays {
		chosen.node, other = old, now
	}
	isOldFile := !stays && old.exists()
	if err != nil || chosen.isDirectory() || !other.isDirectory() || isOldFile {
		return chosen, err
	}
	// A directory stays as long as something in it does.
	goals, err := chosen.inside(at, nil)
	if slices.ContainsFunc(slices.Collect(maps.Values(goals)), goal.exists) {
		chosen = goal{other, func(string, []string) (map[string]goal, error) { return goals, nil }}
	}
	return chosen, err
}

// stays reports whether the latest tree keeps what the backup has done to a path.
func (b *backup) stays(ctx context.Context, at string, old, now node) (bool, error) {
	if !isWithin(at, b.s.places) { // it is on the way to a destination
		b.noteConflict(at, old.exists())
		return false, nil
	}
	rank, errRank := b.rankAt(ctx, at)
	latest, errLatest := b.latest.find(at)
	ours, errOurs := b.after.find(at)
	err := cmp.Or(errRank, errLatest, errOurs)
	purgedHere := false
	if err == nil && !now.exists() && b.ofLost.took(&latest.Record) {
		purgedHere, err = b.mayHaveHad(at)
	}
	if err != nil || purgedHere {
		return false, err
	}
	isOldPut := b.s.isPut() && b.isInNewerMirror(at, latest, b.s)
	if rank.outdated || isOldPut {
		b.noteConflict(at, b.s.isPut())
		return false, nil
	}
	isIn := func(n, root node) bool {
		there, errFind := root.find(at)
		same, errSame := alike(n, there)
		err = cmp.Or(err, errFind, errSame)
		return same
	}
	untouched := isIn(old, b.before) || isIn(old, b.base)
	changed := ours.Revision > b.common || !isIn(now, b.before)
	writer := b.writerOf(latest)
	wasPut := writer != nil && writer.revision > b.common && !writer.detour
	byOthers := wasPut || !isIn(latest, rank.newest)
	edited := !untouched && byOthers && isIn(old, b.latest)
	if b.s.detour { // it has not seen the commits before it
		edited = !isIn(old, rank.newest)
	}
	switch {
	case edited:
	case b.s.mirrors() && !rank.overtaken:
		return true, err
	case !changed || !now.exists(): // it only adds, or a newer one does
		return false, err
	case untouched || !rank.overtaken:
		return true, err
	}
	directories := old.isDirectory() && now.isDirectory()
	b.noteConflict(at, changed && !directories)
	return false, err
}

// mayHaveHad reports whether the backup may lack a path only because of a lost purge, which is not repeated.
func (b *backup) mayHaveHad(at string) (bool, error) {
	for b.ofLost.Covers(path.Dir(at)) {
		at = path.Dir(at)
	}
	directory, errFind := b.after.find(path.Dir(at))
	purge, err := b.lost.LastPurge()
	return directory.isDirectory() && purge > b.s.revision, cmp.Or(errFind, err)
}

func (b *backup) noteConflict(at string, isOne bool) {
	if isOne && !b.conflicts[at] {
		b.conflicts[at] = true
		b.report.Conflicts = append(b.report.Conflicts, replay.Conflict{Name: at})
	}
}

// rankAt returns the rank in the innermost destination that a path lies in. An import does not record what it has
// excluded, and a job often excludes the directory of another. So one from further up counts only if it wrote there.
func (b *backup) rankAt(ctx context.Context, at string) (*rank, error) {
	isRecentImport := func(s *state) bool { return s.revision > b.common && !s.isPut() }
	for !slices.Contains(b.s.places, at) && !slices.ContainsFunc(b.backups[at], isRecentImport) {
		at = path.Dir(at)
	}
	if b.ranks[at] != nil {
		return b.ranks[at], nil
	}
	r := &rank{newest: b.base}
	var newest *state
	if b.s.detour {
		newest = &state{db: b.bucket} // the empty tree
	}
	unsure := false
	for _, other := range b.backupsOf(at) {
		if other.isPut() && !b.s.isPut() {
			continue
		}
		isOwn := other.db == b.bucket && other.replaces(newest)
		cameFirst := other.db == b.lost && b.s.detour && !b.isNewer(newest, other)
		if isOwn || cameFirst {
			newest = other
		}
		if !b.isNewer(other, b.s) {
			continue
		}
		wrote, err := b.wroteTo(ctx, other, at)
		if err != nil {
			return nil, err
		}
		unsure = unsure || !wrote
		if wrote {
			r.overtaken, r.outdated = true, r.outdated || other.mirrors()
		}
	}
	wrote, err := b.wroteTo(ctx, b.s, at)
	unsure = unsure || !wrote
	if unsure && !r.outdated && !b.s.isPut() && !slices.Contains(b.report.Unsure, at) {
		b.report.Unsure = append(b.report.Unsure, at)
	}
	r.outdated = r.outdated || !wrote
	if err == nil && newest != nil {
		_, r.newest, err = b.rootsAround(ctx, newest)
	}
	b.ranks[at] = r
	return r, err
}

// backupsOf returns the bucket's backups of a path or of a directory above it, by their revisions.
func (r *rescuer) backupsOf(at string) []*state {
	all := slices.Clone(r.backups[at])
	for at != "/" {
		at = path.Dir(at)
		all = append(all, r.backups[at]...)
	}
	slices.SortFunc(all, func(a, b *state) int { return cmp.Compare(cmp.Or(a.copy, a.revision), cmp.Or(b.copy, b.revision)) })
	return all
}

// isNewer reports whether a backup that the bucket has is newer than a lost state.
func (r *rescuer) isNewer(other, s *state) bool {
	if other.db == r.lost || other.revision <= r.common {
		return !s.replaces(other)
	}
	return other.mark.ID != s.mark.ID && !s.time.After(other.time)
}

// wroteTo reports whether a path is the destination of a backup, or one at which it has changed something.
func (r *rescuer) wroteTo(ctx context.Context, s *state, at string) (bool, error) {
	if slices.Contains(s.places, at) {
		return true, nil
	}
	before, after, err := r.rootsAround(ctx, s)
	if err != nil {
		return false, err
	}
	for _, err := range after.tree.Compare(before.tree, at) {
		return err == nil, unlessAbsent(err)
	}
	return false, nil
}

// isInNewerMirror reports whether a node of the bucket belongs to a whole import that is newer than a lost state.
func (r *rescuer) isInNewerMirror(at string, n node, s *state) bool {
	isOne := func(other *state) bool { return other.mirrors() && !other.isPut() && r.isNewer(other, s) }
	return n.exists() && r.writerOf(n) == nil && slices.ContainsFunc(r.backupsOf(at), isOne)
}

// writerOf returns the commit that last changed a node of the bucket, if that is known to be no import.
func (r *rescuer) writerOf(n node) *state {
	s := stateAt(r.theirs, n.Revision)
	if s == nil || s.revision != n.Revision || s.minor || len(s.mark.Destinations) > 0 {
		return nil
	}
	return s
}
