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

	"github.com/stardustdb/stardust/internal/db/query"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/readset"
)

// A batch that reads is serializable.
//
// The problem: a batch reads one snapshot, overlaid with its own edits, and locks nothing. Its commit must behave
// as if the batch had read the tree at commit time.
//
// Invariant: each read becomes an edit in the batch's list, at the position where the read was made. That edit
// holds a fingerprint of the read's result.
//
// Steps:
//
//  1. A read plans the edits so far on the snapshot, queries the resulting tree, and is appended to the list.
//  2. The commit plans the whole list on the latest tree. It repeats each read, and refuses the batch unless the
//     result is the same. So it detects a changed node, a new node, and a path that leads to a different node.
//  3. The commit records the reads in annotations, so that a replay on another replica can check them too.
//
// Reads beyond MaxReads are not appended to the list. One final edit covers them all: it refuses the batch if any
// entry has changed in a directory that the batch accessed, for a read or for an edit. Another final edit covers the
// batch's queries: it refuses the batch if any node has changed beneath a directory that was searched.

// Fingerprint is a hash of a read's result. The commit compares it to detect that the result has changed.
type Fingerprint [16]byte

// Found is the result of a read in a batch.
type Found struct {
	Node     catalog.Node
	Children []catalog.Node // for List and Page, the children in name order; for Glob, the matches, with their paths as names
	// Absent is the reason why the node does not exist or cannot be listed. It is nil if the read succeeded.
	Absent error
}

// Staging is a snapshot overlaid with the uncommitted edits of a batch. It is not safe for concurrent use.
type Staging struct {
	overlay              *overlay
	nextID               int64
	purgesCheckedThrough int64 // no purge up to this revision has changed the result of a read
	// searchedDirs has the directories of the tables beneath which the batch's queries may have read any node.
	searchedDirs map[int64]bool
}

// NewStaging returns a Staging of the given revision, without any edits.
func NewStaging(revision int64) *Staging {
	return &Staging{overlay: newOverlay(nil, revision+1), nextID: revision + 1, purgesCheckedThrough: revision, searchedDirs: make(map[int64]bool)}
}

// Read performs read on the tree after edits, and sets read.Seen. v must be a view of the staging's revision, and
// edits must begin with the edits of the previous call. If one of the edits is refused, the error is an
// [*EditError], and the Staging must not be used again.
func (s *Staging) Read(v *catalog.View, edits []Edit, read *Edit) (Found, error) {
	if err := s.Stage(v, edits); err != nil {
		return Found{}, err
	}
	found, seen, err := s.plan(v).read(read)
	read.Seen = seen
	return found, err
}

// TrackReadsByDirectory resets the staging, and starts to track which directories are accessed. The single edit that
// [Staging.DirectoryChecks] returns then covers all later reads.
func (s *Staging) TrackReadsByDirectory() {
	s.overlay, s.nextID = newOverlay(nil, s.overlay.firstNew), s.overlay.firstNew
	s.overlay.accessedDirs = make(map[int64]bool)
}

// TrackSearch makes [Staging.DirectoryChecks] cover a query at and beneath the staged node top. The caller must also
// read top itself.
func (s *Staging) TrackSearch(top *catalog.Node) {
	switch {
	case top.File:
	case s.overlay.hasMoves: // the nodes beneath top may come from anywhere
		s.searchedDirs[catalog.Root] = true
	case !s.IsNew(top.Entity):
		s.searchedDirs[top.Entity] = true
	}
}

// DirectoryChecks returns the edits that check reads by directory: the reads since [Staging.TrackReadsByDirectory],
// and the queries of [Staging.TrackSearch]. It returns nil if there are none.
func (s *Staging) DirectoryChecks() (checks []Edit) {
	revision := s.overlay.firstNew - 1
	if s.overlay.accessedDirs != nil {
		checks = append(checks, Edit{Verb: RequireUnchangedDirs, Expected: revision, Directories: slices.Sorted(maps.Keys(s.overlay.accessedDirs))})
	}
	if len(s.searchedDirs) > 0 {
		checks = append(checks, Edit{Verb: RequireUnchangedTrees, Expected: revision, Directories: slices.Sorted(maps.Keys(s.searchedDirs))})
	}
	return checks
}

// Advance returns a new Staging with the same edits on a later revision, which v must show. It returns the refusal
// that a commit of the edits would get at that revision.
func (s *Staging) Advance(v *catalog.View, revision int64, edits []Edit) (*Staging, error) {
	for _, coarse := range s.DirectoryChecks() {
		if err := coarse.requireUnchanged(v); err != nil {
			return nil, err
		}
	}
	later := NewStaging(revision)
	later.overlay.accessedDirs, later.searchedDirs = s.overlay.accessedDirs, s.searchedDirs
	p := later.plan(v)
	p.isStaging = false
	err := p.stage(edits)
	later.nextID = p.nextID
	return later, err
}

// Stage applies to the staged tree the edits that it does not contain yet. Read does the same before it reads.
func (s *Staging) Stage(v *catalog.View, edits []Edit) error {
	p := s.plan(v)
	err := p.stage(edits)
	s.nextID = p.nextID
	return err
}

// plan returns a Plan that works on the staging's overlay, and reads the tables through v.
func (s *Staging) plan(v *catalog.View) *Plan {
	s.overlay.tables = v
	return &Plan{tx: &catalog.Tx{View: *v}, nextID: s.nextID, overlay: s.overlay, isStaging: true}
}

// CheckPurges repeats a batch's reads if there has been a new purge, because a purge deletes files even from the
// batch's snapshot. If a read now has a different result, it returns a refusal with the reason Stale. v must be a
// view of the staging's revision.
func (s *Staging) CheckPurges(v *catalog.View, edits []Edit) error {
	purge, err := v.At(catalog.LatestRevision).Annotation(catalog.AttributePurge)
	if err != nil || purge.Revision <= s.purgesCheckedThrough {
		return err
	}
	if len(s.searchedDirs) > 0 {
		return tree.Refuse(tree.Stale, "a purge may have changed what the transaction has searched; run it again")
	}
	s.purgesCheckedThrough = purge.Revision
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
			return read.At.refusalError(tree.Stale, "a purge has changed it since it was read; run the transaction again")
		}
	}
	return nil
}

// Tree returns the staged tree. It is valid only as long as the view passed to the last Read or Stage.
func (s *Staging) Tree() query.Edited { return s.overlay }

// IsNew reports whether the staged edits created the entity. The commit may give that node a different entity.
func (s *Staging) IsNew(entity int64) bool { return entity >= s.overlay.firstNew }

// IsEdited reports whether the staged edits created or changed a node.
func (s *Staging) IsEdited(entity int64) bool { return s.overlay.IsEdited(entity) }

// read performs a Stat, List, Page or Glob edit, and returns its result and the result's fingerprint.
func (p *Plan) read(e *Edit) (found Found, seen Fingerprint, err error) {
	if e.Verb != Glob {
		found.Node, err = p.lookUp(&e.At)
	}
	if err == nil && e.isListing() && found.Node.File {
		err = e.At.errWrongKind(&found.Node)
	}
	hash := sha256.New()
	add := func(n *catalog.Node) {
		var entity int64 // zero for a new node, whose entity depends on what other writers commit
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
			slices.SortFunc(found.Children, func(a, b catalog.Node) int { return cmp.Compare(a.Name, b.Name) })
		} else {
			found.Children, err = p.listPage(found.Node.Entity, e.After, e.Limit)
		}
		for i := range found.Children {
			add(&found.Children[i])
		}
	}
	return found, Fingerprint(hash.Sum(nil)), err
}

func (e *Edit) isListing() bool { return e.Verb == List || e.Verb == Page }

// listPage returns the first limit children of a directory whose names sort after after, or all such children if
// limit is zero. The whole directory is recorded as read, because a
// commit's annotations must not contain names.
func (p *Plan) listPage(directory int64, after string, limit int) (children []catalog.Node, err error) {
	p.reads.Listed = append(p.reads.Listed, directory)
	err = p.state().Children(directory, after, func(n *catalog.Node) bool {
		children = append(children, *n)
		return len(children) != limit
	})
	return children, err
}

// MaxReads is how many paths and listed names a batch checks individually at commit. Further reads are checked by
// directory.
const MaxReads = 100_000

// recheck repeats one of a batch's reads at commit time, and refuses the batch if the result has changed.
func (p *Plan) recheck(e *Edit) error {
	if p.isStaging {
		return nil // a Staging reads the same snapshot, so the result cannot differ
	}
	_, seen, err := p.read(e)
	if err != nil || seen == e.Seen {
		return err
	}
	if e.Verb == Glob {
		return e.At.refusalError(tree.Stale, "another writer has changed what it matches; run the transaction again")
	}
	if e.isListing() {
		return e.At.refusalError(tree.Stale, "another writer has changed what is in it since it was listed; run the transaction again")
	}
	return e.At.refusalError(tree.Stale, "another writer has changed it since it was read; run the transaction again")
}

// requireUnchanged checks a RequireUnchangedDirs or RequireUnchangedTrees edit. It refuses if any node that the edit
// covers may have changed since the revision e.Expected.
func (e *Edit) requireUnchanged(v *catalog.View) error {
	stale := tree.Refuse(tree.Stale, "another writer has changed a directory that the transaction has looked into; run it again")
	purge, err := v.Annotation(catalog.AttributePurge) // a purge leaves no facts about the nodes that it deletes
	if err == nil && (purge.Revision > e.Expected || v.CheckRevisionReadable(e.Expected) != nil) {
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
			isCovered, failed := e.covers(view, entity)
			if isCovered {
				return stale
			}
			err = cmp.Or(err, failed)
		}
	}
	return err
}

// covers reports whether a node lies in one of e.Directories or, for RequireUnchangedTrees, anywhere beneath one.
func (e *Edit) covers(v *catalog.View, entity int64) (bool, error) {
	n, found, err := v.Node(entity)
	if err != nil || !found {
		return false, err
	}
	_, isCovered := slices.BinarySearch(e.Directories, n.Parent)
	if isCovered || e.Verb == RequireUnchangedDirs {
		return isCovered, nil
	}
	err = tree.Climb(v, n.Parent, func(directory *catalog.Node) error {
		_, isBeneath := slices.BinarySearch(e.Directories, directory.Parent)
		isCovered = isCovered || isBeneath
		return nil
	})
	return isCovered, err
}

func (p *Plan) isNew(entity int64) bool { return p.overlay != nil && entity >= p.overlay.firstNew }

// readRecorder wraps a plan's tree, and records each lookup of a child in the plan's read set.
type readRecorder struct {
	tree.Nodes
	plan *Plan
}

func (p *Plan) readRecorder() readRecorder { return readRecorder{p.state(), p} }

// Child implements tree.Nodes.
func (r readRecorder) Child(parent int64, name string) (catalog.Node, bool, error) {
	n, found, err := r.Nodes.Child(parent, name)
	if found {
		r.plan.reads.Nodes = append(r.plan.reads.Nodes, n.Entity)
		r.plan.traversedDirs = append(r.plan.traversedDirs, parent)
	} else {
		r.plan.recordAbsent(parent, name)
	}
	return n, found, err
}

// recordAbsent records in the read set that the batch depends on a name being absent from a directory.
func (p *Plan) recordAbsent(parent int64, name string) {
	p.reads.Absent = append(p.reads.Absent, readset.NewName(parent, name))
}

// lookUp returns the node at the target's path, and records the lookup in the plan's read set.
func (p *Plan) lookUp(t *Target) (catalog.Node, error) {
	return tree.At(p.readRecorder(), t.Path, t.Names)
}

// maxAnnotatedReads bounds the length of each list in the annotations that record a batch's reads.
const maxAnnotatedReads = 4096

// annotateBatch adds the annotations that mark the planned changes as one batch, and list the reads that they
// depend on. nodes are the result nodes of the batch's edits. carried lists further reads, and may be nil.
func (p *Plan) annotateBatch(nodes []catalog.Node, carried *readset.Set) {
	s := &p.reads
	if carried != nil {
		s.Add(carried)
		if carried.OmitsImplied {
			p.omitImpliedReads(nodes)
		}
	}
	for i := range nodes {
		if nodes[i].File && nodes[i].Revision != 0 {
			s.Nodes = append(s.Nodes, nodes[i].Entity)
		}
	}
	readNodes := sortedDistinct(slices.DeleteFunc(s.Nodes, func(entity int64) bool { return entity == catalog.Root || p.isNew(entity) }))
	slices.SortFunc(s.Absent, readset.Name.Compare)
	s.Absent = slices.Compact(s.Absent)
	if len(s.Absent) > maxAnnotatedReads { // record a new directory as listed, which covers all names that were absent from it
		for _, name := range s.Absent {
			if p.isNew(name.Parent) {
				s.Listed = append(s.Listed, name.Parent)
			}
		}
		s.Absent = slices.DeleteFunc(s.Absent, func(name readset.Name) bool { return p.isNew(name.Parent) })
	}
	s.Listed = sortedDistinct(s.Listed)
	if max(len(readNodes), len(s.Listed), len(s.Absent)) > maxAnnotatedReads {
		*s = readset.Set{Everything: true}
	}
	text, _ := json.Marshal(readNodes[:min(len(readNodes), maxAnnotatedReads)]) // never fails for numbers
	p.Annotate(readset.NodesAnnotation, text)
	if s.Everything || len(s.Listed)+len(s.Absent) > 0 || !p.changesOrTraversesAll(readNodes) {
		text, _ := json.Marshal(s) // never fails for numbers
		p.Annotate(readset.Annotation, text)
	}
}

// omitImpliedReads implements [readset.Set.OmitsImplied]. nodes are the result nodes of the batch's edits.
func (p *Plan) omitImpliedReads(nodes []catalog.Node) {
	taken := make(map[readset.Name]bool)
	for i := range nodes {
		taken[readset.NewName(nodes[i].Parent, nodes[i].Name)] = true
		p.traversedDirs = append(p.traversedDirs, nodes[i].Parent)
	}
	p.reads.Absent = slices.DeleteFunc(p.reads.Absent, func(name readset.Name) bool { return taken[name] })
	p.reads.Listed = slices.DeleteFunc(p.reads.Listed, func(directory int64) bool {
		edited := p.overlay.nodes[directory]
		return edited != nil && edited.removed
	})
}

// changesOrTraversesAll reports whether the plan changes each of the entities, or only passes through it on a path.
// If so, a replay can infer the reads from the changes, even after a forget has dropped the batch's annotations.
func (p *Plan) changesOrTraversesAll(entities []int64) bool {
	covered := slices.Clone(p.traversedDirs)
	for i := range p.facts {
		covered = append(covered, p.facts[i].Entity)
	}
	covered = sortedDistinct(covered)
	return !slices.ContainsFunc(entities, func(entity int64) bool {
		_, found := slices.BinarySearch(covered, entity)
		return !found
	})
}

// sortedDistinct returns a sorted copy of entities without duplicates. The result is never nil.
func sortedDistinct(entities []int64) []int64 {
	entities = append([]int64{}, entities...)
	slices.Sort(entities)
	return slices.Compact(entities)
}

// anyDepth is the pattern element that matches any number of path elements, including none.
const anyDepth = "**"

// glob returns the nodes whose paths match the pattern elements in parts. Each node's Name is set to its path.
func (p *Plan) glob(parts []string) (matches []catalog.Node, err error) {
	type step struct {
		entity int64
		part   int
	}
	taken := make(map[step]bool) // several ** elements can reach the same node in several ways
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
			children, err = p.matchingChildren(n.Entity, parts[part])
		}
		for _, child := range children {
			follow(child, path.Join(at, child.Name), next)
		}
	}
	follow(catalog.Node{}, "/", 0)
	return matches, err
}

// matchingChildren returns the children of a directory whose names match one pattern element. The element must be
// well formed.
func (p *Plan) matchingChildren(directory int64, part string) (matches []catalog.Node, _ error) {
	if !strings.ContainsAny(part, `*?[\`) {
		n, found, err := p.readRecorder().Child(directory, part)
		if found {
			matches = append(matches, n)
		}
		return matches, err
	}
	children, err := p.listPage(directory, "", 0)
	for i := range children {
		isMatch, _ := path.Match(part, children[i].Name)
		if isMatch {
			matches = append(matches, children[i])
		}
	}
	return matches, err
}
