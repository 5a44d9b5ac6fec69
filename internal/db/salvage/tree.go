package salvage

import (
	"bytes"
	"maps"
	"slices"
	"strconv"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// slot is a node's position in the tree: its parent directory and its name.
type slot struct {
	parent int64
	name   string
}

// node is a file or directory as the transactions so far leave it.
type node struct {
	slot
	named    bool // its name is known
	file     bool
	digest   digest.Digest
	revision int64
	// since are the latest revisions at which each part of it is known.
	since struct{ parent, name, content int64 }
	live  bool // it is in the new database, too
	// others are its attributes beyond the tree's own, as compact JSON.
	others map[string][]byte
	// lastWhole is the file as it was before it got content that is lost, or nil.
	lastWhole *node
}

// tree follows the transactions, and enforces the tree's invariants where the recovered
// data contradicts them.
type tree struct {
	events   *events
	nodes    map[int64]*node
	children map[slot]int64 // the live nodes whose slots are resolved
	// unresolved are the nodes that changed since the invariants were last enforced. Within a
	// transaction, and among forgotten revisions, they need not hold.
	unresolved []int64
	whole      func(digest.Digest) bool
	lastKept   int64 // the latest revision so far that was not forgotten

	attic     int64 // the lost and found directory, made when it is first needed
	atticName string
	made      bool

	// facts are those of the transaction under way, for the entities in order.
	facts map[int64][]catalog.Fact
	order []int64
	held  map[slot]int64 // where these entities were before it
}

func newTree(e *events, known []*catalog.Transaction, whole func(digest.Digest) bool) *tree {
	const name = "lost+found"
	t := &tree{
		events: e, nodes: make(map[int64]*node), children: make(map[slot]int64), whole: whole,
		attic: e.last + 1, atticName: name, facts: make(map[int64][]catalog.Fact), held: make(map[slot]int64),
	}
	// Its name is one that nothing in the root may ever have had.
	inRoot, named := make(map[int64]bool), make(map[string][]int64)
	for _, tr := range known {
		for _, f := range tr.Facts {
			switch text := f.Value.Bytes; {
			case f.Attribute == catalog.AttributeParent && f.Value.Kind == catalog.Int && f.Value.Int == catalog.Root:
				inRoot[f.Entity] = true
			case f.Attribute == catalog.AttributeName && bytes.HasPrefix(text, []byte(name)):
				named[string(text)] = append(named[string(text)], f.Entity)
			}
		}
	}
	for i := 2; slices.ContainsFunc(named[t.atticName], func(entity int64) bool { return inRoot[entity] }); i++ {
		t.atticName = name + "-" + strconv.Itoa(i)
	}
	return t
}

// say adds facts about an entity to the transaction under way. Of two, the later counts.
func (t *tree) say(entity int64, facts ...catalog.Fact) {
	if _, known := t.facts[entity]; !known {
		t.order = append(t.order, entity)
	}
	t.facts[entity] = append(t.facts[entity], facts...)
}

// said ends the transaction under way and returns its facts. A node leaves its slot before another node takes the
// slot, as a clone needs.
func (t *tree) said() (facts []catalog.Fact) {
	var add func(entity int64)
	add = func(entity int64) {
		own, waiting := t.facts[entity]
		delete(t.facts, entity)
		if n := t.nodes[entity]; waiting && n != nil && t.held[n.slot] != 0 {
			add(t.held[n.slot])
		}
		facts = append(facts, own...)
	}
	for _, entity := range t.order {
		add(entity)
	}
	t.order, t.held = t.order[:0], make(map[slot]int64)
	return facts
}

// isAttribute reports whether a fact is not of the tree itself.
func isAttribute(f *catalog.Fact) bool {
	switch f.Attribute {
	case catalog.AttributeParent, catalog.AttributeName, catalog.AttributeDigest:
		return false
	}
	return true
}

// apply returns the form that a transaction takes in the new database; all or parts of
// it may not apply there.
func (t *tree) apply(tr *catalog.Transaction, forgotten bool) *catalog.Transaction {
	for rest := tr.Facts; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].Entity == rest[0].Entity {
			n++
		}
		t.say(rest[0].Entity, t.change(tr.ID, rest[0].Entity, rest[:n])...)
		rest = rest[n:]
	}
	if !forgotten && !t.events.found.LogWhole {
		t.resolveSlots()
	}
	if !forgotten {
		t.lastKept = tr.ID
	}
	return &catalog.Transaction{ID: tr.ID, Time: tr.Time, Facts: t.said()}
}

// change applies the facts of one entity and returns those to write.
func (t *tree) change(revision, entity int64, facts []catalog.Fact) []catalog.Fact {
	if entity == catalog.Root {
		return facts // facts about the database as a whole, which has no slot
	}
	n := t.nodes[entity]
	if n == nil {
		n = &node{others: make(map[string][]byte)}
		t.nodes[entity] = n
	}
	before := *n
	before.others = maps.Clone(n.others)
	var removed bool
	for i := range facts {
		f := &facts[i]
		switch {
		case isAttribute(f) && f.Value.Kind == catalog.Retracted:
			delete(n.others, f.Attribute)
		case isAttribute(f):
			n.others[f.Attribute] = f.Value.Bytes
		case f.Value.Kind == catalog.Retracted:
			removed = true
		case f.Attribute == catalog.AttributeParent:
			n.parent, n.since.parent = f.Value.Int, revision
		case f.Attribute == catalog.AttributeName:
			n.name, n.named, n.since.name = string(f.Value.Bytes), true, revision
		default:
			n.file, n.digest, n.since.content = true, f.Value.Digest, revision
		}
	}
	n.revision = revision
	if removed {
		delete(t.nodes, entity)
		if !before.live {
			return nil
		}
		t.vacate(entity, before.slot)
		// A lost transaction may have removed an attribute. A count takes any attribute for proof that its node exists.
		return append(slices.Clip(facts), retractions(entity, n.others)...)
	}
	logged := *n
	t.events.complete(entity, n)
	if n.file && !t.whole(n.digest) {
		n.live = false
		if !before.live {
			return nil
		}
		if before.file && before.since.content <= t.lastKept {
			n.lastWhole = &before
		}
		t.vacate(entity, before.slot)
		return append(gone(entity, before.file), retractions(entity, before.others)...)
	}
	if !n.named {
		n.parent, n.name, n.named = t.lostAndFound(), "entity-"+strconv.FormatInt(entity, 10), true
	}
	n.live = true
	if before.live {
		t.vacate(entity, before.slot)
	}
	t.unresolved = append(t.unresolved, entity)
	if before.live && n.slot == logged.slot && n.digest == logged.digest {
		return facts // as they are
	}
	return n.facts(entity)
}

// retractions returns the facts that remove some attributes of a node.
func retractions(entity int64, attributes map[string][]byte) (facts []catalog.Fact) {
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		facts = append(facts, catalog.Retract(entity, name))
	}
	return facts
}

// fallBack gives a file whose content is lost its last whole version, and returns the revision of that.
// It returns zero if there is none.
func (t *tree) fallBack(entity int64) int64 {
	n := t.nodes[entity]
	if n.lastWhole == nil {
		return 0
	}
	n.digest, n.others, n.live = n.lastWhole.digest, n.lastWhole.others, true
	t.say(entity, n.facts(entity)...)
	t.unresolved = append(t.unresolved, entity)
	if !t.events.found.LogWhole && n.lastWhole.since.content <= t.events.missing {
		return n.lastWhole.since.content // a lost transaction may have replaced the content before the later revisions
	}
	return n.lastWhole.revision
}

// vacate frees a node's slot.
func (t *tree) vacate(entity int64, at slot) {
	if len(t.facts[entity]) == 0 {
		t.held[at] = entity
	}
	if t.children[at] == entity {
		delete(t.children, at)
	}
}

// facts returns all the facts that define a node.
func (n *node) facts(entity int64) []catalog.Fact {
	facts := []catalog.Fact{
		catalog.IntFact(entity, catalog.AttributeParent, n.parent),
		catalog.TextFact(entity, catalog.AttributeName, n.name),
	}
	if n.file {
		facts = append(facts, catalog.DigestFact(entity, catalog.AttributeDigest, n.digest))
	}
	for _, name := range slices.Sorted(maps.Keys(n.others)) {
		facts = append(facts, catalog.JSONFact(entity, name, n.others[name]))
	}
	return facts
}

// path returns where a node is.
func (t *tree) path(entity int64) string {
	text := ""
	for range len(t.nodes) + 1 {
		n := t.nodes[entity]
		if n == nil {
			break
		}
		name := n.name
		if !n.named {
			name = "entity-" + strconv.FormatInt(entity, 10)
		}
		text = "/" + name + text
		entity = n.parent
	}
	return text
}
