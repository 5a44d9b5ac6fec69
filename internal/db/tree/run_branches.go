package tree

import (
	"cmp"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// DeletedBranches has the entities of the branches' directories that are gone.
type DeletedBranches map[int64]bool

// FindDeletedBranches returns those that a readable revision has. It leaves out a branch that an undo has brought back
// under another entity. The view is of the latest state.
func FindDeletedBranches(v *catalog.View) (DeletedBranches, error) {
	created := make(map[int64]int64) // by directory; an undo keeps that time, and so it identifies a branch
	err := v.AttributeRows(catalog.Root, TagPrefix, func(row *catalog.AttributeRow) bool {
		tag, bad := parseTag(row)
		if bad == nil && tag.Branch != 0 {
			created[tag.Branch] = cmp.Or(tag.Created, tag.Time).UnixNano()
		}
		return true
	})
	lives := make(map[int64]bool)
	for directory, at := range created {
		_, exists, errNode := v.Node(directory)
		lives[at], err = lives[at] || exists, cmp.Or(err, errNode)
	}
	deleted := make(DeletedBranches)
	for directory, at := range created {
		if !lives[at] {
			deleted[directory] = true
		}
	}
	return deleted, err
}

// Contain reports whether a path was at or beneath one of the branches in a view's revision.
func (d DeletedBranches) Contain(v *catalog.View, path string) (bool, error) {
	names, err := SplitPath(path)
	for parent := catalog.Root; err == nil && len(d) > 0 && len(names) > 0; names = names[1:] {
		child, found, errChild := v.Child(parent, names[0])
		if !found || d[child.Entity] {
			return found, errChild
		}
		parent = child.Entity
	}
	return false, err
}
