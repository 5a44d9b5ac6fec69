package engine

import (
	"context"
	"slices"

	"github.com/stardustdb/stardust/internal/db/retain"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// findDeleted returns, for each series that alone keeps its newest run, the path of a file of that run
// which was deleted since. Other series get an empty one. It only informs the owner, and decides nothing.
func (c *Choice) findDeleted(v *catalog.View, also *catalog.Also) ([]string, error) {
	series := c.Series
	deleted := make([]string, len(series))
	var waiting []int
	oldest := catalog.Live
	for i := range series {
		if series[i].Alone {
			waiting = append(waiting, i)
			oldest = min(oldest, series[i].Newest)
		}
	}
	if waiting == nil {
		return deleted, nil
	}
	paths, others := tree.NewPastPaths(v), c.keptForOthers()
	err := v.RemovedFiles(oldest, func(file *catalog.Version) (more bool, err error) {
		if also.Purges(catalog.VersionID{Entity: file.Entity, Revision: file.Revision}) {
			return true, nil
		}
		next, _ := slices.BinarySearch(others, file.Revision)
		shared := next < len(others) && others[next] < file.Until
		for _, i := range waiting {
			deleted[i], err = deletedPath(v, paths, file, &series[i], shared)
			if err != nil {
				return false, err
			}
		}
		waiting = slices.DeleteFunc(waiting, func(i int) bool { return deleted[i] != "" })
		return len(waiting) > 0, nil
	})
	return deleted, err
}

// findLostPuts returns the sorted paths of the files that were put only once, and of which the last version goes
// because they were deleted. It only informs the owner.
func (c *Choice) findLostPuts(v *catalog.View, also *catalog.Also) (lost []string, _ error) {
	if len(c.LonePuts) == 0 || c.keepsAll() {
		return nil, nil
	}
	paths := tree.NewPastPaths(v)
	err := v.ExpiringFiles(c.kept(), func(file *catalog.Version) error {
		if also.Purges(catalog.VersionID{Entity: file.Entity, Revision: file.Revision}) {
			return nil
		}
		last, err := v.KeptBefore(file.Until)
		if err != nil {
			return err
		}
		path, err := paths.Join(file.Parent, file.Name, last)
		if err == nil && c.LonePuts.Has(path) {
			lost = append(lost, path)
		}
		return err
	})
	slices.Sort(lost)
	return slices.Compact(lost), err
}

// keptForOthers returns the states that stay, ascending, without the runs of the series that are Alone.
func (c *Choice) keptForOthers() (revisions []int64) {
	alone := make(map[int64]bool)
	for _, s := range c.Series {
		for _, revision := range s.Kept {
			alone[revision] = alone[revision] || s.Alone
		}
	}
	for i, commit := range c.Commits {
		if c.Reasons[i] != nil && !alone[commit.ID] && (!commit.Same || commit.Run != nil) {
			revisions = append(revisions, commit.ID)
		}
	}
	return revisions
}

// deletedPath returns where the newest run of a series has a removed file, unless another has taken its
// place. A file that is shared with other kept states counts only within the series' own paths.
func deletedPath(v *catalog.View, paths *tree.PastPaths, file *catalog.Version, s *retain.Series, shared bool) (string, error) {
	if s.Newest < file.Revision || file.Until <= s.Newest {
		return "", nil
	}
	path, err := paths.Join(file.Parent, file.Name, s.Newest)
	if err != nil || shared && !s.Covers(path) {
		return "", err
	}
	_, replaced, err := tree.FileAt(v, path)
	if replaced {
		return "", nil
	}
	return path, err
}

// FindDeleted returns the Deleted of a [ForgetReport] for a choice that was carried out. It may read all past versions.
func (e *Engine) FindDeleted(ctx context.Context, c *Choice) (deleted []string, err error) {
	err = e.Catalog.Read(ctx, catalog.Live, func(v *catalog.View) error {
		deleted, err = c.findDeleted(v, new(catalog.Also))
		return err
	})
	return deleted, err
}
