package history

import (
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/treepath"
	"github.com/stardustdb/stardust/internal/history/follow"
	"github.com/stardustdb/stardust/internal/history/reads"
)

// undoPlacer finds the places of the nodes that an undo moves or brings back.
//
// Such a node returns to its former path, and missing directories are made. But if the undo follows other nodes of the
// former directory to a new path, the node goes there too.
//
// A node of the resulting tree is identified by its present entity. One that the undo creates has a negative number.
type undoPlacer struct {
	*undoPlan
	byFormer map[int64]*undoneNode // by the entity before the commit
	// followed has the directories that, after the commit, lay above a node which the undo has followed.
	followed map[int64]bool
	homes    map[int64]int64 // a cache of home

	arrivals map[reads.Slot]*stardust.Record // the placed nodes
	slots    map[int64]reads.Slot            // where each placed node goes
	paths    map[int64]string                // a cache of resultPath
}

// placeNodes completes the plan's steps with their paths, and returns those that change anything.
func placeNodes(u *undoPlan) (steps []*nodeStep) {
	p := undoPlacer{
		undoPlan: u, byFormer: make(map[int64]*undoneNode), followed: make(map[int64]bool), homes: map[int64]int64{0: 0},
		arrivals: make(map[reads.Slot]*stardust.Record), slots: make(map[int64]reads.Slot), paths: map[int64]string{0: ""},
	}
	for _, n := range p.returningNodes() {
		if n.moves {
			p.moveBack(n)
		} else {
			p.recreate(n)
		}
	}
	for _, n := range u.nodes {
		if n.result != nil {
			n.result.Path = p.resultPath(n.result.Record.Entity)
		}
		if n.result != nil && n.present == nil {
			n.result.Record = uncommittedCopy(&n.result.Record)
		}
		if (n.present != nil || n.result != nil) && !n.changesNothing() {
			steps = append(steps, &n.nodeStep)
		}
	}
	return steps
}

// uncommittedCopy returns the record of a node's copy, as far as it is known before the commit.
func uncommittedCopy(r *stardust.Record) stardust.Record {
	return stardust.Record{Name: r.Name, Kind: r.Kind, Size: r.Size, Digest: r.Digest}
}

// returningNodes indexes the plan's nodes, and returns those that the undo moves back or creates
// again, parents first.
func (p *undoPlacer) returningNodes() (returning []*undoneNode) {
	for _, n := range p.nodes {
		if n.before != nil && !n.isBackup {
			p.byFormer[n.before.Record.Entity] = n
		}
		if n.present != nil {
			p.markFollowed(n.after.Record.Parent)
		}
	}
	for i := 0; i < len(p.nodes); i++ { // addChildren appends
		n := p.nodes[i]
		if n.after == nil && n.before.Record.Kind == stardust.KindDirectory {
			p.addChildren(n.before)
		}
		if n.after == nil || n.moves {
			returning = append(returning, n)
		}
	}
	slices.SortFunc(returning, func(a, b *undoneNode) int { return treepath.Compare(a.before.Path, b.before.Path) })
	return returning
}

func (p *undoPlacer) markFollowed(directory int64) {
	for directory != 0 && !p.followed[directory] {
		p.followed[directory] = true
		record, err := p.after.Get(directory)
		p.Fail(err)
		directory = record.Parent
	}
}

// addChildren adds the children of a removed directory that the commit does not name. A directory that was moved out of
// the scope has such children.
func (p *undoPlacer) addChildren(directory *stardust.Entry) {
	for child, err := range p.before.Children(directory.Record.Entity) {
		p.Fail(err)
		if err == nil && p.byFormer[child.Entity] == nil {
			n := &undoneNode{before: &stardust.Entry{Path: directory.Path + "/" + child.Name, Record: child}}
			p.nodes, p.byFormer[child.Entity] = append(p.nodes, n), n
		}
	}
}

// occupant returns the node that will have a name in a directory after the undo, as far as that is
// planned, or nil.
func (p *undoPlacer) occupant(at reads.Slot) *stardust.Record {
	if p.arrivals[at] != nil || at.Parent < 0 {
		return p.arrivals[at]
	}
	node := p.NodeOrNil(p.now.Lookup(at.Parent, at.Name))
	if node == nil {
		return nil
	}
	n := p.byPresent[node.Entity]
	if n != nil && (n.moves || n.result == nil) {
		return nil
	}
	return node
}

// place gives a node a name in a directory. It records a conflict if the name is taken.
func (p *undoPlacer) place(n *undoneNode, at reads.Slot, undone string) {
	other := p.occupant(at)
	if other != nil {
		p.addConflictAt(n.before.Path, undone, describeCreation(other.Kind))
	}
	p.arrivals[at], p.slots[n.result.Record.Entity] = &n.result.Record, at
}

func (p *undoPlacer) moveBack(n *undoneNode) {
	at := reads.SlotOf(&n.result.Record)
	if n.leavesDirectory {
		at.Parent = p.resultDirectory(n.before.Record.Parent)
	}
	p.place(n, at, "moved it away")
	n.moves = at != reads.SlotOf(&n.present.Record)
}

// recreate creates a removed node again. If the node is back already, that one gets the former explicit attributes.
func (p *undoPlacer) recreate(n *undoneNode) {
	former := &n.before.Record
	at := reads.Slot{Parent: p.resultDirectory(former.Parent), Name: former.Name}
	other := p.occupant(at)
	isUnclaimed := other != nil && other.Entity > 0 && p.byPresent[other.Entity] == nil
	switch {
	case isUnclaimed && follow.SameKindAndContent(other, former) && p.setPresentNode(n, other):
		n.result = new(*n.present)
		p.planContentAndAttributes(n)
	case other != nil && other.Kind == stardust.KindDirectory && former.Kind == other.Kind:
		p.homes[former.Entity] = other.Entity
	case isUnclaimed && p.isSuccessorOf(other, former): // the node came back, and was written since
	default:
		n.original = new(readSourceNode(p.before, *n.before))
		p.create(n, at, didRemove)
	}
}

func (p *undoPlacer) isSuccessorOf(node, former *stardust.Record) bool {
	present, _ := p.Follow(former.Entity, p.revision)
	return present != nil && present.Entity == node.Entity
}

func (p *undoPlacer) create(n *undoneNode, at reads.Slot, undone string) {
	n.result = new(*n.before)
	n.result.Record.Entity = -n.before.Record.Entity
	p.place(n, at, undone)
}

// resultDirectory returns the directory of the resulting tree that stands for a directory from before the commit.
func (p *undoPlacer) resultDirectory(former int64) int64 {
	directory, isKnown := p.homes[former]
	if !isKnown {
		directory = p.findResultDirectory(former)
		p.homes[former] = directory
	}
	return directory
}

func (p *undoPlacer) findResultDirectory(former int64) int64 {
	n := p.byFormer[former]
	if n != nil && n.result != nil {
		return n.result.Record.Entity
	}
	if p.followed[former] && p.presentDirectory(former) != nil {
		return p.presentDirectory(former).Entity
	}
	record, err := p.before.Get(former)
	p.Fail(err)
	at := reads.Slot{Parent: p.resultDirectory(record.Parent), Name: record.Name}
	other := p.occupant(at)
	if other != nil && other.Kind == stardust.KindDirectory {
		return other.Entity
	}
	missing := &undoneNode{before: p.entryIn(p.before, &record)}
	p.nodes = append(p.nodes, missing)
	p.create(missing, at, "took something out of it")
	return missing.result.Record.Entity
}

// resultPath returns the absolute path of a node in the resulting tree. It is a conflict if the node lies within itself.
func (p *undoPlacer) resultPath(entity int64) string {
	const climbing = "?" // in place of a path, while the directories above the node are visited
	known, isKnown := p.paths[entity]
	if known == climbing {
		p.addConflictAt(p.PathOf(p.now, max(entity, 0)), didMove, "moved its former directory into it")
	}
	if isKnown {
		return known
	}
	at, isPlaced := p.slots[entity]
	if !isPlaced {
		record, err := p.now.Get(entity)
		p.Fail(err)
		at = reads.SlotOf(&record)
	}
	p.paths[entity] = climbing
	p.paths[entity] = p.resultPath(at.Parent) + "/" + at.Name
	return p.paths[entity]
}
