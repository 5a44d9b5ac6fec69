//go:build linux

package mount

import (
	"cmp"
	"context"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/history/saves"
)

// Package saves carries a file's attributes through an editor's save. The mount adds what it knows of programs.

// removalKey says which program has removed a file, and where.
type removalKey struct {
	slot    saves.Slot
	program uint32 // the id of the process, or of the thread if the process is hidden
}

func (s *programChange) removalKey(slot saves.Slot) removalKey {
	return removalKey{slot, cmp.Or(s.program.process.id, s.thread)}
}

func (d *directory) slot(name string) saves.Slot { return saves.Slot{Parent: d.entity, Name: name} }

// noteRenamedOrRemoved notes that a node has been renamed or removed.
func (s *programChange) noteRenamedOrRemoved(node *stardust.Record) {
	s.view.saves.NoteLeft(node)
	s.view.bursts.noteNameRemoved(saves.SlotOf(node))
}

// fileMovedAwayFrom returns the entity of the file that was just renamed or moved away from a name, or
// zero. A new file under that name may be an editor's save of that file.
//
// A removed file counts only if the same program has removed it, without a pause since.
func (s *programChange) fileMovedAwayFrom(slot saves.Slot) (int64, error) {
	key := s.removalKey(slot)
	removed := s.view.removals.Get(key)
	s.view.removals.Delete(key)
	renamed, err := s.view.saves.SetAsideFrom(slot)
	return cmp.Or(renamed, removed), err
}

// hadContentAt reports whether a file already had its content when another node was created. It reports false if the
// history cannot be read.
func (v *view) hadContentAt(file *stardust.Record, created int64) bool {
	if file.Revision < created { // entities and revisions come from one sequence
		return true
	}
	then, err := v.db.KeptBefore(created)
	if err != nil {
		return false
	}
	earlier, err := then.Tree().Get(file.Entity)
	return err == nil && earlier.Digest == file.Digest
}

// rename commits a rename. If the rename is an editor's save, the file gets the attributes of the
// file that it replaces.
func (s *programChange) rename(ctx context.Context, r *saves.Rename) error {
	creator := s.view.identityOf(r.Node.Entity).creator
	r.IsTemporaryFor = func(old *stardust.Record) bool {
		return creator != process{} && (creator == s.program.process || s.view.hadContentAt(old, r.Node.Entity))
	}
	save, err := s.view.saves.PlanRename(r)
	if err != nil {
		return err
	}
	to := s.view.tree.WithContext(ctx)
	if save != nil {
		return commitEdits(to, save)
	}
	_, err = to.Rename(r.From, r.To, &stardust.RenameOptions{New: !r.Replaces, ExpectedRevision: r.Node.Revision})
	if err == nil {
		s.noteRenamedOrRemoved(&r.Node)
	}
	return err
}

// remove commits the removal of a node. If that completes a save, the new file gets the node's attributes.
func (s *programChange) remove(ctx context.Context, at string, node *stardust.Record) (err error) {
	var handovers []saves.Edits
	if node.Kind == stardust.KindFile {
		handovers, err = s.view.saves.PlanRemoval(node, at)
	}
	to, options := s.view.tree.WithContext(ctx), &stardust.DeleteOptions{ExpectedRevision: node.Revision, ExpectedEntity: node.Entity}
	switch {
	case err != nil:
	case handovers == nil:
		err = to.Delete(at, options)
	default:
		err = commitEdits(to, append(handovers, func(b *stardust.Batch) error { return b.Delete(at, options) })...)
	}
	if err != nil {
		return err
	}
	s.noteRenamedOrRemoved(node)
	if node.Kind == stardust.KindFile {
		s.view.removals.Put(s.removalKey(saves.SlotOf(node)), node.Entity)
	}
	return nil
}

func commitEdits(to stardust.Tree, all ...saves.Edits) error {
	b := to.NewBatch(&stardust.BatchOptions{Separable: true})
	defer b.Close()
	for _, edits := range all {
		if err := edits(b); err != nil {
			return err
		}
	}
	_, err := b.Commit()
	return err
}
