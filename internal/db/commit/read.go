package commit

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/readset"
)

// A batch that reads is serializable.
//
// The problem: a batch reads one snapshot with its own edits over it, and locks nothing. When it commits,
// it must be as if it had read the tree of that moment.
//
// Invariant: each read is an edit of the list, at the place where it was made, and has a fingerprint of
// what it found.
//
// Steps:
//
//  1. A read plans the edits so far on the snapshot, looks at the result, and joins the list.
//  2. The commit plans the whole list on the latest tree. At each read it looks again, and refuses unless
//     it finds the same. So it sees a node that has changed, one that has appeared, and a path that leads elsewhere.
//  3. The commit notes what was read, so that a replay on another replica can check it too.
//
// Reads beyond MaxReads do not join the list. One last edit stands for them all: it refuses if any entry has
// changed in a directory that the batch has looked into, for a read or for an edit.

// Fingerprint stands for what a read has found.
type Fingerprint [16]byte

// Found is the answer to a read.
type Found struct {
	Node     catalog.Node
	Children []catalog.Node // of a List or a Page, in name order; or the matches of a Glob, with their paths as names
	// Absent says why there is no node, or no directory to list.
	Absent error
}

// Staging is a snapshot with the edits of a batch over it. It belongs to one goroutine at a time.
type Staging struct {
	overlay *overlay
	next    int64
	checked int64 // the revision up to which no purge has changed a read
}

// NewStaging returns that of a revision.
func NewStaging(revision int64) *Staging {
	return &Staging{overlay: newOverlay(nil, revision+1), next: revision + 1, checked: revision}
}

// Read answers a read that follows some edits, and sets its Seen. The view must be of the staging's revision, and the
// edits must begin with those of the last call. The refusal of one of the edits is an [*EditError], which ends the staging.
func (s *Staging) Read(v *catalog.View, edits []Edit, read *Edit) (Found, error) {
	if err := s.Stage(v, edits); err != nil {
		return Found{}, err
	}
	found, seen, err := s.plan(v).read(read)
	read.Seen = seen
	return found, err
}

// Coarsen begins the staging anew, so that [Staging.Coarse] can stand for the reads from now on.
func (s *Staging) Coarsen() {
	s.overlay, s.next = newOverlay(nil, s.overlay.firstNew), s.overlay.firstNew
	s.overlay.entered = make(map[int64]bool)
}

// Coarse returns the edit that checks all reads since Coarsen, or none if that was not called.
func (s *Staging) Coarse() []Edit {
	if s.overlay.entered == nil {
		return nil
	}
	return []Edit{{Verb: AsBefore, Expected: s.overlay.firstNew - 1, Directories: slices.Sorted(maps.Keys(s.overlay.entered))}}
}

// Advance returns the staging of the same edits at the later revision of a view. It refuses as their commit would.
func (s *Staging) Advance(v *catalog.View, revision int64, edits []Edit) (*Staging, error) {
	for _, coarse := range s.Coarse() {
		if err := coarse.requireAsBefore(v); err != nil {
			return nil, err
		}
	}
	later := NewStaging(revision)
	later.overlay.entered = s.overlay.entered
	p := later.plan(v)
	p.staging = false
	err := p.stage(edits)
	later.next = p.next
	return later, err
}

// Stage is the part of Read that lays the edits over the snapshot.
func (s *Staging) Stage(v *catalog.View, edits []Edit) error {
	p := s.plan(v)
	err := p.stage(edits)
	s.next = p.next
	return err
}

func (s *Staging) plan(v *catalog.View) *Plan {
	s.overlay.tables = v
	return &Plan{tx: &catalog.Tx{View: *v}, next: s.next, overlay: s.overlay, staging: true}
}

// CheckPurges repeats a batch's reads after a purge, which takes its files from the snapshot too. If one
// finds something else now, it returns a refusal of reason Stale. The view must be of the staging's revision.
func (s *Staging) CheckPurges(v *catalog.View, edits []Edit) error {
	purge, err := v.At(catalog.Live).Annotation(catalog.AttributePurge)
	if err != nil || purge.Revision <= s.checked {
		return err
	}
	s.checked = purge.Revision
	again := NewStaging(s.overlay.firstNew - 1)
	for i, read := range edits {
		if read.Verb < Stat {
			continue
		}
		_, err := again.Read(v, edits[:i], &read)
		if err != nil {
			return err
		}
		if read.Seen != edits[i].Seen {
			return read.At.refuse(tree.Stale, "a purge has changed it since it was read; run the transaction again")
		}
	}
	return nil
}

// Tree returns the staged tree. It is valid as long as the view of the last Read.
func (s *Staging) Tree() tree.State { return s.overlay }

// IsNew reports whether the edits have made an entity. Its commit may give it another.
func (s *Staging) IsNew(entity int64) bool { return entity >= s.overlay.firstNew }

// IsEdited reports whether the edits have made or changed a node.
func (s *Staging) IsEdited(entity int64) bool { return s.overlay.nodes[entity] != nil }

// read looks at what a Stat, a List, a Page or a Glob names.
func (p *Plan) read(e *Edit) (found Found, seen Fingerprint, err error) {
	if e.Verb != Glob {
		found.Node, err = p.lookUp(&e.At)
	}
	if err == nil && e.lists() && found.Node.File {
		err = e.At.wrongKind(&found.Node)
	}
	hash := sha256.New()
	add := func(n *catalog.Node) {
		var entity int64 // those of new nodes depend on what others commit
		if !p.isNew(n.Entity) {
			entity = n.Entity
		}
		numbers := [3]int64{entity, n.Revision, int64(len(n.Name))}
		_ = binary.Write(hash, binary.LittleEndian, numbers[:]) // a hash never fails
		hash.Write([]byte(n.Name))
	}
	switch {
	case tree.Refused(err):
		found.Absent, err = err, nil
		hash.Write([]byte{byte(tree.ReasonOf(found.Absent))})
	case err != nil:
	case e.Verb == Stat:
		add(&found.Node)
	default:
		if e.Verb == Glob {
			found.Children, err = p.glob(e.At.Names)
		} else {
			found.Children, err = p.page(found.Node.Entity, e.After, e.Limit)
		}
		slices.SortFunc(found.Children, func(a, b catalog.Node) int { return cmp.Compare(a.Name, b.Name) })
		if e.Limit > 0 {
			found.Children = found.Children[:min(e.Limit, len(found.Children))]
		}
		for i := range found.Children {
			add(&found.Children[i])
		}
	}
	return found, Fingerprint(hash.Sum(nil)), err
}

func (e *Edit) lists() bool { return e.Verb == List || e.Verb == Page }

// page returns some children of a directory, in no order. The first limit that follow a name are among them, or
// all for zero. A replay depends on the whole directory, since a commit's notes must hold no name.
func (p *Plan) page(directory int64, after string, limit int) (children []catalog.Node, err error) {
	p.reads.Listed = append(p.reads.Listed, directory)
	stored := 0
	err = p.state().Children(directory, after, func(n *catalog.Node) bool {
		children = append(children, *n)
		if p.overlay == nil || p.overlay.nodes[n.Entity] == nil { // the edited ones come first, whatever their names
			stored++
		}
		return limit == 0 || stored < limit
	})
	return children, err
}

// MaxReads is how many paths and listed names of a batch are checked one by one.
const MaxReads = 100_000

// recheck plans a read.
func (p *Plan) recheck(e *Edit) error {
	if p.staging {
		return nil // the snapshot is the same
	}
	_, seen, err := p.read(e)
	if err != nil || seen == e.Seen {
		return err
	}
	if e.Verb == Glob {
		return e.At.refuse(tree.Stale, "another writer has changed what it matches; run the transaction again")
	}
	if e.lists() {
		return e.At.refuse(tree.Stale, "another writer has changed what is in it since it was listed; run the transaction again")
	}
	return e.At.refuse(tree.Stale, "another writer has changed it since it was read; run the transaction again")
}

// requireAsBefore plans an AsBefore.
func (e *Edit) requireAsBefore(v *catalog.View) error {
	stale := tree.Refuse(tree.Stale, "another writer has changed a directory that the transaction has looked into; run it again")
	purge, err := v.Annotation(catalog.AttributePurge) // it leaves no trace of its nodes
	if err == nil && (purge.Revision > e.Expected || v.Readable(e.Expected) != nil) {
		return stale
	}
	changed := make(map[int64]bool)
	err = cmp.Or(err, v.Transactions(e.Expected+1, func(t *catalog.Transaction) bool {
		for i := range t.Facts {
			changed[t.Facts[i].Entity] = true
		}
		return true
	}))
	for entity := range changed {
		for _, view := range []*catalog.View{v, v.At(e.Expected)} {
			n, found, failed := view.Node(entity)
			_, isEntered := slices.BinarySearch(e.Directories, n.Parent)
			if found && isEntered {
				return stale
			}
			err = cmp.Or(err, failed)
		}
	}
	return err
}

func (p *Plan) isNew(entity int64) bool { return p.overlay != nil && entity >= p.overlay.firstNew }

// recorder is the tree of a plan, and adds its lookups to the plan's reads.
type recorder struct {
	tree.Nodes
	plan *Plan
}

func (p *Plan) recorder() recorder { return recorder{p.state(), p} }

// Child implements tree.Nodes.
func (r recorder) Child(parent int64, name string) (catalog.Node, bool, error) {
	n, found, err := r.Nodes.Child(parent, name)
	if found {
		r.plan.reads.Nodes = append(r.plan.reads.Nodes, n.Entity)
		r.plan.ways = append(r.plan.ways, parent)
	} else {
		r.plan.relyOnFree(parent, name)
	}
	return n, found, err
}

// relyOnFree remembers that the batch depends on no other writer taking a name.
func (p *Plan) relyOnFree(parent int64, name string) {
	p.reads.Absent = append(p.reads.Absent, readset.NewName(parent, name))
}

// lookUp returns the node at a path, and remembers the dependency.
func (p *Plan) lookUp(t *Target) (catalog.Node, error) {
	return tree.At(p.recorder(), t.Path, t.Names)
}

// maxNoted bounds each list in the notes of a batch.
const maxNoted = 4096

// noteBatch says that the planned changes belong together, and what they depend on. The nodes are those of
// its edits. carried may be nil.
func (p *Plan) noteBatch(nodes []catalog.Node, carried *readset.Set) {
	s := &p.reads
	if carried != nil {
		s.Add(carried)
	}
	for i := range nodes {
		if nodes[i].File && nodes[i].Revision != 0 {
			s.Nodes = append(s.Nodes, nodes[i].Entity)
		}
	}
	relied := distinct(slices.DeleteFunc(s.Nodes, func(entity int64) bool { return entity == catalog.Root || p.isNew(entity) }))
	slices.SortFunc(s.Absent, readset.Name.Compare)
	s.Absent = slices.Compact(s.Absent)
	if len(s.Absent) > maxNoted { // the listing of a new directory stands for all names that it lacked
		for _, name := range s.Absent {
			if p.isNew(name.Parent) {
				s.Listed = append(s.Listed, name.Parent)
			}
		}
		s.Absent = slices.DeleteFunc(s.Absent, func(name readset.Name) bool { return p.isNew(name.Parent) })
	}
	s.Listed = distinct(s.Listed)
	if max(len(relied), len(s.Listed), len(s.Absent)) > maxNoted {
		*s = readset.Set{Everything: true}
	}
	text, _ := json.Marshal(relied[:min(len(relied), maxNoted)]) // never fails for numbers
	p.Annotate(readset.NodesAnnotation, text)
	if s.Everything || len(s.Listed)+len(s.Absent) > 0 || !p.changesAll(relied) {
		text, _ := json.Marshal(s) // as above
		p.Annotate(readset.Annotation, text)
	}
}

// changesAll reports whether the plan changes each of some nodes, or has only passed through it. Its changes
// then tell a replay what it has read, even after a forget has dropped its notes.
func (p *Plan) changesAll(entities []int64) bool {
	told := slices.Clone(p.ways)
	for i := range p.facts {
		told = append(told, p.facts[i].Entity)
	}
	told = distinct(told)
	return !slices.ContainsFunc(entities, func(entity int64) bool {
		_, found := slices.BinarySearch(told, entity)
		return !found
	})
}

// distinct returns some entities in order, and each once. The result is not nil.
func distinct(entities []int64) []int64 {
	entities = append([]int64{}, entities...)
	slices.Sort(entities)
	return slices.Compact(entities)
}

// anyDepth is the part of a pattern that matches any number of names, or none.
const anyDepth = "**"

// glob returns the nodes whose paths match the parts of a pattern, with those paths as their names.
func (p *Plan) glob(parts []string) (matches []catalog.Node, err error) {
	type step struct {
		entity int64
		part   int
	}
	taken := make(map[step]bool) // several anyDepth reach a node in several ways
	var follow func(n catalog.Node, at string, part int)
	follow = func(n catalog.Node, at string, part int) {
		if err != nil || taken[step{n.Entity, part}] {
			return
		}
		taken[step{n.Entity, part}] = true
		if part == len(parts) {
			n.Name = at
			matches = append(matches, n)
			return
		}
		next := part + 1
		if parts[part] == anyDepth {
			follow(n, at, next)
			next = part
		}
		var children []catalog.Node
		if err == nil && !n.File {
			children, err = p.matching(n.Entity, parts[part])
		}
		for _, child := range children {
			follow(child, path.Join(at, child.Name), next)
		}
	}
	follow(catalog.Node{}, "/", 0)
	return matches, err
}

// matching returns the children of a directory that match one part of a pattern, which is well formed.
func (p *Plan) matching(directory int64, part string) (matches []catalog.Node, _ error) {
	if !strings.ContainsAny(part, `*?[\`) {
		n, found, err := p.recorder().Child(directory, part)
		if found {
			matches = append(matches, n)
		}
		return matches, err
	}
	children, err := p.page(directory, "", 0)
	for i := range children {
		isMatch, _ := path.Match(part, children[i].Name)
		if isMatch {
			matches = append(matches, children[i])
		}
	}
	return matches, err
}
