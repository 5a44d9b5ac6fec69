package stardust

import (
	"cmp"
	"iter"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/tree"
)

// PathHistory lists every node that has occupied one path, up to the revision at which
// it was requested. While [Tree.History] follows a node across renames, a PathHistory
// stays with the path, so it also finds removed nodes. It is safe for concurrent use.
type PathHistory struct {
	// Name is the path's last element, empty for the starting directory.
	Name string

	tree     Tree
	versions tree.PathHistory
}

// PathVersion is a version of a node during the revisions in which it had a path.
type PathVersion struct {
	Record Record
	// Since is the first of those revisions: the record's own revision, or the later
	// one that moved a directory above it. Passing it to [DB.KeptFrom] shows the
	// version at the path.
	Since int64
	// Until is the revision that changed it or took it away, zero if none has.
	Until int64
}

const opPathHistory = "objects.history"

// PathHistory returns the history of a path beneath a directory, 0 for the root. The
// path is as [Tree.Resolve] takes it. A path that never existed has no versions;
// versions that only forgotten revisions showed are left out.
//
// It returns StatusInvalidArgument when the directory is invalid or a part of the path is
// not a name.
func (v Tree) PathHistory(directory int64, path string) (PathHistory, error) {
	pinned, err := v.pin()
	if err = cmp.Or(err, checkParent("directory", directory)); err != nil {
		return PathHistory{}, withOp(opPathHistory, err)
	}
	return PathHistory{tree: pinned, versions: tree.Top(directory)}.Resolve(path)
}

// Resolve returns the history of a path beneath this one, with the errors of
// [Tree.PathHistory].
func (h PathHistory) Resolve(path string) (PathHistory, error) {
	err := h.tree.read(func(view *catalog.View) error {
		names, err := tree.SplitPath(path)
		for i := 0; err == nil && i < len(names); i++ {
			h.Name = names[i]
			h.versions, err = h.versions.Child(view, h.Name)
		}
		return err
	})
	if err != nil {
		return PathHistory{}, withOp(opPathHistory, err)
	}
	return h, nil
}

// Versions returns the versions that have occupied the path, oldest first. If one's
// Until differs from the next one's Since, the path did not exist in between. The empty
// path has no versions.
func (h PathHistory) Versions() []PathVersion {
	if h.Name == "" {
		return nil
	}
	versions := make([]PathVersion, len(h.versions))
	for i, one := range h.versions {
		versions[i] = PathVersion{Record: newRecord(&one.Node), Since: one.Since}
		if one.Until != catalog.Live {
			versions[i].Until = one.Until
		}
	}
	return versions
}

// Children yields the history of every name that a directory at the path has held, in
// name order starting at from, which may be empty. It keeps a few hundred versions in
// memory, plus all versions of one name. An error ends the iteration.
func (h PathHistory) Children(from string) iter.Seq2[PathHistory, error] {
	return func(yield func(PathHistory, error) bool) {
		for next, more := from, true; more; more = next != "" {
			var page []tree.PathHistory
			err := h.tree.read(func(view *catalog.View) (err error) {
				page, next, err = h.versions.Children(view, next)
				return err
			})
			if err != nil {
				yield(PathHistory{}, withOp(opPathHistory, err))
				return
			}
			for _, versions := range page {
				if !yield(PathHistory{versions[0].Name, h.tree, versions}, nil) {
					return
				}
			}
		}
	}
}
