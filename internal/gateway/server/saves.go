package server

import (
	"cmp"
	"slices"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/history/follow"
	"github.com/stardustdb/stardust/internal/history/saves"
	"github.com/stardustdb/stardust/internal/nodes"
)

// savedFile says what became of a file that programs have saved as new nodes.
type savedFile struct {
	// Left is the revision that took the first node from the path; zero if none has.
	Left int64
	// Entity is the node of the last save, which came to the path at Revision. Both are zero without a save.
	Entity, Revision int64
	// Pending says that the file was just renamed within its directory, as a save may begin.
	Pending bool
}

// followSaves follows a node at a path through its saves after a revision. A save renames a file that was
// just written over the old one. Or it sets the old one aside, puts a new one in its place, and then
// deletes the old one or keeps it under a backup's name. It stops where the history is forgotten.
//
// It returns the errors of reading a tree, and is safe for concurrent use.
func followSaves(db *stardust.DB, path string, entity, after int64, now time.Time) (found savedFile, _ error) {
	past, err := nodes.HistoryOfPath(db.Tree(), 0, path)
	if err != nil {
		return found, err
	}
	all := follow.SplitIntoStays(past.Versions())
	i := slices.IndexFunc(all, func(s follow.Stay) bool { return s[0].Record.Entity == entity && s[len(s)-1].Until > after })
	for ; i >= 0; i++ {
		left := all[i][len(all[i])-1]
		if left.Until == 0 || left.Record.Kind == stardust.KindDirectory {
			break
		}
		found.Left = cmp.Or(found.Left, left.Until)
		check := follow.NewSaveCheck(db, db.Tree())
		if i+1 == len(all) || !check.IsSave(left, all[i+1][0], after) {
			found.Pending = check.WasRenamedInDirectory(left) && now.Sub(check.CommitTime(left.Until)).Abs() < saves.MaxPause
			return found, check.Err
		}
		found.Entity, found.Revision = all[i+1][0].Record.Entity, all[i+1][0].Since
	}
	return found, nil
}

// revival is a write that gave a file the content of another file, which had had its path before. A restore does
// that if it goes back to before the present file was made.
type revival struct {
	// Revision is that of the write; zero if there was none.
	Revision int64
	// Source is the revision at which the other file had got that content.
	Source int64
}

// findRevival returns the first revival of the file that has, or had, a path as the node entity. The file includes
// the nodes that it was saved from; see [followSaves]. Only writes after a revision count, and only if the file had not
// had that content by then. after returns that revision, and is called only if it matters. A directory has no revival.
//
// It returns the errors of reading a tree and those of after, and is safe for concurrent use.
func findRevival(db *stardust.DB, past nodes.PathHistory, entity int64, after func() (int64, error)) (revival, error) {
	all := follow.SplitIntoStays(past.Versions())
	last := len(all) - 1
	for last >= 0 && all[last][0].Record.Entity != entity {
		last--
	}
	if last < 0 || !repeatsContent(all[:last+1]) {
		return revival{}, nil
	}
	since, err := after()
	if err != nil {
		return revival{}, err
	}
	first, check := last, follow.NewSaveCheck(db, db.Tree())
	for first > 0 && check.IsSameFile(all[first-1][len(all[first-1])-1], all[first][0], since) {
		first--
	}
	if check.Err != nil {
		return revival{}, check.Err
	}
	others := make(map[stardust.Digest]int64)
	for _, v := range slices.Concat(all[:first]...) {
		others[v.Record.Digest] = v.Since
	}
	for _, v := range slices.Concat(all[first : last+1]...) {
		source := others[v.Record.Digest]
		if v.Since > since && source != 0 && v.Record.Size > 0 {
			return revival{Revision: v.Since, Source: source}, nil
		}
		delete(others, v.Record.Digest)
	}
	return revival{}, nil
}

// repeatsContent reports whether two of the nodes that have had a path had the same nonempty
// content. If not, no earlier file's content has come back to that path.
func repeatsContent(all []follow.Stay) bool {
	firstStay := make(map[stardust.Digest]int)
	for i, s := range all {
		for _, v := range s {
			first, isKnown := firstStay[v.Record.Digest]
			if isKnown && first != i && v.Record.Size > 0 {
				return true
			}
			firstStay[v.Record.Digest] = i
		}
	}
	return false
}
