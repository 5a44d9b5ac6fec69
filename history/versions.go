package history

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/stardustdb/stardust"
)

// Version is a file or directory as it was for some revisions.
type Version struct {
	stardust.Version
	// Path is where it was from the revision Since on, relative to the scope's path. Since is
	// the record's own revision, or the later one that moved a directory above it there.
	Path  string
	Since int64
	// Time is when Since was committed; zero if the log has forgotten that.
	Time time.Time
}

// Versions returns every version that a path had, the oldest first, whichever node had the
// path: programs save by renaming a new file over the old one. It works for a path that is
// gone. The first of those nodes is followed back through its earlier names, and the last one
// on through its later names. The path is absolute, not relative to the scope's.
//
// A path that never existed has no versions. It returns StatusInvalidArgument for one that is
// not made of names, and the errors of reading a tree. It is safe for concurrent use.
func Versions(ctx context.Context, db *stardust.DB, path string, scope Scope) ([]Version, error) {
	tree := db.Tree().WithContext(ctx)
	past, err := tree.PathHistory(0, path)
	if err != nil {
		return nil, err
	}
	occupants := past.Versions()
	var all []Version
	histories := make(map[int64][]stardust.Version)
	for i, at := range occupants {
		own, known := histories[at.Record.Entity]
		if !known {
			if own, err = tree.History(at.Record.Entity); err != nil {
				return nil, err
			}
			histories[at.Record.Entity] = own
		}
		j, found := slices.BinarySearchFunc(own, at.Record.Revision, func(v stardust.Version, revision int64) int {
			return cmp.Compare(v.Revision, revision)
		})
		if !found {
			continue // forgotten meanwhile
		}
		if i == 0 {
			all = append(all, ownVersions(own[:j+1])...)
		}
		v := Version{Version: own[j], Since: at.Since}
		last := i == len(occupants)-1
		if !last && occupants[i+1].Record.Entity != v.Entity && v.Until != at.Until { // its directory took it away
			v.Until, v.Removed = at.Until, false
		}
		all = append(all, v)
		if last {
			all = append(all, ownVersions(own[j+1:])...)
		}
	}
	return scope.locate(ctx, db, all)
}

// EntityVersions returns the versions of one node under all of its names, the oldest first.
// It returns the errors of [stardust.Tree.History], and is safe for concurrent use.
func EntityVersions(ctx context.Context, db *stardust.DB, entity int64, scope Scope) ([]Version, error) {
	own, err := db.Tree().WithContext(ctx).History(entity)
	if err != nil {
		return nil, err
	}
	return scope.locate(ctx, db, ownVersions(own))
}

func ownVersions(own []stardust.Version) []Version {
	versions := make([]Version, len(own))
	for i := range own {
		versions[i] = Version{Version: own[i], Since: own[i].Revision}
	}
	return versions
}

// locate gives versions their paths, and keeps each once: where the scope first has it.
func (s Scope) locate(ctx context.Context, db *stardust.DB, all []Version) ([]Version, error) {
	var kept []Version
	seen := make(map[[2]int64]bool)
	for _, v := range all {
		id := [2]int64{v.Entity, v.Revision}
		if seen[id] {
			continue
		}
		then, err := db.KeptFrom(v.Since)
		if err != nil {
			return nil, err
		}
		view, err := s.view(ctx, then)
		if err != nil {
			return nil, err
		}
		node, err := view.find(v.Entity)
		if err != nil {
			return nil, err
		}
		if node == nil {
			continue
		}
		if v.Time, err = db.RevisionTime(v.Since); err != nil && !isAbsent(err) {
			return nil, err
		}
		v.Path, seen[id] = node.path, true
		kept = append(kept, v)
	}
	return kept, nil
}
