package tree

import (
	"slices"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Import is a run into one directory.
type Import struct {
	Host, Series string
	Path         string // where the directory is now
	Adds         bool   // as in RunInfo
	Revision     int64
}

// LastImports returns the imports among the [RunRows]. Of those that differ only in their revisions,
// it returns the last. Those whose directory is gone are left out. The view is of the latest state.
func LastImports(v *catalog.View, rows []RunRow) (imports []Import, err error) {
	now, err := v.LastRevision()
	if err != nil {
		return nil, err
	}
	seen := make(map[Import]bool)
	for _, row := range slices.Backward(rows) {
		destination, named := row.destination()
		one := Import{Host: row.Host, Series: row.Series, Path: destination, Adds: row.Adds}
		if !named || seen[one] {
			continue
		}
		seen[one] = true
		one.Revision = row.Revision
		one.Path, err = movedPath(v, destination, row.Revision, now)
		if err != nil {
			return nil, err
		}
		if one.Path != "" {
			imports = append(imports, one)
		}
	}
	return imports, nil
}
