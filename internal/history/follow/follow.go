// Package follow answers, for undo, merge and replay, which node is a file now.
//
// A file keeps its entity through writes and moves. It gets a new one in three ways:
//
//   - An editor saves it as a new node.
//   - It is removed, and an undo, a restore or a program brings it back.
//   - A transaction swaps its name with that of another node, and so has to make one of them anew.
//
// No commit records the second case. So a new node in the place of a removed one continues that node if it begins with
// the content and the explicit attributes of one of its versions. Each successor has a greater entity, so a search ends.
package follow

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/history/reads"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Follower finds the present nodes of earlier files and directories. The history must be pinned.
type Follower struct {
	reads.Keeper
	ctx context.Context //nolint:containedctx // a follower lives only as long as one call
	db  *stardust.DB
	now stardust.Tree

	swapped       map[int64]int64                    // a cache of SuccessorInSwap
	newParents    map[int64]map[string][]int64       // a cache of newParentsOf, by revision
	annotations   map[int64]map[string]bool          // a cache of HasAnnotation, by revision
	firstVersions map[reads.Slot][]nodes.PathVersion // a cache of arrivals
}

// New returns a Follower to the tree now. Only one goroutine may use it.
func New(ctx context.Context, db *stardust.DB, now stardust.Tree) Follower {
	return Follower{
		ctx: ctx, db: db, now: now, newParents: make(map[int64]map[string][]int64),
		swapped: make(map[int64]int64), annotations: make(map[int64]map[string]bool), firstVersions: make(map[reads.Slot][]nodes.PathVersion),
	}
}

// tree returns the tree of a snapshot that was just looked up.
func (f *Follower) tree(at *stardust.Snapshot, err error) stardust.Tree {
	f.Fail(err)
	if err != nil {
		return f.now
	}
	return at.Tree().WithContext(f.ctx)
}

// Follow returns the present node of the file or directory that was entity at a revision, or nil if that is gone.
// backups are earlier nodes of the file that saves have left under other names.
func (f *Follower) Follow(entity, since int64) (present *stardust.Record, backups []*stardust.Record) {
	for ; entity != 0 && f.Err == nil; entity = f.Successor(entity, since) {
		if present != nil {
			backups = append(backups, present)
		}
		present = f.NodeOrNil(f.now.Get(entity))
	}
	return present, backups
}

// Successor returns the entity that has taken over as the same file or directory from entity after
// a revision, or zero.
func (f *Follower) Successor(entity, since int64) int64 {
	present := f.NodeOrNil(f.now.Get(entity))
	if present != nil && present.Revision <= since { // nothing has happened to the node since
		return 0
	}
	versions := f.versionsOf(entity)
	if versions == nil {
		return 0
	}
	last := &versions[len(versions)-1]
	if last.Removed && f.SuccessorInSwap(entity, last.Until) != 0 {
		return f.swapped[entity]
	}
	for i, v := range versions {
		leavesSlot := v.Removed || i+1 < len(versions) && reads.SlotOf(&versions[i+1].Record) != reads.SlotOf(&v.Record)
		if v.Until <= since || !leavesSlot || v.Kind != stardust.KindFile {
			continue
		}
		later := f.nodesArrivedAt(v.Parent, v.Name, v.Until)
		left := nodes.PathVersion{Record: v.Record, Until: v.Until, Removed: v.Removed}
		check := NewSaveCheck(f.db, f.now)
		isSave := len(later) > 0 && check.IsSave(left, later[0], since)
		f.Fail(check.Err)
		returnsToFirstName := entity > since && !v.Removed && reads.SlotOf(&versions[i+1].Record) == reads.SlotOf(&versions[0].Record)
		isUndoneSave := returnsToFirstName && len(later) > 0 && later[0].Since == v.Until && later[0].Record.Entity > v.Revision
		if isSave || isUndoneSave { // the undo of a save moves the temporary file back, and makes the file anew
			return later[0].Record.Entity
		}
	}
	return f.successorAfterRemoval(versions)
}

// versionsOf returns the versions of a node, or nil if all are forgotten or purged.
func (f *Follower) versionsOf(entity int64) []stardust.Version {
	versions, err := nodes.History(f.now, entity)
	if !errors.Is(err, stardust.StatusNotFound) {
		f.Fail(err)
	}
	return versions
}

// nodesArrivedAt returns the first version of each node that has come to a path beneath a directory, from a revision on.
func (f *Follower) nodesArrivedAt(directory int64, path string, from int64) []nodes.PathVersion {
	all, isKnown := f.firstVersions[reads.Slot{Parent: directory, Name: path}]
	if !isKnown {
		past, err := nodes.HistoryOfPath(f.now, directory, path)
		f.Fail(err)
		for _, stay := range SplitIntoStays(past.Versions()) {
			all = append(all, stay[0])
		}
		f.firstVersions[reads.Slot{Parent: directory, Name: path}] = all
	}
	first, _ := slices.BinarySearchFunc(all, from, func(v nodes.PathVersion, revision int64) int { return cmp.Compare(v.Since, revision) })
	return all[first:]
}

// successorAfterRemoval returns the entity under which a removed node was created again, or zero.
// versions are those of the removed node.
func (f *Follower) successorAfterRemoval(versions []stardust.Version) int64 {
	last := versions[len(versions)-1]
	if !last.Removed {
		return 0
	}
	path := f.PathOf(f.tree(f.db.KeptBefore(last.Until)), last.Entity)
	for _, came := range slices.Concat(f.nodesArrivedAt(last.Parent, last.Name, last.Until), f.nodesArrivedAt(0, path, last.Until)) {
		isNew := came.Record.Entity > last.Until // entities and revisions come from one sequence
		if isNew && f.matchesAnyVersion(&came.Record, versions) || f.hasInheritedAttributes(&came, &last) {
			return came.Record.Entity
		}
	}
	return 0
}

// hasInheritedAttributes reports whether a gateway has given a node the attributes of a removed one. A gateway knows of more saves than
// the versions show.
func (f *Follower) hasInheritedAttributes(came *nodes.PathVersion, old *stardust.Version) bool {
	if came.Record.Entity <= old.Entity {
		return false
	}
	inherited := f.ExplicitAttributesOf(&came.Record)
	if len(inherited) == 0 || !inherited.Equal(f.ExplicitAttributesOf(&old.Record)) {
		return false
	}
	own, err := reads.Written(nodes.Attributes(f.tree(f.db.KeptBefore(came.Since)), came.Record.Entity))
	if !f.Succeeded(err) { // any other writer may have chosen the same attributes for a new file
		return f.HasAnnotation(came.Since, catalog.AttributeBurst)
	}
	return len(own.Explicit()) == 0
}

// SuccessorInSwap returns the new entity of a node that a swap of names has removed and created
// again in a revision, or zero. In a swap each node takes the place of the next, so the successor
// ends the chain that begins at the node's place.
func (f *Follower) SuccessorInSwap(entity, revision int64) int64 {
	known, isKnown := f.swapped[entity]
	if isKnown {
		return known
	}
	f.swapped[entity] = 0 // also ends a recursion
	s := swap{revision: revision, before: f.tree(f.db.KeptBefore(revision)), after: f.tree(f.db.KeptFrom(revision))}
	s.old = f.NodeOrNil(s.before.Get(entity))
	f.swapped[entity] = f.endOfChain(&s, s.old, 0)
	return f.swapped[entity]
}

// swap is a commit that has removed the node old, perhaps to make it anew.
type swap struct {
	revision      int64
	before, after stardust.Tree
	old           *stardust.Record
}

// endOfChain follows a swap from a place that it has vacated, and returns the successor of s.old, or zero. A place within
// s.old itself is now within that successor, so each directory that could be the successor is then tried as assumed.
func (f *Follower) endOfChain(s *swap, vacated *stardust.Record, assumed int64) int64 {
	for seen := make(map[int64]bool); vacated != nil && !seen[vacated.Entity]; { // a wrong assumption may lead in a circle
		seen[vacated.Entity] = true
		parent := vacated.Parent
		switch {
		case parent == s.old.Entity && assumed == 0:
			for _, made := range f.newParentsOf(s, vacated.Name) {
				if f.endOfChain(s, vacated, made) == made {
					return made
				}
			}
			return 0
		case parent == s.old.Entity:
			parent = assumed
		case parent != 0 && f.NodeOrNil(s.after.Get(parent)) == nil:
			parent = cmp.Or(f.SuccessorInSwap(parent, s.revision), parent)
		}
		heir := f.NodeOrNil(s.after.Lookup(parent, vacated.Name))
		if heir == nil {
			break
		}
		formerly := f.NodeOrNil(s.before.Get(heir.Entity))
		if formerly == nil && vacated != s.old && heir.Kind == s.old.Kind && f.isRecreatedBySwap(s.old, heir, s.before, s.after) {
			return heir.Entity
		}
		vacated = formerly
	}
	return 0
}

// newParentsOf returns the directories that a commit has made, and into which it has moved a node under a name.
func (f *Follower) newParentsOf(s *swap, name string) []int64 {
	if f.newParents[s.revision] == nil {
		t, err := reads.CommitAt(f.db, s.revision)
		f.Fail(err)
		byName := make(map[string][]int64)
		for _, fact := range t.Facts {
			if fact.Attribute != catalog.AttributeParent || f.NodeOrNil(s.before.Get(fact.Entity)) == nil {
				continue
			}
			moved := f.NodeOrNil(s.after.Get(fact.Entity))
			if moved != nil && moved.Parent != 0 && f.NodeOrNil(s.before.Get(moved.Parent)) == nil {
				byName[moved.Name] = append(byName[moved.Name], moved.Parent)
			}
		}
		f.newParents[s.revision] = byName
	}
	return f.newParents[s.revision][name]
}

// isRecreatedBySwap reports whether made is the node old, removed and created again by a swap of names. A
// rotation looks similar, but removes the oldest node and makes a new one. A commit records the
// files that it remakes. A remade directory has the children of the old one.
func (f *Follower) isRecreatedBySwap(old, made *stardust.Record, before, after stardust.Tree) bool {
	if old.Kind == stardust.KindFile {
		return f.HasAnnotation(made.Revision, tree.RemadeAnnotation(made.Entity))
	}
	hasLostChildren := false
	for child, err := range before.Children(old.Entity) {
		f.Fail(err)
		kept := f.NodeOrNil(after.Get(child.Entity))
		if kept != nil && kept.Parent == made.Entity {
			return true
		}
		hasLostChildren = hasLostChildren || kept == nil
	}
	return !hasLostChildren || f.AreAlike(old, made)
}

// HasAnnotation reports whether a commit has written an attribute of the root.
func (f *Follower) HasAnnotation(revision int64, name string) bool {
	if f.annotations[revision] == nil {
		t, err := reads.CommitAt(f.db, revision)
		f.Fail(err)
		f.annotations[revision] = make(map[string]bool)
		for _, fact := range t.Facts {
			if fact.Entity == 0 {
				f.annotations[revision][fact.Attribute] = true
			}
		}
	}
	return f.annotations[revision][name]
}

func (f *Follower) matchesAnyVersion(node *stardust.Record, versions []stardust.Version) bool {
	return slices.ContainsFunc(versions, func(v stardust.Version) bool { return f.AreAlike(node, &v.Record) })
}

// AreAlike reports whether two versions have the same kind, content and explicit attributes.
func (f *Follower) AreAlike(a, b *stardust.Record) bool {
	return SameKindAndContent(a, b) && f.ExplicitAttributesOf(a).Equal(f.ExplicitAttributesOf(b))
}

// ExplicitAttributesOf returns the explicit attributes of a node's version.
func (f *Follower) ExplicitAttributesOf(version *stardust.Record) attributes.Set {
	return f.Attributes(nodes.Attributes(f.tree(f.db.KeptFrom(version.Revision)), version.Entity)).Explicit()
}

// SameKindAndContent reports whether two nodes have the same kind and content.
func SameKindAndContent(a, b *stardust.Record) bool { return a.Kind == b.Kind && a.Digest == b.Digest }
