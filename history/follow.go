package history

// Which node is a file now?
//
// A file keeps its entity through writes and moves. It gets a new one in three ways:
//
//   - An editor saves it as a new node.
//   - It is removed, and an undo, a restore or a program brings it back.
//   - A transaction swaps its name with that of another node, and so has to make one of them anew.
//
// No commit records the second case. So a new node in the place of a removed one continues that node if it begins with
// the content and the explicit attributes of one of its versions. Each successor has a greater entity, so a search ends.

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// readErrorKeeper remembers the first error of the many reads of a plan. A failed read finds nothing, so the plan goes on, and
// its caller must check err before it uses the plan.
type readErrorKeeper struct{ err error }

// succeeded reports whether a read has succeeded. The absence of a node is no error.
func (r *readErrorKeeper) succeeded(err error) bool {
	isBeneathFile := errors.Is(err, stardust.StatusInvalidArgument)
	if !isAbsent(err) && !isBeneathFile {
		r.fail(err)
	}
	return err == nil
}

func (r *readErrorKeeper) fail(err error) { r.err = cmp.Or(r.err, err) }

// nodeOrNil returns the result of a read of a node, or nil.
func (r *readErrorKeeper) nodeOrNil(record stardust.Record, err error) *stardust.Record {
	if !r.succeeded(err) {
		return nil
	}
	return &record
}

// attributes returns the result of a read of a node's attributes. The map is never nil.
func (r *readErrorKeeper) attributes(document *stardust.Document, err error) attributeMap {
	all, err := writtenAttributes(document, err)
	r.fail(err)
	return withoutNulls(all)
}

// pathOf returns the absolute path of a node that the tree has.
func (r *readErrorKeeper) pathOf(tree stardust.Tree, entity int64) string {
	at, err := pathIn(tree, entity)
	r.fail(err)
	return at
}

// slot is a name in a directory.
type slot struct {
	parent int64
	name   string
}

func slotOf(r *stardust.Record) slot { return slot{r.Parent, r.Name} }

// nodeFollower finds the present nodes of earlier files and directories. The history must be pinned.
type nodeFollower struct {
	readErrorKeeper
	ctx context.Context //nolint:containedctx // a follower lives only as long as one call
	db  *stardust.DB
	now stardust.Tree

	swapped       map[int64]int64                 // a cache of successorInSwap
	annotations   map[int64]map[string]bool       // a cache of hasAnnotation, by revision
	firstVersions map[slot][]stardust.PathVersion // a cache of arrivals
}

func newNodeFollower(ctx context.Context, db *stardust.DB, now stardust.Tree) nodeFollower {
	return nodeFollower{
		ctx: ctx, db: db, now: now,
		swapped: make(map[int64]int64), annotations: make(map[int64]map[string]bool), firstVersions: make(map[slot][]stardust.PathVersion),
	}
}

// tree returns the tree of a snapshot that was just looked up.
func (f *nodeFollower) tree(at *stardust.Snapshot, err error) stardust.Tree {
	f.fail(err)
	if err != nil {
		return f.now
	}
	return at.Tree().WithContext(f.ctx)
}

// follow returns the present node of the file or directory that was entity at a revision, or nil if that is gone.
// backups are earlier nodes of the file that saves have left under other names.
func (f *nodeFollower) follow(entity, since int64) (present *stardust.Record, backups []*stardust.Record) {
	for ; entity != 0 && f.err == nil; entity = f.successor(entity, since) {
		if present != nil {
			backups = append(backups, present)
		}
		present = f.nodeOrNil(f.now.Get(entity))
	}
	return present, backups
}

// successor returns the entity that has taken over as the same file or directory from entity after
// a revision, or zero.
func (f *nodeFollower) successor(entity, since int64) int64 {
	versions, err := f.now.History(entity)
	if !f.succeeded(err) {
		return 0
	}
	last := &versions[len(versions)-1]
	if last.Removed && f.successorInSwap(entity, last.Until) != 0 {
		return f.swapped[entity]
	}
	for i, v := range versions {
		leavesSlot := v.Removed || i+1 < len(versions) && slotOf(&versions[i+1].Record) != slotOf(&v.Record)
		if v.Until <= since || !leavesSlot || v.Kind != stardust.KindFile {
			continue
		}
		later := f.nodesArrivedAt(v.Parent, v.Name, v.Until)
		left := stardust.PathVersion{Record: v.Record, Until: v.Until, Removed: v.Removed}
		check := saveCheck{db: f.db, tree: f.now}
		isSave := len(later) > 0 && check.isSave(left, later[0], since)
		f.fail(check.err)
		returnsToFirstName := entity > since && !v.Removed && slotOf(&versions[i+1].Record) == slotOf(&versions[0].Record)
		isUndoneSave := returnsToFirstName && len(later) > 0 && later[0].Since == v.Until && later[0].Record.Entity > v.Revision
		if isSave || isUndoneSave { // the undo of a save moves the temporary file back, and makes the file anew
			return later[0].Record.Entity
		}
	}
	return f.successorAfterRemoval(versions)
}

// nodesArrivedAt returns the first version of each node that has come to a path beneath a directory, from a revision on.
func (f *nodeFollower) nodesArrivedAt(directory int64, path string, from int64) []stardust.PathVersion {
	all, isKnown := f.firstVersions[slot{directory, path}]
	if !isKnown {
		past, err := f.now.PathHistory(directory, path)
		f.fail(err)
		for _, stay := range splitIntoStays(past.Versions()) {
			all = append(all, stay[0])
		}
		f.firstVersions[slot{directory, path}] = all
	}
	first, _ := slices.BinarySearchFunc(all, from, func(v stardust.PathVersion, revision int64) int { return cmp.Compare(v.Since, revision) })
	return all[first:]
}

// successorAfterRemoval returns the entity under which a removed node was created again, or zero.
// versions are those of the removed node.
func (f *nodeFollower) successorAfterRemoval(versions []stardust.Version) int64 {
	last := versions[len(versions)-1]
	if !last.Removed {
		return 0
	}
	path := f.pathOf(f.tree(f.db.KeptBefore(last.Until)), last.Entity)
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
func (f *nodeFollower) hasInheritedAttributes(came *stardust.PathVersion, old *stardust.Version) bool {
	if came.Record.Entity <= old.Entity {
		return false
	}
	inherited := f.explicitAttributesOf(&came.Record)
	if len(inherited) == 0 || !equalAttributes(inherited, f.explicitAttributesOf(&old.Record)) {
		return false
	}
	own, err := readWrittenAttributes(f.tree(f.db.KeptBefore(came.Since)), came.Record.Entity)
	if !f.succeeded(err) { // any other writer may have chosen the same attributes for a new file
		return f.hasAnnotation(came.Since, catalog.AttributeBurst)
	}
	return len(explicitAttributes(own)) == 0
}

// successorInSwap returns the new entity of a node that a swap of names has removed and created
// again in a revision, or zero. In a swap each node takes the place of the next, so the successor
// ends the chain that begins at the node's place.
func (f *nodeFollower) successorInSwap(entity, revision int64) int64 {
	known, isKnown := f.swapped[entity]
	if isKnown {
		return known
	}
	f.swapped[entity] = 0 // also ends a recursion
	before, after := f.tree(f.db.KeptBefore(revision)), f.tree(f.db.KeptFrom(revision))
	old := f.nodeOrNil(before.Get(entity))
	for vacated := old; vacated != nil; {
		parent := vacated.Parent
		if parent != 0 && f.nodeOrNil(after.Get(parent)) == nil {
			parent = cmp.Or(f.successorInSwap(parent, revision), parent)
		}
		heir := f.nodeOrNil(after.Lookup(parent, vacated.Name))
		if heir == nil {
			break
		}
		formerly := f.nodeOrNil(before.Get(heir.Entity))
		if formerly == nil && vacated != old && heir.Kind == old.Kind && f.isRecreatedBySwap(old, heir, before, after) {
			f.swapped[entity] = heir.Entity
		}
		vacated = formerly
	}
	return f.swapped[entity]
}

// isRecreatedBySwap reports whether made is the node old, removed and created again by a swap of names. A
// rotation looks similar, but removes the oldest node and makes a new one. A commit records the
// files that it remakes. A remade directory has the children of the old one.
func (f *nodeFollower) isRecreatedBySwap(old, made *stardust.Record, before, after stardust.Tree) bool {
	if old.Kind == stardust.KindFile {
		return f.hasAnnotation(made.Revision, tree.RemadeAnnotation(made.Entity))
	}
	hasLostChildren := false
	for child, err := range before.Children(old.Entity) {
		f.fail(err)
		kept := f.nodeOrNil(after.Get(child.Entity))
		if kept != nil && kept.Parent == made.Entity {
			return true
		}
		hasLostChildren = hasLostChildren || kept == nil
	}
	return !hasLostChildren || f.areAlike(old, made)
}

// hasAnnotation reports whether a commit has written an attribute of the root.
func (f *nodeFollower) hasAnnotation(revision int64, name string) bool {
	if f.annotations[revision] == nil {
		t, err := transactionAt(f.db, revision)
		f.fail(err)
		f.annotations[revision] = make(map[string]bool)
		for _, fact := range t.Facts {
			if fact.Entity == 0 {
				f.annotations[revision][fact.Attribute] = true
			}
		}
	}
	return f.annotations[revision][name]
}

func (f *nodeFollower) matchesAnyVersion(node *stardust.Record, versions []stardust.Version) bool {
	return slices.ContainsFunc(versions, func(v stardust.Version) bool { return f.areAlike(node, &v.Record) })
}

// areAlike reports whether two versions have the same kind, content and explicit attributes.
func (f *nodeFollower) areAlike(a, b *stardust.Record) bool {
	return sameKindAndContent(a, b) && equalAttributes(f.explicitAttributesOf(a), f.explicitAttributesOf(b))
}

func (f *nodeFollower) explicitAttributesOf(version *stardust.Record) attributeMap {
	return explicitAttributes(f.attributes(f.tree(f.db.KeptFrom(version.Revision)).Attributes(version.Entity)))
}

func sameKindAndContent(a, b *stardust.Record) bool { return a.Kind == b.Kind && a.Digest == b.Digest }
