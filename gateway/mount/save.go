//go:build linux

package mount

import (
	"cmp"
	"context"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/history/saves"
)

// Package saves carries a file's attributes through an editor's save. The mount adds what it knows of programs.

// movedOutKey identifies a file that a thread has read and then removed, as a move to another file system does. Vim sets a
// file aside in that way if its backups are kept elsewhere.
type movedOutKey struct {
	slot   saves.Slot
	thread uint32
}

func (d *directory) slot(name string) saves.Slot { return saves.Slot{Parent: d.entity, Name: name} }

// noteRenamedOrRemoved notes that a node has been renamed or removed.
func (s *programChange) noteRenamedOrRemoved(node *stardust.Record) {
	s.view.saves.NoteLeft(node)
	s.view.bursts.noteNameRemoved(saves.SlotOf(node))
}

// fileMovedAwayFrom returns the entity of the file that was just renamed or moved away from a name, or
// zero. A new file under that name may be an editor's save of that file.
func (s *programChange) fileMovedAwayFrom(slot saves.Slot) (int64, error) {
	key := movedOutKey{slot, s.thread}
	defer s.view.movedOut.Delete(key)
	renamed, err := s.view.saves.SetAsideFrom(slot)
	return cmp.Or(renamed, s.view.movedOut.Get(key)), err
}

// rename commits a rename. If the rename is an editor's save, the file gets the attributes of the
// file that it replaces.
func (s *programChange) rename(ctx context.Context, r *saves.Rename) error {
	creator := s.view.identityOf(r.Node.Entity).creator
	r.IsTemporaryFor = func(old *stardust.Record) bool {
		isMadeSinceLastChange := r.Node.Entity > old.Revision // entities and revisions come from one sequence
		return creator != process{} && (creator == s.program.process || isMadeSinceLastChange)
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
	if s.view.lastRead.Get(s.thread) == node.Entity {
		s.view.movedOut.Put(movedOutKey{saves.SlotOf(node), s.thread}, node.Entity)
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
