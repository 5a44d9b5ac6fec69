package commit

import (
	"cmp"
	"fmt"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Verb says what an edit does. Guests send these numbers.
type Verb byte

// The verbs. Those from Require on change nothing, and only refuse.
const (
	Put         Verb = iota + 1 // makes a file, or gives one new content
	Mkdir                       // makes a directory, unless it exists
	Move                        // as rename(2) does
	Remove                      // removes a node
	Patch                       // merges attributes
	Require                     // wants a node
	RequireFree                 // wants none
	Stat                        // wants the node, or the absence, that a batch has read
	List                        // wants the children that a batch has read
	Glob                        // wants the nodes that a pattern has matched
	AsBefore                    // wants the entries of some directories as they were at the revision Expected
	Page                        // wants the children in a range that a batch has read
)

// Target names a node: by its path, by its entity, or by its name in the directory of an entity.
type Target struct {
	// Entity is where Names begin. It is the root for a path.
	Entity int64
	// Under, unless it is zero, is the position of an earlier edit, from 1. Its node takes the place of Entity.
	Under int
	Names []string
	// ByPath says that the caller gave Path. Refusals then speak of paths, and not of entities.
	ByPath bool
	Path   string
}

// Edit is one change of the tree, or one condition. The caller has checked its form. It is plain data,
// so a guest can send it.
type Edit struct {
	Verb Verb
	At   Target
	To   Target // of Move

	// Expected is the revision that the node at At must have; zero allows any.
	Expected int64
	// ExpectedEntity, with Expected, is the entity that it must have too; zero allows any.
	ExpectedEntity int64
	// New refuses to replace a node, or to accept one that exists.
	New bool
	// MaxParents is how many missing directories Put and Mkdir may make on the way.
	MaxParents int
	// ExistingParents is how many directories at the start of the path they must not make.
	ExistingParents int
	// Changes are attributes. Patch merges them, and Put and Mkdir replace them.
	Changes []Change

	// Digest is the content of Put. It must be published, unless Brings says that this write publishes it.
	Digest digest.Digest
	Brings bool
	Size   int64 // with Brings
	// Copied says that the file is part of a copy or an undo, and so of no series of puts.
	Copied bool
	// File is the value of the attribute attributes.NameFile for Put and Mkdir, as compact JSON.
	// Nil keeps the node's metadata, except the fields that describe its old content.
	File []byte
	// Speaks lists the metadata fields that this edit replaces. Those that File lacks are removed.
	Speaks attributes.Members

	// The options of Remove. Part lets it stop when the commit is full: see [Result.Unfinished].
	Recursive, Part, IfExists, OnlyFile, OnlyDirectory bool

	// A Page has the first Limit children whose names follow After. A Limit of zero means all.
	After string
	Limit int
	// Seen is what Stat, List, Page or Glob has found; see [Staging.Read].
	Seen Fingerprint
	// Directories are the entities that AsBefore is about, in order.
	Directories []int64
}

// plan returns the node that an edit is about, as it will be except for its revision.
func (p *Plan) plan(e *Edit) (catalog.Node, error) {
	switch e.Verb {
	case Put:
		return p.put(e)
	case Mkdir:
		return p.mkdir(e)
	case Move:
		return p.move(e)
	case Remove:
		return catalog.Node{}, p.delete(e)
	case Patch:
		return p.patch(e)
	case Require:
		return e.require(p.recorder())
	case RequireFree:
		return catalog.Node{}, p.requireFree(&e.At)
	case Stat, List, Page, Glob:
		return catalog.Node{}, p.recheck(e)
	case AsBefore:
		p.reads.Everything = true
		return catalog.Node{}, e.requireAsBefore(&p.tx.View)
	}
	return catalog.Node{}, tree.Refuse(tree.Invalid, "edits of kind %d are unknown; upgrade the process that holds the database", e.Verb)
}

func (t *Target) refuse(reason tree.Reason, why string) error {
	switch {
	case t.ByPath:
		return tree.Refuse(reason, "path %s: %s", tree.Quote(t.Path), why)
	case len(t.Names) == 0:
		return tree.Refuse(reason, "entity %d %s", t.Entity, why)
	}
	return tree.Refuse(reason, "name %s in directory %d: %s", tree.Quote(t.name()), t.Entity, why)
}

func (t *Target) name() string { return t.Names[len(t.Names)-1] }

// wrongKind refuses a node where one of the other kind must be.
func (t *Target) wrongKind(n *catalog.Node) error {
	if n.File {
		return t.refuse(tree.NotDirectory, "is not a directory")
	}
	return t.refuse(tree.IsDirectory, "is a directory")
}

func (t *Target) taken(by *catalog.Node) error {
	if t.ByPath {
		return t.refuse(tree.Taken, "already exists")
	}
	return t.refuse(tree.Taken, fmt.Sprintf("is taken by entity %d", by.Entity))
}

// find follows a target as far as it exists, and reports whether that is all of it. It refuses an
// entity that is missing, and a file on the way.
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

// expect compares what was found at an edit's target with the node that it expects. cause says why
// there is no node to compare, if so.
func (e *Edit) expect(n *catalog.Node, cause error) error {
	t, revision := &e.At, e.Expected
	switch {
	case revision == 0:
	case tree.Refused(cause) && t.ByPath:
		why := fmt.Sprintf("had revision %d and is gone; read it again before retrying", revision)
		return &tree.RefusedError{Reason: tree.Stale, Message: t.refuse(tree.Stale, why).Error(), Gone: tree.ReasonOf(cause)}
	case cause == nil && n.Revision != revision:
		return t.refuse(tree.Stale, fmt.Sprintf("has revision %d, not %d; read it again before retrying", n.Revision, revision))
	case cause == nil && e.ExpectedEntity != 0 && n.Entity != e.ExpectedEntity:
		return t.refuse(tree.Stale, "another file or directory has taken its place; read it again before retrying")
	}
	return cause
}

// require returns the node at an edit's target, which must be as the edit expects.
func (e *Edit) require(v tree.Nodes) (catalog.Node, error) {
	n, err := e.At.Node(v)
	return n, e.expect(&n, err)
}

// Node returns the node that a target names, or refuses.
func (t *Target) Node(v tree.Nodes) (catalog.Node, error) {
	at, there, err := t.find(v)
	if err == nil && !there {
		err = tree.Absent(t.Path, t.Names, at.Depth)
	}
	return at.Node, err
}

func (p *Plan) requireFree(t *Target) error {
	n, err := p.lookUp(t)
	if tree.Refused(err) {
		return nil
	}
	return cmp.Or(err, t.taken(&n))
}
