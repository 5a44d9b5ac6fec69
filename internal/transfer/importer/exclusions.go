package importer

import (
	"path"
	"slices"

	"github.com/stardustdb/stardust/internal/base/ignore"
	"github.com/stardustdb/stardust/internal/transfer"
)

// markUnvisited notes that the tree stays as it is at and beneath a path.
func (im *importer) markUnvisited(at string) {
	im.failing.Lock()
	defer im.failing.Unlock()
	im.unvisited = append(im.unvisited, at)
}

// recordExclusions tells the target what the import has left alone, so that a replay of it can do the same. An import of
// only some paths records nothing.
func (im *importer) recordExclusions() {
	if im.o.Only != nil && !slices.Contains(im.o.Only, ".") {
		return
	}
	all := make(ignore.Exclusions)
	add := func(at string, exclusion ignore.Exclusion) {
		if im.o.DeleteExcluded {
			exclusion.Patterns = nil
		}
		all[path.Join(im.o.Destination, transfer.StoredForm(at))] = exclusion
	}
	if im.sources == nil {
		add(".", im.o.Exclude.Exclusion())
	}
	for _, source := range im.sources.sorted() {
		if source.Excluded {
			add(source.TreePath, ignore.Exclusion{All: !im.o.DeleteExcluded})
		} else if !source.isFile {
			add(source.TreePath, source.Exclude.Exclusion())
		}
	}
	im.failing.Lock()
	defer im.failing.Unlock()
	for _, at := range slices.Concat(im.unvisited, im.o.Protected) {
		add(at, ignore.Exclusion{All: true})
	}
	im.to.LeftAlone(all)
}
