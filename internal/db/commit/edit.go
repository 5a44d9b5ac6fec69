package commit

import (
	"cmp"
	"fmt"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Verb is the operation that an edit performs. Guests send the numeric values to the holder, so the values must not
// change.
type Verb byte

// The verbs. Require and all later verbs change nothing: they only check a condition, and refuse the write if it
// fails.
const (
	Put                   Verb = iota + 1 // creates a file, or replaces a file's content
	Mkdir                                 // creates a directory, unless it exists
	Move                                  // moves a node, as rename(2) does
	Remove                                // removes a node
	Patch                                 // merges attributes
	Require                               // checks that a node exists
	RequireFree                           // checks that no node exists at the target
	Stat                                  // checks that a node, or its absence, is as a batch read it
	List                                  // checks that a directory's children are as a batch read them
	Glob                                  // checks that a pattern matches the same nodes as when a batch read it
	RequireUnchangedDirs                  // checks that the entries of Directories are unchanged since the revision Expected
	Page                                  // checks that a range of a directory's children is as a batch read it
	RequireUnchangedTrees                 // checks that all nodes beneath Directories are unchanged since the revision Expected
)

// Target identifies a node: by its path, by its entity, or by its name and its parent's entity.
type Target struct {
	// Entity is the node from which Names are resolved. It is the root for a path.
	Entity int64
	// Under, if not zero, is the one-based position of an earlier edit in the list. That edit's node is used
	// instead of Entity.
	Under int
	Names []string
	// ByPath is true if the caller gave Path. Error messages then mention paths instead of entities.
	ByPath bool
	Path   string
}

// Edit is one change of the tree, or one precondition. The caller must have validated its fields. It is plain data,
// so a guest can send it to the holder.
type Edit struct {
	Verb Verb
	At   Target
	To   Target // the destination of a Move

	// Expected is the revision that the node at At must have; zero allows any.
	Expected int64
	// ExpectedEntity is the entity that the node at At must have. It is checked only together with Expected, and
	// zero allows any entity.
	ExpectedEntity int64
	// New makes the edit fail if its destination already exists.
	New bool
	// MaxParents is how many missing parent directories Put and Mkdir may create.
	MaxParents int
	// ExistingParents is how many directories at the start of the path must already exist. Put and Mkdir do not
	// create them.
	ExistingParents int
	// Changes are new attribute values. Patch merges them into the old values. Put and Mkdir replace the old
	// values.
	Changes []Change

	// Digest identifies the content of a Put. The payload must already be published, unless Brings is set, which
	// means that this write publishes it.
	Digest digest.Digest
	Brings bool
	Size   int64 // the content's size in bytes; set only with Brings
	// Copied is true if the file is written by a copy or an undo. Retention then does not count the write in a
	// series of puts.
	Copied bool
	// File is the value of the attribute attributes.NameFile for Put and Mkdir, as compact JSON.
	// Nil keeps the node's metadata, except the fields that describe its old content.
	File []byte
	// Speaks lists the metadata fields that this edit replaces. A listed field that File lacks is removed.
	Speaks attributes.Members

	// The options of Remove. Part lets a recursive removal stop when the commit is full; see [Result.Unfinished].
	Recursive, Part, IfExists, OnlyFile, OnlyDirectory bool

	// A Page covers the first Limit children whose names sort after After. A Limit of zero means all such children.
	After string
	Limit int
	// Seen is the fingerprint of the result that a Stat, List, Page or Glob got when the batch read it; see
	// [Staging.Read].
	Seen Fingerprint
	// Directories lists the entities of the directories that RequireUnchangedDirs or RequireUnchangedTrees checks,
	// ascending.
	Directories []int64
}

// MayVisitManyNodes reports whether the work of planning the edit can grow with the size of the tree.
func (e *Edit) MayVisitManyNodes() bool {
	switch e.Verb {
	case Put, Mkdir, Move, Patch, Require, RequireFree, Stat:
		return false
	case Remove:
		return e.Recursive
	default:
		return true
	}
}

// planEdit plans one edit. It returns the edit's node as it will be after the commit, except for its revision.
func (p *Plan) planEdit(e *Edit) (catalog.Node, error) {
	switch e.Verb {
	case Put:
		return p.put(e)
	case Mkdir:
		return p.mkdir(e)
	case Move:
		return p.move(e)
	case Remove:
		return catalog.Node{}, p.planRemove(e)
	case Patch:
		return p.patch(e)
	case Require:
		return e.requireNode(p.readRecorder())
	case RequireFree:
		return catalog.Node{}, p.requireFree(&e.At)
	case Stat, List, Page, Glob:
		return catalog.Node{}, p.recheck(e)
	case RequireUnchangedDirs, RequireUnchangedTrees:
		p.reads.Everything = true
		return catalog.Node{}, e.requireUnchanged(&p.tx.View)
	}
	return catalog.Node{}, tree.Refuse(tree.Invalid, "edits of kind %d are unknown", e.Verb)
}

// refusalError returns a refusal whose message names the target and continues with why.
func (t *Target) refusalError(reason tree.Reason, why string) error {
	switch {
	case t.ByPath:
		return tree.Refuse(reason, "path %s: %s", tree.Quote(t.Path), why)
	case len(t.Names) == 0:
		return tree.Refuse(reason, "entity %d %s", t.Entity, why)
	}
	return tree.Refuse(reason, "name %s in directory %d: %s", tree.Quote(t.name()), t.Entity, why)
}

// name returns the last element of the target's names.
func (t *Target) name() string { return t.Names[len(t.Names)-1] }

// errWrongKind returns the refusal for a file where a directory is required, or for a directory where a file is
// required.
func (t *Target) errWrongKind(n *catalog.Node) error {
	if n.File {
		return t.refusalError(tree.NotDirectory, "is not a directory")
	}
	return t.refusalError(tree.IsDirectory, "is a directory")
}

// errNameTaken returns the refusal for a target whose name is already used by the node by.
func (t *Target) errNameTaken(by *catalog.Node) error {
	if t.ByPath {
		return t.refusalError(tree.Taken, "already exists")
	}
	return t.refusalError(tree.Taken, fmt.Sprintf("is taken by entity %d", by.Entity))
}

// find resolves a target as far as it exists, and reports whether the whole target exists. It fails if the starting
// entity is missing, or if the path leads through a file.
func (t *Target) find(v tree.Nodes) (at tree.Prefix, there bool, err error) {
	switch {
	case t.ByPath:
		at, err = tree.Find(v, t.Path, t.Names)
	case len(t.Names) == 0:
		at.Node, err = tree.Node(v, t.Entity)
	default:
		if err := tree.Directory(v, "parent", t.Entity); err != nil {
			return at, false, err
		}
		at.Node, there, err = v.Child(t.Entity, t.name())
		if !there {
			return tree.Prefix{Node: catalog.Node{Entity: t.Entity}}, false, err
		}
		at.Depth = 1
	}
	return at, err == nil && at.Depth == len(t.Names), err
}

// checkExpected checks the node n, which was found at the edit's target, against Expected and ExpectedEntity. cause
// is the error of the lookup, if it failed. cause is returned unless the check gives a more specific error.
func (e *Edit) checkExpected(n *catalog.Node, cause error) error {
	t, revision := &e.At, e.Expected
	switch {
	case revision == 0:
	case tree.Refused(cause) && t.ByPath:
		why := fmt.Sprintf("had revision %d and is gone; read it again before retrying", revision)
		return &tree.RefusedError{Reason: tree.Stale, Message: t.refusalError(tree.Stale, why).Error(), Gone: tree.ReasonOf(cause)}
	case cause == nil && n.Revision != revision:
		return t.refusalError(tree.Stale, fmt.Sprintf("has revision %d, not %d; read it again before retrying", n.Revision, revision))
	case cause == nil && e.ExpectedEntity != 0 && n.Entity != e.ExpectedEntity:
		return t.refusalError(tree.Stale, "another file or directory has taken its place; read it again before retrying")
	}
	return cause
}

// requireNode returns the node at the edit's target. It fails if the node is missing, or does not match Expected
// and ExpectedEntity.
func (e *Edit) requireNode(v tree.Nodes) (catalog.Node, error) {
	n, err := e.At.Node(v)
	return n, e.checkExpected(&n, err)
}

// Node returns the node that the target identifies. It returns a refusal if there is no such node.
func (t *Target) Node(v tree.Nodes) (catalog.Node, error) {
	at, there, err := t.find(v)
	if err == nil && !there {
		err = tree.Absent(t.Path, t.Names, at.Depth)
	}
	return at.Node, err
}

// requireFree refuses if a node exists at the target.
func (p *Plan) requireFree(t *Target) error {
	n, err := p.lookUp(t)
	if tree.Refused(err) {
		return nil
	}
	return cmp.Or(err, t.errNameTaken(&n))
}
