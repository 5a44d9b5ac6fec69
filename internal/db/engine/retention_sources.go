package engine

import (
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// maxComparedNodes bounds the work of keepsFiles, which every pass of a policy repeats.
const maxComparedNodes = 2000

// keepsFiles reports whether a directory has at one revision at least half of the files that it has at another, by their
// paths. It examines only the nodes nearest to the top. A directory without files gives false.
func keepsFiles(had, has *catalog.View, path string) (bool, error) {
	from, exists, err := directoryAt(had, path)
	if !exists {
		return false, err
	}
	to, exists, err := directoryAt(has, path)
	if !exists {
		return false, err
	}
	type pair struct {
		from, to int64
		hasTo    bool
	}
	var examined, files, kept int
	for queue := []pair{{from, to, true}}; len(queue) > 0 && examined < maxComparedNodes; queue = queue[1:] {
		var children []catalog.Node
		err := had.Children(queue[0].from, "", func(n *catalog.Node) bool {
			children = append(children, *n)
			examined++
			return examined < maxComparedNodes
		})
		if err != nil {
			return false, err
		}
		for _, child := range children {
			other, found, err := has.Child(queue[0].to, child.Name)
			if err != nil {
				return false, err
			}
			found = found && queue[0].hasTo
			if !child.File {
				queue = append(queue, pair{child.Entity, other.Entity, found})
				continue
			}
			files++
			if found {
				kept++
			}
		}
	}
	return files > 0 && 2*kept >= files, nil
}

// directoryAt returns the entity at a path, and whether that is a directory.
func directoryAt(v *catalog.View, path string) (int64, bool, error) {
	names, err := tree.SplitPath(path)
	var at tree.Prefix
	if err == nil {
		at, err = tree.Find(v, path, names)
	}
	if tree.Refused(err) {
		return 0, false, nil
	}
	return at.Node.Entity, err == nil && at.Depth == len(names) && !at.Node.File, err
}
