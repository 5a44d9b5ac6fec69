package history

import (
	"iter"
	"path"
	"slices"

	"github.com/stardustdb/stardust"
)

// DeletedPath is a path that only earlier revisions have, with its last version.
type DeletedPath struct {
	Path string // from the root, without a leading slash
	stardust.PathVersion
}

// Deleted yields the paths at and beneath top that were removed or moved away before the tree's
// revision, a directory before its contents. It yields StatusNotFound if top never existed, and
// the errors of [stardust.Tree.PathHistory]; an error ends it. It is safe for concurrent use.
func Deleted(tree stardust.Tree, top string) iter.Seq2[DeletedPath, error] {
	return func(yield func(DeletedPath, error) bool) {
		tree, unpin, err := tree.Pin()
		if err != nil {
			yield(DeletedPath{}, err)
			return
		}
		defer unpin()
		past, err := tree.PathHistory(0, top)
		if err == nil && len(past.Versions()) == 0 {
			_, err = tree.Resolve(top) // only the root passes
		}
		if err != nil {
			yield(DeletedPath{}, err)
			return
		}
		walkDeleted(past, path.Clean("/" + top)[1:], yield)
	}
}

func walkDeleted(past stardust.PathHistory, at string, yield func(DeletedPath, error) bool) (more bool) {
	versions := past.Versions()
	if n := len(versions); n > 0 && versions[n-1].Until != 0 && !yield(DeletedPath{at, versions[n-1]}, nil) {
		return false
	}
	if at != "" && !slices.ContainsFunc(versions, isDirectory) {
		return true
	}
	for child, err := range past.Children("") {
		if err != nil {
			yield(DeletedPath{}, err)
			return false
		}
		if !walkDeleted(child, path.Join(at, child.Name), yield) {
			return false
		}
	}
	return true
}
