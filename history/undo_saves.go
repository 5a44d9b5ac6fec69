package history

import (
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/history/saves"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// A save can involve a second name: it leaves a backup, or it renames a temporary file of an earlier commit. An undo
// usually moves such nodes back. But that would lose the file if its backup is gone, and would lose the attributes that
// the file has got since the save. In those cases the undo gives the former content to the saved node.

// pairSavedNodes makes a saved node stand for the file that it has replaced, where moving back would lose something.
func (u *undoPlan) pairSavedNodes() {
	byPath := make(map[string]*undoneNode)
	for _, n := range u.nodes {
		if n.present != nil && !n.isBackup && n.after.Record.Kind == stardust.KindFile {
			byPath[n.after.Path] = n
		}
	}
	for _, old := range u.nodes {
		if old.before == nil || old.isBackup || old.before.Record.Kind != stardust.KindFile {
			continue
		}
		saved := byPath[old.before.Path]
		if saved != nil && saved != old && u.needsUndoInPlace(old, saved) {
			saved.before, old.before = old.before, saved.before
			delete(byPath, saved.after.Path)
		}
	}
}

// needsUndoInPlace reports whether saved is a save of old that moving the nodes back cannot undo.
func (u *undoPlan) needsUndoInPlace(old, saved *undoneNode) bool {
	former := &old.before.Record
	if old.after == nil {
		isRenamedOver := saved.before != nil && (u.isWorkOnMount() || u.hasInherited(saved, former))
		return isRenamedOver && u.isRelabeled(saved.after, saved.present) && u.Successor(former.Entity, former.Entity) == saved.after.Record.Entity
	}
	leavesBackup := saved.before == nil && saves.IsBackupName(old.after.Record.Name, former.Name)
	return leavesBackup && (old.present == nil || u.isRelabeled(saved.after, saved.present))
}

// hasInherited reports whether the undone commit has given a node one of the explicit attributes of the file former.
func (u *undoPlan) hasInherited(n *undoneNode, former *stardust.Record) bool {
	had, has := u.ExplicitAttributesOf(&n.before.Record), u.ExplicitAttributesOf(&n.after.Record)
	for name, value := range u.ExplicitAttributesOf(former) {
		if slices.Equal(has[name], value) && !slices.Equal(had[name], value) {
			return true
		}
	}
	return false
}

func (u *undoPlan) isRelabeled(earlier, later *stardust.Entry) bool {
	return !u.ExplicitAttributesOf(&earlier.Record).Equal(u.ExplicitAttributesOf(&later.Record))
}

func (u *undoPlan) isWorkOnMount() bool { return u.HasAnnotation(u.revision, catalog.AttributeBurst) }
