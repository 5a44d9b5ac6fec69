package engine

import (
	"slices"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/retain"
	"github.com/stardustdb/stardust/internal/tree"
)

// findDeleted returns, for each series that alone keeps its newest run, the path of a file of that run
// which was deleted since. Other series get an empty one. It only informs the owner, and decides nothing.
func findDeleted(v *catalog.View, series []retain.Series, purged map[int64]bool) ([]string, error) {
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
	paths := tree.NewPastPaths(v)
	err := v.RemovedFiles(oldest, func(file *catalog.Version) (more bool, err error) {
		if purged[file.Entity] {
			return true, nil
		}
		for _, i := range waiting {
			deleted[i], err = deletedPath(v, paths, file, &series[i])
			if err != nil {
				return false, err
			}
		}
		waiting = slices.DeleteFunc(waiting, func(i int) bool { return deleted[i] != "" })
		return len(waiting) > 0, nil
	})
	return deleted, err
}

// deletedPath returns where the newest run of a series has a removed file, unless that is outside of
// the series' paths, or another file has taken its place.
func deletedPath(v *catalog.View, paths *tree.PastPaths, file *catalog.Version, s *retain.Series) (string, error) {
	if s.Newest < file.Revision || file.Until <= s.Newest {
		return "", nil
	}
	path, err := paths.Join(file.Parent, file.Name, s.Newest)
	if err != nil || !s.Covers(path) {
		return "", err
	}
	_, replaced, err := tree.FileAt(v, path)
	if replaced {
		return "", nil
	}
	return path, err
}
