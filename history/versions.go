package history

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/history/reads"
	"github.com/stardustdb/stardust/internal/nodes"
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
// path: programs save by renaming a new file over the old one, and a restore makes a new node.
// It works for a path that is gone. Where the file or a directory above it was moved, the list
// goes on with the versions that the earlier path had until then. The last node is also followed
// through its later names. The path is absolute, not relative to the scope's.
//
// A path that never existed has no versions. It returns StatusInvalidArgument for one that is
// not made of names, and the errors of reading a tree. It is safe for concurrent use.
func Versions(ctx context.Context, db *stardust.DB, path string, scope Scope) ([]Version, error) {
	return readConsistently(ctx, db, func() ([]Version, error) {
		all, err := lineageOf(ctx, db, absolutePath(path))
		if err != nil {
			return nil, err
		}
		slices.SortStableFunc(all, func(a, b Version) int { return cmp.Compare(a.Since, b.Since) })
		return scope.locateVersions(ctx, db, all)
	})
}

// readConsistently runs a search of several reads so that no forget takes effect between them. It may run the search more than
// once.
func readConsistently[T any](ctx context.Context, db *stardust.DB, search func() (T, error)) (found T, err error) {
	err = (*core.DB)(db).ReadHistory(ctx, func() (err error) {
		found, err = search()
		return err
	})
	return found, err
}

// EntityVersions returns the versions of one node under all of its names, the oldest first.
// It returns StatusNotFound if no node ever had the entity, and is safe for concurrent use.
func EntityVersions(ctx context.Context, db *stardust.DB, entity int64, scope Scope) ([]Version, error) {
	return readConsistently(ctx, db, func() ([]Version, error) {
		own, err := nodes.History(db.Tree().WithContext(ctx), entity)
		if err != nil {
			return nil, err
		}
		return scope.locateVersions(ctx, db, wrapVersions(own))
	})
}

// LastVersions returns the newest of a path's [Versions], or of the [EntityVersions] of the node there, the oldest first.
// It asks isEnough after each version, from the newest, with the number of versions so far. It reads no others if those
// are the versions of one file that has stayed in its place. Otherwise it reports false, and the caller needs all versions.
//
// It returns the errors of Versions, and is safe for concurrent use.
func LastVersions(ctx context.Context, db *stardust.DB, path string, isEnough func(oldest Version, count int) bool) (last []Version, isFound bool, _ error) {
	last, err := readConsistently(ctx, db, func() (found []Version, _ error) {
		past, err := reads.NewestAt(db.Tree().WithContext(ctx), 0, absolutePath(path), reads.FirstVersions)
		if err != nil {
			return nil, err
		}
		var later nodes.PathVersion
		for v, err := range reads.Backward(past) {
			isInPlace := v.Since == v.Record.Revision && v.Until == later.Since && v.Record.Entity == cmp.Or(later.Record.Entity, v.Record.Entity)
			if err != nil || !isInPlace {
				return nil, err
			}
			later, found = v, append(found, versionAtPath(v))
			if isEnough(found[len(found)-1], len(found)) {
				slices.Reverse(found)
				return Scope{}.locateVersions(ctx, db, found)
			}
		}
		return nil, nil
	})
	return last, last != nil, err
}

func versionAtPath(v nodes.PathVersion) Version {
	return Version{Record: v.Record, Until: v.Until, Removed: v.Removed, Since: v.Since}
}

func wrapVersions(own []stardust.Version) []Version {
	versions := make([]Version, len(own))
	for i := range own {
		versions[i] = Version{Version: own[i], Since: own[i].Revision}
	}
	return versions
}

// locateVersions fills in the paths and times of versions, and drops those outside the scope. A version that moved with its
// directory is returned once: with its first path in the scope, and lasting until it last left the scope.
func (s Scope) locateVersions(ctx context.Context, db *stardust.DB, all []Version) ([]Version, error) {
	var kept []Version
	positions := make(map[[2]int64]int)
	for _, v := range all {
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
		id := [2]int64{v.Entity, v.Revision}
		if i, seen := positions[id]; seen {
			kept[i].Version = v.Version
			continue
		}
		v.Path = node.path
		v.Time, err = reads.CommitTime(db, v.Since)
		if err != nil {
			return nil, err
		}
		positions[id] = len(kept)
		kept = append(kept, v)
	}
	return kept, nil
}
