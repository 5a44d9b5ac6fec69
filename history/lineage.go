package history

// Which versions are a file's?
//
// To its user a file is neither one node nor one path. An editor replaces the node at each save,
// and a rename changes the path. So the search goes back along both:
//
//  1. Every node that had the path belongs to the file.
//  2. If such a node was moved there, so do the nodes that had its earlier path until then. The
//     same holds for the earlier path of a directory above it.
//  3. At an earlier path, the search stops at a node that left to be another file. Many files
//     begin under one name, such as "Untitled" or an editor's temporary name.
//  4. The temporary file of a save adds no versions, since it has no other content than the saved.
//
// Each step goes to an earlier revision, and each stay at a path is taken once.

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/history/follow"
	"github.com/stardustdb/stardust/internal/history/reads"
	"github.com/stardustdb/stardust/internal/history/saves"
	"github.com/stardustdb/stardust/internal/nodes"
)

// lineageSearch is a search for the versions of a file.
type lineageSearch struct {
	db     *stardust.DB
	tree   stardust.Tree
	treeAt func(*stardust.Snapshot) stardust.Tree // returns a snapshot's tree, bound to the search's context

	found    []Version
	pasts    map[string]*searchedPath
	followed map[moveOrigin]bool
}

// searchedPath is what the search for a file's versions knows of one path.
type searchedPath struct {
	stays []follow.Stay
	taken []bool // whether the search has added each of stays
	// origins are where the nodes came from that were moved here; valid once hasOrigins is set.
	origins    []moveOrigin
	hasOrigins bool
}

// moveOrigin is the absolute path from which a node was moved, with the last kept revision before the
// move.
type moveOrigin struct {
	path     string
	revision int64
}

// lineageOf returns the versions of the file at an absolute path, in no order and without paths.
// A version that moved with its directory is there once for each place.
func lineageOf(ctx context.Context, db *stardust.DB, path string) ([]Version, error) {
	now, err := db.Snapshot()
	if err != nil {
		return nil, err
	}
	l := &lineageSearch{db: db, pasts: make(map[string]*searchedPath), followed: make(map[moveOrigin]bool)}
	l.treeAt = func(s *stardust.Snapshot) stardust.Tree { return s.Tree().WithContext(ctx) }
	l.tree = l.treeAt(now)
	past, err := l.pathHistory(path)
	if err != nil {
		return nil, err
	}
	if err := l.addVersionsAtPath(moveOrigin{path, now.Revision()}, 0, len(past.stays)); err != nil {
		return nil, err
	}
	if len(past.stays) > 0 {
		err = l.addLaterVersions(past.stays[len(past.stays)-1])
	}
	return l.found, err
}

func (l *lineageSearch) pathHistory(path string) (*searchedPath, error) {
	if known := l.pasts[path]; known != nil {
		return known, nil
	}
	past, err := nodes.HistoryOfPath(l.tree, 0, path)
	if err != nil {
		return nil, err
	}
	all := follow.SplitIntoStays(past.Versions())
	l.pasts[path] = &searchedPath{stays: all, taken: make([]bool, len(all))}
	return l.pasts[path], nil
}

// addVersionsAtPath adds to the result the versions of the nodes at.stays[from:to], which have had
// one path in turn, and the versions that those nodes had at earlier paths.
func (l *lineageSearch) addVersionsAtPath(at moveOrigin, from, to int) error {
	past := l.pasts[at.path]
	for i := from; i < to; i++ {
		past.taken[i] = true
		for _, v := range past.stays[i] {
			l.found = append(l.found, versionAtPath(v))
		}
	}
	for i := from; i < to; i++ {
		arrival, known := past.stays[i][0], len(l.found)
		earlier, moved, err := l.originOf(arrival)
		if err == nil && moved {
			err = l.followEarlierPath(earlier)
		}
		if err != nil {
			return err
		}
		// Some clients make a temporary file empty first.
		otherContent := func(v Version) bool { return v.Size > 0 && v.Digest != arrival.Record.Digest }
		saved := i > 0 && arrival.Since == arrival.Record.Revision
		if saved && !slices.ContainsFunc(l.found[known:], otherContent) {
			l.found = l.found[:known]
		}
	}
	var since int64
	if from > 0 {
		since = past.stays[from-1][0].Since
	}
	return l.followDirectories(at, since)
}

// followEarlierPath adds the versions that the file had at an earlier path.
func (l *lineageSearch) followEarlierPath(at moveOrigin) error {
	if l.followed[at] {
		return nil
	}
	l.followed[at] = true
	past, err := l.pathHistory(at.path)
	if err != nil {
		return err
	}
	to, _ := slices.BinarySearchFunc(past.stays, at.revision+1, func(s follow.Stay, revision int64) int { return cmp.Compare(s[0].Since, revision) })
	from := to
	for ; from > 0 && !past.taken[from-1]; from-- {
		other, err := l.becameAnotherFile(past.stays[from-1:to], at.revision)
		if err != nil {
			return err
		}
		if other {
			break
		}
	}
	return l.addVersionsAtPath(at, from, to)
}

// followDirectories follows a path to where it was before each move of a directory above it,
// from a revision on. That also finds a file that was deleted before the move and restored after it.
func (l *lineageSearch) followDirectories(at moveOrigin, since int64) error {
	for directory := path.Dir(at.path); len(directory) > 1; directory = path.Dir(directory) {
		origins, err := l.originsOf(directory)
		if err != nil {
			return err
		}
		for _, earlier := range origins {
			if earlier.revision < since || earlier.revision >= at.revision {
				continue
			}
			if err := l.followEarlierPath(moveOrigin{earlier.path + at.path[len(directory):], earlier.revision}); err != nil {
				return err
			}
		}
	}
	return nil
}

// originsOf returns where the directories came from that were moved to a path.
func (l *lineageSearch) originsOf(directory string) ([]moveOrigin, error) {
	past, err := l.pathHistory(directory)
	if err != nil {
		return nil, err
	}
	if past.hasOrigins {
		return past.origins, nil
	}
	for _, s := range past.stays {
		if !isDirectory(s[0]) {
			continue
		}
		earlier, moved, err := l.originOf(s[0])
		if err != nil {
			return nil, err
		}
		if moved {
			past.origins = append(past.origins, earlier)
		}
	}
	past.hasOrigins = true
	return past.origins, nil
}

// originOf returns the path that a node had before it arrived at another. moved is false if the node was created on
// arrival.
func (l *lineageSearch) originOf(arrival nodes.PathVersion) (earlier moveOrigin, moved bool, err error) {
	before, err := l.db.KeptBefore(arrival.Since)
	if err != nil {
		return moveOrigin{}, false, err
	}
	if arrival.Record.Entity > before.Revision() { // entities and revisions come from one sequence
		return moveOrigin{}, false, nil
	}
	names, err := l.treeAt(before).Path(arrival.Record.Entity)
	if reads.IsAbsent(err) {
		return moveOrigin{}, false, nil
	}
	return moveOrigin{"/" + strings.Join(names, "/"), before.Revision()}, err == nil, err
}

// becameAnotherFile reports whether the node of stays[0] had moved away by a revision and lives on as a separate
// file. A node that an editor only set aside during a save does not count.
func (l *lineageSearch) becameAnotherFile(stays []follow.Stay, revision int64) (bool, error) {
	left := stays[0][len(stays[0])-1]
	if left.Removed || left.Until == 0 || left.Until > revision {
		return false, nil
	}
	own, err := nodes.History(l.tree, left.Record.Entity)
	if err != nil {
		return false, err
	}
	end := own[len(own)-1]
	if end.Name != left.Record.Name && saves.IsBackupName(end.Name, left.Record.Name) {
		return false, nil
	}
	if len(stays) == 1 {
		return true, nil
	}
	successor := stays[1]
	arrived, gone := successor[0], successor[len(successor)-1].Until
	cameBack := arrived.Record.Entity == left.Record.Entity
	restored := arrived.Record.Size > 0 && arrived.Record.Digest == left.Record.Digest
	// A safe save moves the file aside, puts the new one in its place, and deletes the old one.
	setAside := end.Removed && end.Until >= arrived.Since && (gone == 0 || end.Until < gone)
	return !cameBack && !restored && !setAside, nil
}

// addLaterVersions adds the versions that a node has had since it was moved away from the searched path.
func (l *lineageSearch) addLaterVersions(last follow.Stay) error {
	v := last[len(last)-1]
	if v.Until == 0 || v.Removed {
		return nil
	}
	own, err := nodes.History(l.tree, v.Record.Entity)
	if err != nil {
		return err
	}
	for _, later := range wrapVersions(own) {
		if later.Until == 0 || later.Until > v.Until {
			later.Since = max(later.Since, v.Until)
			l.found = append(l.found, later)
		}
	}
	return nil
}
