package history

// The plan of an undo.
//
// The problem: later commits may have moved, saved or removed what the undone commit touched. Their work must stay,
// and must block the undo only where it has changed the same thing.
//
// So each node has three states: before the commit, after it, and now. Its content, its name, its directory and each of
// its attributes go back separately. What is back already is left alone, which lets an interrupted undo be planned again.
//
// Invariant: the plan only reads, from fixed revisions. Every conflict is known before the first edit is made.
//
// Steps:
//
//  1. Pair each node's states before and after the commit.
//  2. Follow each node to the present (package follow).
//  3. Children first, decide which present nodes are removed, rewritten or moved.
//  4. Parents first, find a place for each node that moves or comes back (undo_places.go).

import (
	"cmp"
	"maps"
	"path"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/treepath"
	"github.com/stardustdb/stardust/internal/history/follow"
	"github.com/stardustdb/stardust/internal/history/reads"
	"github.com/stardustdb/stardust/internal/nodes"
)

// undoneNode is a file or directory that the undone commit has changed. All paths are absolute.
type undoneNode struct {
	nodeStep
	// before is nil if the commit has created the node, and after if the commit has removed it.
	before, after *stardust.Entry
	// isBackup marks a node that a later save has set aside. Only its attributes go back.
	isBackup bool
	// leavesDirectory is true if the undo takes the node out of its present directory.
	leavesDirectory bool
}

// undoPlan is one attempt to plan an undo.
type undoPlan struct {
	follow.Follower
	*undoneCommit
	now   stardust.Tree
	top   string // the absolute path of the scope
	guard AttributeGuard

	nodes     []*undoneNode
	byPresent map[int64]*undoneNode
	// followedDirectories is a cache of presentDirectory.
	followedDirectories map[int64]*stardust.Record

	conflicts []Conflict
	// removedSince has the nodes whose content or place cannot go back, since they are gone. They block nothing else.
	removedSince []Conflict
}

// steps returns what the undo must do, or the error that refuses it.
func (u *undoPlan) steps() ([]*nodeStep, error) {
	u.pairBeforeAndAfter()
	u.followNodes()
	present := slices.SortedFunc(maps.Values(u.byPresent), func(a, b *undoneNode) int {
		return treepath.Compare(b.present.Path, a.present.Path)
	})
	for _, n := range present {
		n.result = new(*n.present)
		if n.before == nil {
			u.planRemoval(n)
		} else {
			u.planContentAndAttributes(n)
			u.planMove(n)
		}
	}
	steps := placeNodes(u)
	if len(steps) == 0 && len(u.conflicts) == 0 {
		u.conflicts = u.removedSince
	}
	if u.Err == nil && len(u.conflicts) > 0 {
		return nil, changedSinceError(u.conflicts)
	}
	return steps, u.Err
}

// entryIn returns a node of a tree with its path. node may be nil.
func (u *undoPlan) entryIn(tree stardust.Tree, node *stardust.Record) *stardust.Entry {
	if node == nil {
		return nil
	}
	return &stardust.Entry{Path: u.PathOf(tree, node.Parent) + "/" + node.Name, Record: *node}
}

// pairBeforeAndAfter fills u.nodes with each changed node's states before and after the commit. A node that
// the commit has replaced by a new one, as a save or a swap does, is one node.
func (u *undoPlan) pairBeforeAndAfter() {
	created := make(map[int64]*undoneNode)
	var removed []*stardust.Entry
	for _, c := range u.changes {
		entry := &stardust.Entry{Path: u.top + c.Path, Record: c.Record}
		n := &undoneNode{after: entry}
		switch c.Action {
		case Removed:
			removed = append(removed, entry)
			continue
		case Created:
			created[c.Record.Entity] = n
		default:
			n.before = u.entryIn(u.before, u.NodeOrNil(u.before.Get(c.Record.Entity)))
			if n.before == nil { // another writer has created the node during the run
				u.addConflictAt(entry.Path, "changed it", didCreate)
				continue
			}
			u.keepForeignChanges(&n.before.Record, &c.Record)
		}
		u.nodes = append(u.nodes, n)
	}
	for _, old := range removed {
		var heir *undoneNode
		if len(created) > 0 {
			heir = created[u.replacementOf(old)]
		}
		if heir != nil && heir.before == nil {
			heir.before = old
		} else {
			u.nodes = append(u.nodes, &undoneNode{before: old})
		}
	}
	for _, n := range u.nodes {
		if n.before != nil && u.contested[n.before.Record.Entity] || n.after != nil && u.contested[n.after.Record.Entity] {
			u.addConflict(n, "changed it during the run")
		}
	}
}

// replacementOf returns the entity that may stand for a removed node after the commit, or zero.
func (u *undoPlan) replacementOf(old *stardust.Entry) int64 {
	var swapped int64
	if u.NodeOrNil(u.after.Get(old.Record.Entity)) == nil { // or the node has only left the scope
		swapped = u.SuccessorInSwap(old.Record.Entity, u.revision)
	}
	if swapped != 0 || old.Record.Kind != stardust.KindFile {
		return swapped
	}
	saved := u.NodeOrNil(nodes.Resolve(u.after, old.Path))
	if saved == nil || saved.Kind != stardust.KindFile {
		return 0
	}
	return saved.Entity
}

// followNodes finds the present node of each node that the commit has left in the tree.
func (u *undoPlan) followNodes() {
	var displaced []*undoneNode
	for _, n := range u.nodes {
		if n.after == nil {
			continue
		}
		same := u.NodeOrNil(u.now.Get(n.after.Record.Entity))
		isAt := func(e *stardust.Entry) bool {
			return same != nil && e != nil && reads.SlotOf(same) == reads.SlotOf(&e.Record)
		}
		isInPlace := isAt(n.after) || isAt(n.before)
		if !isInPlace || !u.setPresentNode(n, same) {
			displaced = append(displaced, n)
		}
	}
	for _, n := range displaced {
		present, backups := u.Follow(n.after.Record.Entity, u.revision)
		u.setPresentNode(n, present)
		for _, node := range backups {
			backup := &undoneNode{before: n.before, after: n.after, isBackup: true}
			if n.before != nil && u.setPresentNode(backup, node) {
				u.nodes = append(u.nodes, backup)
			}
		}
	}
	u.pairSavedNodes()
	for _, n := range displaced {
		if n.present == nil {
			u.planMissingNode(n)
		}
	}
}

// setPresentNode records node as the present form of the changed node n, and reports whether it has. It
// refuses a node that is nil, outside the scope, or matched with another already.
func (u *undoPlan) setPresentNode(n *undoneNode, node *stardust.Record) bool {
	present := u.entryIn(u.now, node)
	if present == nil || u.byPresent[node.Entity] != nil || !u.isInScope(present.Path) {
		return false
	}
	n.present, u.byPresent[node.Entity] = present, n
	return true
}

func (u *undoPlan) isInScope(at string) bool { return at != u.top && isWithin(at, u.top) }

// planMissingNode plans the undo for a changed node that is missing from the present tree. A later node at
// its path stands for the missing one if nothing tells them apart.
func (u *undoPlan) planMissingNode(n *undoneNode) {
	after := &n.after.Record
	other := u.NodeOrNil(nodes.Resolve(u.now, n.after.Path))
	isReplaced := other != nil && other.Entity > u.revision && other.Kind == after.Kind && u.byPresent[other.Entity] == nil
	if isReplaced && n.before == nil { // an earlier part of this undo may have brought back what the path had
		former := u.NodeOrNil(nodes.Resolve(u.before, n.after.Path))
		isReplaced = former == nil || !follow.SameKindAndContent(former, other)
	}
	switch {
	case isReplaced && u.AreAlike(other, after):
		u.setPresentNode(n, other)
	case isReplaced && n.action() == didPatch:
		u.planPatchOfReplaced(n, other)
	case n.action() == didPatch:
	case isReplaced && after.Kind == stardust.KindFile:
		u.addConflict(n, "replaced it")
	case n.before != nil && n.before.Record.Entity != after.Entity && n.before.Path == n.after.Path && !u.isWorkOnMount():
		n.after = nil // the file that the commit has replaced comes back; on a mount, that was a save of the removed file
	case n.before != nil:
		u.removedSince = append(u.removedSince, Conflict{n.after.Path[len(u.top):], n.action(), didRemove})
	}
}

// planPatchOfReplaced plans the undo of an attribute change whose node has since been replaced by
// other. If other has the same explicit attributes, it counts as the same file. If it has only some
// of the values that the commit wrote, that is a conflict, since nobody can tell.
func (u *undoPlan) planPatchOfReplaced(n *undoneNode, other *stardust.Record) {
	before := u.Attributes(nodes.Attributes(u.before, n.before.Record.Entity)).Explicit()
	after := u.Attributes(nodes.Attributes(u.after, n.after.Record.Entity)).Explicit()
	present := u.Attributes(nodes.Attributes(u.now, other.Entity)).Explicit()
	isStillThere := func(name string) bool { return after[name] != nil && slices.Equal(after[name], present[name]) }
	switch {
	case len(after) > 0 && after.Equal(present):
		u.setPresentNode(n, other)
	case slices.ContainsFunc(attributes.DifferingNames(before, after), isStillThere):
		u.addConflict(n, "replaced it")
	}
}

// action says what the commit did to the node.
func (n *undoneNode) action() string {
	switch {
	case n.before == nil:
		return didCreate
	case n.after == nil:
		return didRemove
	case n.before.Record.Digest != n.after.Record.Digest:
		return didWrite
	case reads.SlotOf(&n.before.Record) != reads.SlotOf(&n.after.Record):
		return didMove
	}
	return didPatch
}

// addConflict records a conflict. later says what later commits did to the node.
func (u *undoPlan) addConflict(n *undoneNode, later string) {
	u.addConflictAt(cmp.Or(n.present, n.after, n.before).Path, n.action(), later)
}

func (u *undoPlan) addConflictAt(at, undone, later string) {
	if !u.isInScope(at) {
		at = u.top + "/"
	}
	u.conflicts = append(u.conflicts, Conflict{at[len(u.top):], undone, later})
}

// attributeMergeFor returns the merge that takes back the commit's changes of a present node's attributes.
func (u *undoPlan) attributeMergeFor(n *undoneNode) attributes.Merge {
	m := attributes.Merge{Present: u.Attributes(nodes.Attributes(u.now, n.present.Record.Entity))}
	if n.before != nil {
		m.Wanted = u.Attributes(nodes.Attributes(u.before, n.before.Record.Entity))
	}
	if n.after == nil {
		m.Wanted = m.Wanted.Explicit()
		return m
	}
	m.Base = u.Attributes(nodes.Attributes(u.after, n.after.Record.Entity))
	isSuccessor := n.before != nil && n.present.Record.Entity != n.after.Record.Entity
	for _, name := range attributes.NamesIn(m.Base, m.Wanted) {
		wentWithOldNode := isSuccessor && m.Base[name] != nil && m.Present[name] == nil
		if wentWithOldNode || u.foreign[nodeField{n.after.Record.Entity, name}] {
			m.Base.Put(name, m.Wanted[name])
		}
	}
	return m
}

// planRemoval removes a node that the commit has created. A directory that others have used since stays.
func (u *undoPlan) planRemoval(n *undoneNode) {
	present, m := &n.present.Record, u.attributeMergeFor(n)
	var later string
	switch {
	case present.Digest != n.after.Record.Digest:
		later = didWrite
	case !m.Base.Explicit().Equal(m.Present.Explicit()):
		later = didPatch
	case present.Name != n.after.Record.Name || !u.isInDirectoryOf(n.present, n.after):
		later = didMove
	}
	switch {
	case present.Kind == stardust.KindDirectory && (later != "" || !u.becomesEmpty(present.Entity)):
	case later != "":
		u.addConflict(n, later)
	default:
		n.result, n.leavesDirectory, n.changedAttributes = nil, true, attributes.NamesIn(m.Present)
	}
}

func (u *undoPlan) becomesEmpty(directory int64) bool {
	for child, err := range u.now.Children(directory) {
		u.Fail(err)
		n := u.byPresent[child.Entity]
		if n == nil || !n.leavesDirectory {
			return false
		}
	}
	return true
}

// planContentAndAttributes plans to restore the content and attributes that a node had before the undone commit.
func (u *undoPlan) planContentAndAttributes(n *undoneNode) {
	content, origin := &n.present.Record, attributes.PresentContent
	if n.after != nil && !n.isBackup {
		origin = attributes.MergeContent(n.after.Record.Digest, n.before.Record.Digest, content.Digest)
	}
	if origin == attributes.WantedContent {
		content = &n.before.Record
	}
	m := withoutProtected(u.attributeMergeFor(n), u.guard, content.Kind)
	merged, conflicts := m.Result(origin)
	switch {
	case origin == attributes.ContentConflict:
		u.addConflict(n, didWrite)
	case len(conflicts) > 0:
		u.addConflict(n, describeAttributeChange(conflicts))
	default:
		n.rewrite(content, m.Present, merged)
	}
}

// planMove decides whether a present node gets its former name, and whether it goes to its former directory.
func (u *undoPlan) planMove(n *undoneNode) {
	if n.isBackup {
		return
	}
	before, after, present := &n.before.Record, &n.after.Record, &n.present.Record
	isRenamed, isReparented := before.Name != after.Name, !u.isSameDirectory(before.Parent, after.Parent)
	hasThirdName := isRenamed && present.Name != after.Name && present.Name != before.Name
	hasThirdParent := isReparented && !u.isInDirectoryOf(n.present, n.after) && !u.isInDirectoryOf(n.present, n.before)
	if hasThirdName || hasThirdParent {
		u.addConflict(n, didMove)
		return
	}
	if isRenamed {
		n.result.Record.Name = before.Name
	}
	n.leavesDirectory = isReparented && present.Parent != before.Parent
	n.moves = n.leavesDirectory || n.result.Record.Name != present.Name
}

// isSameDirectory reports whether an entity from before the undone commit and one from after it stand for one directory.
// They differ if a swap of names has made the directory anew.
func (u *undoPlan) isSameDirectory(before, after int64) bool {
	if before == after || before == 0 || after == 0 {
		return before == after
	}
	return u.NodeOrNil(u.after.Get(before)) == nil && u.SuccessorInSwap(before, u.revision) == after
}

// isInDirectoryOf reports whether a present node is in the directory that an earlier node was in.
func (u *undoPlan) isInDirectoryOf(present, earlier *stardust.Entry) bool {
	if present.Record.Parent == earlier.Record.Parent || path.Dir(present.Path) == path.Dir(earlier.Path) {
		return true
	}
	directory := u.presentDirectory(earlier.Record.Parent)
	return directory != nil && directory.Entity == present.Record.Parent
}

// presentDirectory follows a directory to the present. It returns nil if that is not beneath the scope's path.
func (u *undoPlan) presentDirectory(entity int64) *stardust.Record {
	directory, isKnown := u.followedDirectories[entity]
	if !isKnown {
		directory, _ = u.Follow(entity, u.revision)
		if directory != nil && !u.isInScope(u.PathOf(u.now, directory.Entity)) {
			directory = nil
		}
		u.followedDirectories[entity] = directory
	}
	return directory
}
