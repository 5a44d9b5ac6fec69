package saves

import (
	"cmp"
	"errors"
	"maps"
	"path"
	"strings"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/recent"
	"github.com/stardustdb/stardust/internal/base/treepath"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/nodes"
)

// The problem: a gateway gets the steps of a save as separate requests, and must give the new node, called the heir,
// the attributes of the old one.
//
// Invariant: the heir gets the attributes in the commit of the step that shows the save. That step is one of these:
//
//   - A temporary file is renamed over the old file, or to the name from which that was just removed.
//   - A new file takes the name of one that was set aside under a backup's name.
//   - A file is removed that was set aside under any name, and whose former name a new file has taken.

// Slot is a name in a directory.
type Slot struct {
	Parent int64
	Name   string
}

// SlotOf returns where a node is.
func SlotOf(node *stardust.Record) Slot { return Slot{node.Parent, node.Name} }

// Tracker follows the saves that go through one gateway. Its methods return the errors of reading a tree, and are safe
// for concurrent use.
type Tracker struct {
	db  *stardust.DB
	now func() time.Time
	// left has the entity of the file that has last left each slot.
	left *recent.Map[Slot, int64]
	// undecided has, by entity, the former slots of the files whose removal would complete a save.
	undecided *recent.Map[int64, Slot]
	// heirs has, by entity, the slots in which files have got the attributes of older ones.
	heirs *recent.Map[int64, Slot]
}

// NewTracker returns a Tracker. now must agree with the clock of the database's commits.
func NewTracker(db *stardust.DB, now func() time.Time) *Tracker {
	return &Tracker{
		db:        db,
		now:       now,
		left:      recent.NewMap[Slot, int64](MaxPause, now),
		undecided: recent.NewMap[int64, Slot](MaxPause, now),
		heirs:     recent.NewMap[int64, Slot](MaxPause, now),
	}
}

// NoteLeft notes that a node has been renamed or removed. node is its record from before.
func (t *Tracker) NoteLeft(node *stardust.Record) {
	if node.Kind == stardust.KindFile {
		t.left.Put(SlotOf(node), node.Entity)
	}
}

// SetAsideFrom returns the entity of a file that has just been renamed from a slot and still exists, or zero.
func (t *Tracker) SetAsideFrom(slot Slot) (int64, error) {
	entity := t.left.Get(slot)
	if entity == 0 {
		return 0, nil
	}
	file, err := t.db.Tree().Get(entity)
	if SlotOf(&file) == slot {
		return 0, nil
	}
	return file.Entity, ignoreAbsent(err)
}

// ForNewFile returns the attributes with which to create a file in a slot, or nil. setAside is the file that had been set
// aside from there when the new one was begun, or zero.
func (t *Tracker) ForNewFile(slot Slot, setAside int64) (*stardust.Document, error) {
	old, err := t.predecessor(setAside)
	if old == nil || t.deferHandover(old, slot, nil) {
		return nil, err
	}
	return old.attributesFor(nil)
}

// NoteHeir notes that a file has got an older one's attributes. A gateway calls it for a file that it has created with
// the result of [Tracker.ForNewFile].
func (t *Tracker) NoteHeir(file *stardust.Record) { t.heirs.Put(file.Entity, SlotOf(file)) }

// Edits adds a step of a save to a batch. The commit fails with CodeStaleRevision if one of the files has changed since
// the step was planned.
type Edits func(*stardust.Batch) error

// Rename is a rename that may be a step of a save.
type Rename struct {
	Node     stardust.Record
	From, To string // paths from the root
	Slot     Slot   // the slot of To
	// Replaces allows the rename to replace a file.
	Replaces bool
	// IsTemporaryFor, if not nil, reports whether the gateway knows that Node was made to replace a file. The history
	// cannot tell that of a file that was committed in parts.
	IsTemporaryFor func(old *stardust.Record) bool
}

// PlanRename returns the edits that make a rename and hand over attributes. It returns nil if a plain rename will do.
func (t *Tracker) PlanRename(r *Rename) (Edits, error) {
	there, err := t.db.Tree().Lookup(r.Slot.Parent, r.Slot.Name)
	isBlocked := err == nil && (!r.Replaces || there.Kind != stardust.KindFile)
	if ignoreAbsent(err) != nil || isBlocked || r.Node.Kind != stardust.KindFile {
		return nil, ignoreAbsent(err)
	}
	old, err := t.predecessor(cmp.Or(there.Entity, t.left.Get(r.Slot)))
	if old == nil {
		return nil, err
	}
	inherited, err := t.attributesForRenamedFile(r, old)
	if inherited == nil {
		return nil, err
	}
	t.heirs.Put(r.Node.Entity, r.Slot)
	return func(b *stardust.Batch) error {
		// A batch returns the error of an edit from all later ones.
		if there.Entity != 0 {
			_ = b.Delete(r.To, &stardust.DeleteOptions{ExpectedRevision: there.Revision, ExpectedEntity: there.Entity})
		}
		_ = setAttributes(b, r.From, &r.Node, inherited)
		return b.Rename(r.From, r.To, &stardust.RenameOptions{New: !r.Replaces})
	}, nil
}

// attributesForRenamedFile returns the attributes that a renamed file takes over from the one that had its new name, or nil.
func (t *Tracker) attributesForRenamedFile(r *Rename, old *predecessor) (*stardust.Document, error) {
	// Entities and revisions come from one sequence.
	isYounger, isMadeAfterRemoval := r.Node.Entity > old.Entity, old.Removed && r.Node.Entity > old.Until
	versions, errVersions := nodes.History(t.db.Tree(), r.Node.Entity)
	own, errOwn := lastingAttributes(t.db.Tree(), r.Node.Entity)
	if err := cmp.Or(errVersions, errOwn); err != nil || isMadeAfterRemoval {
		return nil, err
	}
	isKnownTemporary := len(own) == 0 && r.IsTemporaryFor != nil && r.IsTemporaryFor(&old.Record)
	isTemporary := isKnownTemporary || isYounger && IsJustWritten(versions, r.Node.Digest, t.isRecent)
	if !isTemporary || t.continuesOtherFile(r, own) || t.deferHandover(old, r.Slot, own) {
		return nil, nil
	}
	return old.attributesFor(own)
}

// continuesOtherFile reports whether a renamed file is the saved form of another file that had a program's attributes. Its
// node is as young as a temporary file's, but the file has had other content. own are the renamed file's attributes.
func (t *Tracker) continuesOtherFile(r *Rename, own attributes.Set) bool {
	savedAt := t.heirs.Get(r.Node.Entity)
	// The slot is the rename's own if a failed commit is planned again.
	return savedAt != Slot{} && savedAt != r.Slot && len(own.Explicit()) > 0
}

func (t *Tracker) isRecent(revision int64) bool {
	committed, err := (*core.DB)(t.db).RevisionTime(revision)
	return err == nil && t.now().Sub(committed).Abs() < MaxPause
}

// deferHandover reports whether a file that was renamed away from slot may live on as a separate
// file. If so, it puts off handing over the file's attributes until the file is removed. own are
// the attributes of the slot's new file: two files with attributes may just be trading names.
func (t *Tracker) deferHandover(old *predecessor, slot Slot, own attributes.Set) bool {
	if old.Removed || SlotOf(&old.Record) == slot || len(own) == 0 && IsBackupName(old.Name, slot.Name) {
		return false
	}
	t.undecided.Put(old.Entity, slot)
	return true
}

// PlanRemoval returns the edits that must be committed together with the removal of a node, and before it. at is the
// node's path from the root.
func (t *Tracker) PlanRemoval(node *stardust.Record, at string) (all []Edits, _ error) {
	candidates := []int64{node.Entity}
	if node.Kind == stardust.KindDirectory { // macOS sets the old file aside in a directory of its own
		candidates = t.undecided.Keys()
	}
	for _, entity := range candidates {
		edits, err := t.planAttributeHandover(entity, path.Join("/", at))
		if ignoreAbsent(err) != nil {
			return nil, err
		}
		if edits != nil {
			all = append(all, edits)
		}
	}
	return all, nil
}

// planAttributeHandover returns the edits that give a file's attributes to the file that has taken its name,
// if the removal of a path deletes the former.
func (t *Tracker) planAttributeHandover(entity int64, removed string) (Edits, error) {
	slot := t.undecided.Get(entity)
	if slot == (Slot{}) {
		return nil, nil
	}
	oldPath, err := t.pathOf(entity)
	if err != nil || !treepath.Within(oldPath, removed) {
		return nil, err
	}
	heir, err := t.db.Tree().Lookup(slot.Parent, slot.Name)
	if err != nil || heir.Kind != stardust.KindFile {
		return nil, err
	}
	old, errOld := t.predecessor(entity)
	heirPath, errPath := t.pathOf(heir.Entity)
	own, errOwn := lastingAttributes(t.db.Tree(), heir.Entity)
	if err := cmp.Or(errOld, errPath, errOwn); err != nil || old == nil {
		return nil, err
	}
	inherited, err := old.attributesFor(own)
	if inherited == nil {
		return nil, err
	}
	t.NoteHeir(&heir)
	return func(b *stardust.Batch) error { return setAttributes(b, heirPath, &heir, inherited) }, nil
}

func (t *Tracker) pathOf(entity int64) (string, error) {
	names, err := t.db.Tree().Path(entity)
	return "/" + strings.Join(names, "/"), err
}

// predecessor is the last version of a file that a save may replace.
type predecessor struct {
	stardust.Version
	lasting attributes.Set
}

// predecessor returns the last version of a file that a save may replace. It returns nil if entity
// is zero, is forgotten, or has no attributes to hand over.
func (t *Tracker) predecessor(entity int64) (_ *predecessor, err error) {
	if entity == 0 {
		return nil, nil
	}
	old, in := new(predecessor), t.db.Tree()
	old.Record, err = in.Get(entity)
	if errors.Is(err, stardust.StatusNotFound) {
		old.Version, in, err = t.lastVersion(entity)
	}
	if err == nil {
		old.lasting, err = lastingAttributes(in, entity)
	}
	if len(old.lasting) == 0 {
		return nil, ignoreAbsent(err)
	}
	return old, nil
}

// lastVersion returns the last version of a removed node, and a tree that has the version.
func (t *Tracker) lastVersion(entity int64) (last stardust.Version, in stardust.Tree, _ error) {
	versions, err := nodes.History(t.db.Tree(), entity)
	if err != nil {
		return last, in, err
	}
	last = versions[len(versions)-1]
	then, err := t.db.KeptFrom(last.Revision)
	if err != nil {
		return last, in, err
	}
	return last, then.Tree(), nil
}

// attributesFor returns the old file's attributes that the file replacing it lacks, or nil. own are
// the attributes of that new file.
func (p *predecessor) attributesFor(own attributes.Set) (*stardust.Document, error) {
	lacking := maps.Clone(p.lasting)
	for name := range own {
		delete(lacking, name)
	}
	if len(lacking) == 0 {
		return nil, nil
	}
	return stardust.Parse(lacking.JSON(), stardust.JSON)
}

func lastingAttributes(in stardust.Tree, entity int64) (attributes.Set, error) {
	var all attributes.Set
	document, err := nodes.Attributes(in, entity)
	if err == nil {
		err = document.Decode(&all)
	}
	return all.Lasting(), err
}

// setAttributes puts a file's own content again, since a merge patch would drop the nulls within values.
func setAttributes(b *stardust.Batch, at string, file *stardust.Record, values *stardust.Document) error {
	return b.PutPublished(at, file.Digest, &stardust.PutOptions{Attributes: values, ExpectedRevision: file.Revision, ExpectedEntity: file.Entity})
}

func ignoreAbsent(err error) error {
	if errors.Is(err, stardust.StatusNotFound) {
		return nil
	}
	return err
}
