package commit

import (
	"bytes"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// ImportItem is a file or directory to import, together with the result of importing it.
type ImportItem struct {
	// Parent is the entity of the item's directory. If the directory is an item of the same Import call,
	// ParentItemIndex is that item's one-based position, and Parent is ignored.
	Parent          int64
	ParentItemIndex int
	// IsParentRefused is true if an earlier Import call refused the item's directory.
	IsParentRefused bool
	Name            string
	File            bool
	Digest          digest.Digest // a file's payload, which must already be published
	// Attributes is the node's new value of the attribute attributes.NameFile, as compact JSON. Nil leaves the
	// attribute unchanged.
	Attributes []byte
	// ReplacedMembers lists the metadata fields that Attributes replaces. A listed field that Attributes lacks is removed
	// from an existing node.
	ReplacedMembers attributes.Members
	// HasNewParent is true if the item's directory has only been planned and not committed, and is therefore empty.
	HasNewParent bool
	// ReplacesOtherKind allows a directory item to replace a file, and a file item to replace an empty directory.
	ReplacesOtherKind bool

	// Import sets the remaining fields. Entity is the item's node, and Revision is the revision that the node had
	// before the import. MovedFrom is the old path of a moved file, relative to the import's directory.
	// BlockingDirectory is the non-empty directory that prevented a replacement. Err is the reason why the item was
	// refused, if it was.
	Entity            int64
	Revision          int64
	Outcome           ImportOutcome
	MovedFrom         string
	BlockingDirectory int64
	Err               error
}

// ImportOutcome is what an import does with an item.
type ImportOutcome int

// The possible results of importing an item.
const (
	Unchanged ImportOutcome = iota // the node already existed with the same content
	Created
	Updated       // the file got new content, or its metadata changed
	Moved         // the file was moved from another path
	MetadataAdded // the node is unchanged, but more metadata is recorded for it
)

// MoveDetection configures how an import detects moved files. A file beneath Directory can be the source of a move
// if IsGoneFromSource returns true for its path, which is relative to Directory.
type MoveDetection struct {
	Directory        int64
	IsGoneFromSource func(path string) bool
}

// factsPerFile is how many facts a new file has: its parent, name, digest and metadata.
const factsPerFile = 4

// Import plans the import of items, in which each directory must precede its contents. An item that is refused gets
// its own error, and does not stop the others. moves may be nil, in which case no moves are detected, and every new
// file gets a new node. Import then plans the removals in gone as RemoveAll does, but keeps the items and the
// directories that contain them.
func (p *Plan) Import(items []ImportItem, moves *MoveDetection, gone []Removal) error {
	m := moveDetector{plan: p, moves: moves, touched: make(map[int64]bool)}
	retained := make(map[int64]bool) // directories that contain an item
	parents := make(map[int64]error) // for each checked directory, why it cannot take items, or nil
	seen := make(map[slot]bool, len(items))
	p.facts = slices.Grow(p.facts, factsPerFile*len(items)+len(gone)+factsPerFile)
	for i := range items {
		item := &items[i]
		item.Entity, item.Outcome, item.BlockingDirectory, item.MovedFrom = 0, Unchanged, 0, ""
		parent, fresh, err := p.parentOf(item, items, parents)
		at := slot{parent, item.Name}
		switch {
		case err != nil:
		case slices.Contains(m.replaced, parent):
			err = tree.Refuse(tree.Invalid, "a file has taken the place of its directory")
		case seen[at]:
			err = tree.Refuse(tree.Taken, "its file system lists the name %s twice", tree.Quote(item.Name))
		default:
			seen[at], retained[parent] = true, true
			err = p.importItem(item, parent, fresh, &m, retained)
		}
		if err != nil && !tree.Refused(err) {
			return err
		}
		item.Err = err
	}
	leaving := make(map[int64]bool, len(gone))
	for i := range items {
		if items[i].Outcome == Moved {
			leaving[items[i].Entity] = true // the node leaves its old directory
		} else {
			retained[items[i].Entity] = true
		}
	}
	for _, entity := range m.replaced {
		leaving[entity] = true
	}
	return p.removeNodes(gone, leaving, retained)
}

// parentOf returns the entity of an item's directory. fresh is true if the directory is new, and so has no children
// yet. An older directory is checked, because it may have been removed since an earlier commit created it.
func (p *Plan) parentOf(item *ImportItem, items []ImportItem, parents map[int64]error) (parent int64, fresh bool, err error) {
	if item.IsParentRefused || item.ParentItemIndex > 0 && items[item.ParentItemIndex-1].Err != nil {
		return 0, false, tree.Refuse(tree.Invalid, "its directory was not imported")
	}
	if item.ParentItemIndex > 0 {
		directory := &items[item.ParentItemIndex-1]
		return directory.Entity, directory.Outcome == Created, nil
	}
	if item.HasNewParent {
		return item.Parent, true, nil
	}
	err, known := parents[item.Parent]
	if !known {
		err = tree.Directory(&p.tx.View, "directory", item.Parent)
		parents[item.Parent] = err
	}
	return item.Parent, false, err
}

// importItem plans one item. retained holds the directories that contain other items of this plan.
func (p *Plan) importItem(item *ImportItem, parent int64, fresh bool, m *moveDetector, retained map[int64]bool) error {
	if !fresh {
		old, found, err := p.tx.Child(parent, item.Name)
		switch {
		case err != nil:
			return err
		case found && m.touched[old.Entity]:
			return errChangedMeanwhile()
		case found && item.File && retained[old.Entity]:
			return errOtherKind(&old)
		case found && old.File != item.File:
			if err := p.removeOtherKind(item, &old); err != nil {
				return err
			}
			m.replaced, m.touched[old.Entity] = append(m.replaced, old.Entity), true
		case found:
			m.touched[old.Entity] = true
			return p.updateItem(item, &old)
		}
	}
	if item.File {
		if moved, err := m.tryMove(item, parent); moved || err != nil {
			return err
		}
	}
	n := catalog.Node{Parent: parent, Name: item.Name, File: item.File, Digest: item.Digest}
	p.makeNode(&n)
	item.Entity, item.Outcome = n.Entity, Created
	if item.Attributes != nil {
		p.add(catalog.JSONFact(n.Entity, attributes.NameFile, item.Attributes))
	}
	return nil
}

// updateItem plans the new content and metadata of an item whose node already exists.
func (p *Plan) updateItem(item *ImportItem, old *catalog.Node) error {
	item.Entity, item.Revision = old.Entity, old.Revision
	if item.File && old.Digest != item.Digest {
		item.Outcome = Updated
		item.ReplacedMembers |= attributes.MemberLink // its hard links were those of the old content
		if err := p.setContent(old.Entity, item.Digest, nil, item.Attributes != nil); err != nil {
			return err
		}
	}
	return p.updateItemMetadata(item)
}

// removeOtherKind plans to remove a file that a directory item replaces, or a directory that a file item replaces.
// It fails unless item.ReplacesOtherKind is set.
func (p *Plan) removeOtherKind(item *ImportItem, old *catalog.Node) error {
	if !item.ReplacesOtherKind {
		return errOtherKind(old)
	}
	err := p.remove(old)
	if tree.Refused(err) {
		item.BlockingDirectory = old.Entity
	}
	return err
}

// updateItemMetadata plans the file metadata of an item whose node already exists, and updates the item's Outcome.
func (p *Plan) updateItemMetadata(item *ImportItem) error {
	changed, err := p.updateMetadata(item.Entity, item.Attributes, item.ReplacedMembers, item.Outcome == Updated)
	if !changed || item.Outcome != Unchanged {
		return err
	}
	old, err := p.tx.Attribute(item.Entity, attributes.NameFile)
	item.Outcome = MetadataAdded
	if attributes.Changed(old, attributes.Renew(old, item.Attributes, item.ReplacedMembers, false)) {
		item.Outcome = Updated
	}
	return err
}

// updateMetadata plans the file metadata of an existing node, and reports whether the metadata changes.
func (p *Plan) updateMetadata(entity int64, value []byte, speaks attributes.Members, newContent bool) (changed bool, err error) {
	if value == nil {
		return false, nil
	}
	old, err := p.state().Attribute(entity, attributes.NameFile)
	if err != nil {
		return false, err
	}
	if old != nil {
		if value = attributes.Renew(old, value, speaks, newContent); bytes.Equal(old, value) {
			return false, nil
		}
	}
	p.add(catalog.JSONFact(entity, attributes.NameFile, value))
	return true, nil
}

// errOtherKind returns the refusal to turn a file into a directory, or a directory into a file.
func errOtherKind(old *catalog.Node) error {
	if old.File {
		return tree.Refuse(tree.OtherKind, "is a directory, and a file in the database")
	}
	return tree.Refuse(tree.OtherKind, "is a file, and a directory in the database")
}

// maxMoveCandidates is how many existing files with the same content are considered as the source of a move.
const maxMoveCandidates = 16

// moveDetector recognizes the new files of an import that are existing files under a new path.
type moveDetector struct {
	plan     *Plan
	moves    *MoveDetection
	touched  map[int64]bool // the nodes that this plan has already matched or changed
	replaced []int64        // the nodes that were removed to make way for an item of the other kind
}

// tryMove plans a new file as the move of a file with the same content whose old path has disappeared, and reports
// whether it found such a file. All empty files have the same content, so they are never treated as moved.
func (m *moveDetector) tryMove(item *ImportItem, parent int64) (bool, error) {
	if m.moves == nil {
		return false, nil
	}
	payload, found, err := m.plan.tx.Payload(item.Digest)
	if err != nil || !found || payload.Size == 0 {
		return false, err
	}
	var files []int64
	err = m.plan.tx.FilesWithPayload(payload.ID, 0, func(entity int64) bool {
		files = append(files, entity)
		return len(files) < maxMoveCandidates
	})
	if err != nil {
		return false, err
	}
	for _, entity := range files {
		if m.touched[entity] || m.plan.movedOrRemoved[entity] {
			continue
		}
		path, inside, err := m.relativePath(entity)
		if err != nil {
			return false, err
		}
		if inside && m.moves.IsGoneFromSource(path) {
			item.MovedFrom = path
			return true, m.planMove(item, entity, parent)
		}
	}
	return false, nil
}

// relativePath returns the path of a file relative to the import's directory, and whether the file lies beneath
// that directory.
func (m *moveDetector) relativePath(entity int64) (path string, inside bool, err error) {
	n, err := tree.Node(&m.plan.tx.View, entity)
	if err != nil {
		return "", false, err
	}
	names := []string{n.Name}
	err = tree.Climb(&m.plan.tx.View, n.Parent, func(n *catalog.Node) error {
		if inside = inside || n.Entity == m.moves.Directory; !inside {
			names = append(names, n.Name)
		}
		return nil
	})
	inside = inside || m.moves.Directory == catalog.Root
	for i, j := 0, len(names)-1; i < j; i, j = i+1, j-1 {
		names[i], names[j] = names[j], names[i]
	}
	return strings.Join(names, "/"), inside, err
}

// planMove plans to move the existing file entity to the item's directory and name.
func (m *moveDetector) planMove(item *ImportItem, entity, parent int64) error {
	n, err := tree.Node(&m.plan.tx.View, entity)
	if err != nil {
		return err
	}
	m.touched[entity] = true
	if n.Parent != parent {
		m.plan.add(catalog.IntFact(entity, catalog.AttributeParent, parent))
	}
	if n.Name != item.Name {
		m.plan.add(catalog.TextFact(entity, catalog.AttributeName, item.Name))
	}
	item.Entity, item.Revision, item.Outcome = entity, n.Revision, Moved
	return m.plan.updateItemMetadata(item)
}

// SetDirectoryAttributes plans attributes for a directory that an import goes into, as a Put sets them. isNew says that this
// plan makes the directory.
func (p *Plan) SetDirectoryAttributes(entity int64, isNew bool, changes []Change) (err error) {
	earlier := len(p.facts)
	if isNew {
		err = p.changeAttributes(entity, nil, changes, replaceValue)
	} else {
		err = p.setAttributes(entity, changes, replaceValue)
	}
	for i, fact := range slices.Backward(p.facts[:earlier]) {
		if fact.Entity == entity { // the facts of one entity must be adjacent
			p.facts = slices.Insert(p.facts[:earlier], i+1, slices.Clone(p.facts[earlier:])...)
			break
		}
	}
	return err
}
