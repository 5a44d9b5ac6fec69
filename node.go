package stardust

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Get returns the record of a file or directory.
//
// It returns StatusInvalidArgument when the entity is not a user entity, such as
// the root's, and StatusNotFound when no node has it.
func (v Tree) Get(entity int64) (Record, error) {
	n, err := v.node(entity)
	if err != nil {
		return Record{}, err
	}
	return newRecord(&n), nil
}

// node is Get for a node.
func (v Tree) node(entity int64) (catalog.Node, error) {
	if err := v.enabled(); err != nil {
		return catalog.Node{}, withOp(opGet, err)
	}
	if err := checkEntity("entity", entity); err != nil {
		return catalog.Node{}, withOp(opGet, err)
	}
	var n catalog.Node
	err := v.look(func(view *catalog.Lookup) (err error) {
		n, err = tree.Node(view, entity)
		return err
	})
	return n, withOp(opGet, err)
}

// Lookup returns the record of a directory's child by name.
//
// It returns StatusInvalidArgument when the parent or the name is invalid or
// the parent is a file, and StatusNotFound when there is no such child or the
// parent does not exist.
func (v Tree) Lookup(parent int64, name string) (Record, error) {
	if err := v.enabled(); err != nil {
		return Record{}, withOp(opLookup, err)
	}
	if err := checkParent("parent", parent); err != nil {
		return Record{}, withOp(opLookup, err)
	}
	if err := tree.CheckName(name); err != nil {
		return Record{}, withOp(opLookup, err)
	}
	var n catalog.Node
	err := v.look(func(l *catalog.Lookup) (err error) {
		var found bool
		n, found, err = l.Child(parent, name)
		if err != nil || found {
			return err
		}
		return cmp.Or(tree.Directory(l, "parent", parent), notFound("directory %d has no child %s", parent, tree.Quote(name)))
	})
	if err != nil {
		return Record{}, withOp(opLookup, err)
	}
	return newRecord(&n), nil
}

// Children yields the records of a directory's children in name order, in bounded
// memory however many there are. All come from the revision at which iteration began,
// whatever is written meanwhile.
//
// Iteration stops at the first error: StatusInvalidArgument if the parent is invalid or
// a file, StatusNotFound if it does not exist.
func (v Tree) Children(parent int64) iter.Seq2[Record, error] { return v.ChildrenAfter(parent, "") }

// ChildrenAfter is [Tree.Children] from the first name greater than after, in byte
// order. Its cost depends only on how many records are read, unless the revision is long past.
// Then it also grows with the versions that the directory has had.
func (v Tree) ChildrenAfter(parent int64, after string) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		for page, err := range v.pages(parent, after, nil) {
			if err != nil {
				yield(Record{}, withOp(opChildren, err))
				return
			}
			for i := range page {
				if !yield(newRecord(&page[i]), nil) {
					return
				}
			}
		}
	}
}

// Described is a child of a directory with its stored file metadata.
type Described struct {
	Record
	// File is what [Tree.FileAttributes] returns, without Xattrs.
	File FileAttributes
}

// DescribedChildren is [Tree.Children] with the attributes of each child, which
// costs less than asking for them one by one.
func (v Tree) DescribedChildren(parent int64) iter.Seq2[Described, error] {
	return func(yield func(Described, error) bool) {
		var files []FileAttributes
		describe := func(view *catalog.View, page []catalog.Node) error {
			files = files[:0]
			for i := range page {
				kept, err := tree.StoredFile(view, page[i].Entity)
				if err != nil {
					return err
				}
				kept.Xattrs = nil // which may be large
				files = append(files, newFileAttributes(&kept))
			}
			return nil
		}
		for page, err := range v.pages(parent, "", describe) {
			if err != nil {
				yield(Described{}, withOp(opChildren, err))
				return
			}
			for i := range page {
				if !yield(Described{newRecord(&page[i]), files[i]}, nil) {
					return
				}
			}
		}
	}
}

// pages yields the children of a directory at one revision; see [tree.Reader.Pages].
func (v Tree) pages(parent int64, after string, describe func(*catalog.View, []catalog.Node) error) iter.Seq2[[]catalog.Node, error] {
	return func(yield func([]catalog.Node, error) bool) {
		pinned, unpin, err := v.Pin()
		defer unpin()
		if err = cmp.Or(err, checkParent("parent", parent)); err != nil {
			yield(nil, err)
			return
		}
		tree.Reader(pinned.read).Pages(parent, after, describe)(yield)
	}
}

// pin returns the same operations at a fixed revision. Unlike [Tree.Pin], it does not keep that from a forget.
func (v Tree) pin() (Tree, error) {
	err := v.readable()
	if err == nil && v.at == catalog.Live {
		v.at, err = v.db.lastRevision(v.context())
	}
	return v, err
}

// Path returns the names from the root to a node. The root's path is empty.
//
// It returns StatusInvalidArgument when the entity is not a user entity, and
// StatusNotFound when the node or one of its ancestors does not exist.
func (v Tree) Path(entity int64) ([]string, error) {
	if err := v.enabled(); err != nil {
		return nil, withOp(opPath, err)
	}
	if err := checkParent("entity", entity); err != nil {
		return nil, withOp(opPath, err)
	}
	var names []string
	err := v.look(func(view *catalog.Lookup) (err error) {
		names, err = tree.Path(view, entity)
		return err
	})
	if err != nil {
		return nil, withOp(opPath, err)
	}
	return names, nil
}

// Files returns the entities of the files that hold a payload, ascending. There
// are none when no such payload is published.
func (v Tree) Files(digest Digest) ([]int64, error) {
	var entities []int64
	err := v.read(func(view *catalog.View) error {
		p, found, err := view.Payload(digest)
		if err != nil || !found {
			return err
		}
		return view.Files(p.ID, 0, func(entity int64) bool {
			entities = append(entities, entity)
			return true
		})
	})
	if err != nil {
		return nil, withOp(opFiles, err)
	}
	return entities, nil
}

func checkEntity(member string, entity int64) error {
	if entity <= 0 {
		return invalid("%s: %d is not a user entity; they begin at 1", member, entity)
	}
	return nil
}

func checkParent(member string, entity int64) error {
	if entity < 0 {
		return invalid("%s: %d is not an entity; 0 is the root directory", member, entity)
	}
	return nil
}

// Resolve returns the record of the node at a slash-separated path, from the root;
// leading and doubled slashes don't matter. The path of the root returns a record with
// entity 0, no name and kind directory.
//
// It returns StatusNotFound, naming the first part that does not exist, and
// StatusInvalidArgument when a part that is not the last is a file, or is not a
// name.
func (v Tree) Resolve(path string) (Record, error) {
	n, err := v.find(path)
	if err != nil {
		return Record{}, err
	}
	return newRecord(&n), nil
}

// find is Resolve for a node. The root is the zero node.
func (v Tree) find(path string) (n catalog.Node, err error) {
	err = v.look(func(view *catalog.Lookup) error {
		names, err := tree.SplitPath(path)
		if err != nil {
			return err
		}
		at, err := tree.Find(view, path, names)
		if err != nil {
			return err
		}
		if at.Depth < len(names) {
			return tree.Absent(path, names, at.Depth)
		}
		n = at.Node
		return nil
	})
	return n, withOp(opLookup, err)
}

// Entry is one step of a walk.
type Entry struct {
	// Path is the node's slash-separated path relative to the start of the walk; it is
	// empty for the starting node.
	Path   string
	Record Record
}

// Walk yields the node of an entity and everything beneath it, a directory before its
// children, children in name order, all at one revision. It keeps one page of records
// per level and never recurses, so neither the depth nor the width of the tree matters.
// Errors are those of [Tree.Get] and [Tree.Children]. A StatusEvaluationFailed error
// comes with the path of the damaged node, or of the incomplete directory, and the walk
// continues after it if the caller does; a directory with damage is read into memory.
// Any other error ends it.
func (v Tree) Walk(entity int64) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		pinned, unpin, err := v.Pin()
		if err != nil {
			yield(Entry{}, withOp(opWalk, err))
			return
		}
		defer unpin()
		for step, err := range pinned.walk(entity) {
			entry := Entry{Path: step.Path}
			if err == nil {
				entry.Record = newRecord(step.Node)
			}
			if !yield(entry, withOp(opWalk, err)) {
				return
			}
		}
	}
}

// walk is Walk for nodes, in a tree whose revision the caller has pinned.
func (v Tree) walk(entity int64) iter.Seq2[tree.Step, error] {
	return func(yield func(tree.Step, error) bool) {
		var start catalog.Node
		if entity != catalog.Root {
			var err error
			if start, err = v.node(entity); err != nil {
				yield(tree.Step{}, err)
				return
			}
		}
		if yield(tree.Step{Node: &start}, nil) && !start.File {
			tree.Reader(v.read).Walk(start.Entity)(yield)
		}
	}
}

// MaxNodes is the maximum number of nodes in one Create.
const MaxNodes = 4096

// MaxNameLength is the maximum length of a node's name, in bytes.
const MaxNameLength = tree.MaxNameLength

// NewNode is a file or directory that [Tree.Create] makes.
type NewNode struct {
	// Name is the node's name in its parent: UTF-8 of 1 to MaxNameLength bytes,
	// without "/" or NUL, neither "." nor "..".
	Name string
	// Parent is the entity of the directory that the node goes into; zero is
	// the root.
	Parent int64
	// Under puts the node into an earlier directory of the same Create instead,
	// by its position, the first being 1. Zero means Parent.
	Under int
	// Digest is the published payload of a file. Nil makes a directory.
	Digest *Digest
	// File, when not nil, is stored with the node in the same commit.
	File *FileAttributes
	// Attributes, when not nil, are stored likewise; see [PutOptions.Attributes].
	Attributes *Document
}

// Create makes files and directories in one commit, in order, at most MaxNodes
// of them, and returns their records.
//
// It returns StatusInvalidArgument when there are none or too many, a name is
// invalid, or a parent is a file; StatusNotFound when a parent does not exist or
// a digest is not published; StatusConflict with CodeNameTaken when a name is
// taken in its parent or appears twice. The message names the node.
func (v Tree) Create(nodes ...NewNode) ([]Record, error) {
	if err := v.writable(); err != nil {
		return nil, withOp(opCreate, err)
	}
	edits, err := v.db.createEdits(nodes)
	if err != nil {
		return nil, withOp(opCreate, err)
	}
	r, err := v.apply(changeOf(edits...))
	if refused, ok := errors.AsType[*commit.EditError](err); ok {
		err = tree.Within(fmt.Sprintf("nodes[%d]", refused.Index), refused.Err)
	}
	if err != nil {
		return nil, withOp(opCreate, err)
	}
	records := make([]Record, len(r.Nodes))
	for i := range r.Nodes {
		records[i] = newRecord(&r.Nodes[i])
	}
	return records, nil
}

// MakeDirectories makes the directories of a path that are missing, at most MaxNodes, in
// one commit. It returns the last one's record, and whether it made any. The path is as
// [Tree.Resolve] takes it.
//
// It returns StatusInvalidArgument when a part of the path is not a name, and
// StatusConflict with CodeOtherKind when one is a file.
func (v Tree) MakeDirectories(path string) (last Record, made bool, err error) {
	if err := v.writable(); err != nil {
		return Record{}, false, withOp(opCreate, err)
	}
	// The path usually exists, and a write would wait for other writes or contact a
	// bucket.
	if last, err := v.Resolve(path); err == nil && last.Kind == KindDirectory {
		return last, false, nil
	}
	at, err := splitPath(path)
	var r commit.Result
	if err == nil {
		r, err = v.apply(changeOf(commit.Edit{Verb: commit.Mkdir, At: at, MaxParents: MaxNodes - 1}))
	}
	if tree.ReasonOf(err) == tree.NotDirectory {
		err = tree.Refuse(tree.OtherKind, "%v", err)
	}
	if err != nil {
		return Record{}, false, withOp(opCreate, err)
	}
	return newRecord(&r.Nodes[0]), r.Revision != 0, nil
}

// checkCount comes first, so that a request that is too large costs no work.
func checkCount(nodes int) error {
	switch {
	case nodes == 0:
		return invalid("nodes: the array is empty")
	case nodes > MaxNodes:
		return invalid("nodes: %d nodes, at most %d fit in one commit", nodes, MaxNodes)
	}
	return nil
}

func (db *DB) createEdits(nodes []NewNode) ([]commit.Edit, error) {
	if err := checkCount(len(nodes)); err != nil {
		return nil, err
	}
	edits := make([]commit.Edit, len(nodes))
	for i := range nodes {
		n := &nodes[i]
		if err := n.check(nodes[:i]); err != nil {
			return nil, invalid("nodes[%d].%v", i, err)
		}
		attributes, _, err := n.File.encode()
		if err != nil {
			return nil, invalid("nodes[%d].File: %v", i, err)
		}
		changes, err := db.replacements(n.Attributes, n.File)
		if err != nil {
			return nil, invalid("nodes[%d].%v", i, err)
		}
		at := commit.Target{Entity: n.Parent, Under: n.Under, Names: []string{n.Name}}
		edits[i] = commit.Edit{Verb: commit.Mkdir, At: at, New: true, File: attributes, Changes: changes}
		if n.Digest != nil {
			edits[i].Verb, edits[i].Digest = commit.Put, *n.Digest
		}
	}
	return edits, nil
}

// check refuses a node that makes no sense after those before it.
func (n *NewNode) check(before []NewNode) error {
	if err := tree.CheckName(n.Name); err != nil {
		return err
	}
	if err := checkParent("parent", n.Parent); err != nil {
		return err
	}
	switch {
	case n.Under == 0:
		return nil
	case n.Parent != 0:
		return invalid("under: conflicts with parent; give only one")
	case n.Under < 0 || n.Under > len(before):
		return invalid("under: %d is not the position of an earlier node; the first is 1", n.Under)
	case before[n.Under-1].Digest != nil:
		return invalid("under: %d is the position of nodes[%d], a file, not a directory", n.Under, n.Under-1)
	}
	return nil
}

// Update points a file at another published payload and returns its record. An
// update to the payload that it holds already changes nothing and keeps the
// revision.
//
// It returns StatusInvalidArgument when the entity is a directory or invalid, or
// expectedRevision is negative; StatusNotFound when the file does not exist or
// the digest is not published; StatusConflict with CodeStaleRevision when
// expectedRevision is stale.
func (v Tree) Update(entity int64, digest Digest, expectedRevision int64) (Record, error) {
	edit := commit.Edit{Verb: commit.Put, At: commit.Target{Entity: entity}, Digest: digest, Expected: expectedRevision}
	return v.edit(opUpdate, edit, checkWrite(entity, expectedRevision))
}

// Move renames or moves a node and returns its record. A move to the current
// name and parent changes nothing and keeps the revision. With replace, a node
// of the same kind at the destination is replaced, a directory only when it is
// empty.
//
// It returns StatusInvalidArgument when the name or an entity is invalid, the
// destination is a file or inside the node, the kinds differ, a replaced
// directory is not empty, or expectedRevision is negative; StatusNotFound when
// the node or the destination does not exist; StatusConflict with CodeNameTaken
// when the name is taken and replace is false, with CodeStaleRevision when
// expectedRevision is stale.
func (v Tree) Move(entity, parent int64, name string, expectedRevision int64, replace bool) (Record, error) {
	to := commit.Target{Entity: parent, Names: []string{name}}
	edit := commit.Edit{Verb: commit.Move, At: commit.Target{Entity: entity}, To: to, Expected: expectedRevision, New: !replace}
	return v.edit(opMove, edit, cmp.Or(checkWrite(entity, expectedRevision), checkParent("parent", parent), tree.CheckName(name)))
}

// Remove removes a file or an empty directory. The payload stays published and
// history keeps the node's versions.
//
// It returns StatusInvalidArgument when the entity is invalid, the directory is
// not empty (CodeNotEmpty), or expectedRevision is negative; StatusNotFound when
// the node does not exist; StatusConflict with CodeStaleRevision when
// expectedRevision is stale.
func (v Tree) Remove(entity, expectedRevision int64) error {
	edit := commit.Edit{Verb: commit.Remove, At: commit.Target{Entity: entity}, Expected: expectedRevision}
	_, err := v.edit(opRemove, edit, checkWrite(entity, expectedRevision))
	return err
}

func checkWrite(entity, expected int64) error {
	if err := checkEntity("entity", entity); err != nil {
		return err
	}
	if expected < 0 {
		return invalid("expectedRevision: %d is negative; 0 skips the check", expected)
	}
	return nil
}

// MaxRemoval is more than the number of nodes that one commit can remove.
const MaxRemoval = 1 << 20

// RemoveAll removes nodes and, for directories, everything in them, as [Tree.DeleteAll] does with Recursive.
// Payloads stay published and history keeps the versions.
//
// It returns StatusInvalidArgument when an entity is invalid, and StatusNotFound when one of the nodes
// does not exist.
func (v Tree) RemoveAll(entities ...int64) error {
	edits, err := v.editsOf(entities, commit.Edit{Verb: commit.Remove, Recursive: true})
	if err == nil {
		_, err = v.removeAll(edits)
	}
	return withOp(opRemoveAll, err)
}

// MoveInto moves nodes into a directory in one commit, keeping their names.
//
// It returns StatusInvalidArgument when an entity is invalid, the parent is a file, or
// inside one of the nodes; StatusNotFound when one of them does not exist;
// StatusConflict with CodeNameTaken when a name is taken there, or two of the nodes
// have the same name.
func (v Tree) MoveInto(parent int64, entities ...int64) error {
	if err := checkParent("parent", parent); err != nil {
		return withOp(opMoveInto, err)
	}
	edits, err := v.editsOf(entities, commit.Edit{Verb: commit.Move, To: commit.Target{Entity: parent}, New: true})
	if err == nil && len(edits) > 0 {
		_, err = v.apply(changeOf(edits...))
	}
	return withOp(opMoveInto, err)
}

// editsOf returns an edit for each of some entities, if the tree can be written.
func (v Tree) editsOf(entities []int64, edit commit.Edit) (edits []commit.Edit, err error) {
	err = v.writable()
	for _, edit.At.Entity = range entities {
		edits, err = append(edits, edit), cmp.Or(err, checkEntity("entity", edit.At.Entity))
	}
	return edits, err
}

// EntryPair is what two trees have at one path.
type EntryPair struct {
	// Path is relative to where the comparison began, and empty for that path itself.
	Path string
	// Before and After are nil where a tree has nothing.
	Before, After *Record
}

// Compare yields the paths, at and beneath one, at which another tree has a different node or a
// different revision of it, in the order of a walk. The other tree gives Before, and this one After.
// Package history builds on it to tell what kind of difference each is.
//
// For two trees of one DB it takes time in proportion to the lesser of what is beneath the path
// and what was committed between them. A directory that moved counts with all that is in it.
//
// Iteration stops at the first error: those of [Tree.Resolve], with StatusNotFound only if
// neither tree has the path, and StatusEvaluationFailed for damage.
func (v Tree) Compare(other Tree, path string) iter.Seq2[EntryPair, error] {
	return func(yield func(EntryPair, error) bool) {
		err := v.compare(other, path, func(p tree.Pair) bool {
			return yield(EntryPair{p.Path, recordOrNil(p.Before), recordOrNil(p.After)}, nil)
		})
		if err != nil {
			yield(EntryPair{}, withOp(opWalk, err))
		}
	}
}

func (v Tree) compare(other Tree, path string, yield func(tree.Pair) bool) error {
	var sides [2]tree.Operand
	var absent error
	for i, t := range []Tree{other, v} {
		pinned, unpin, err := t.Pin()
		if err != nil {
			return err
		}
		defer unpin()
		sides[i] = tree.Operand{Read: pinned.read, At: pinned.at}
		top, err := pinned.find(path)
		e, _ := errors.AsType[*Error](err)
		switch {
		case err == nil:
			sides[i].Top = &top
		case e != nil && e.Status == StatusNotFound && e.Code != CodeForgotten:
			absent = err
		default:
			return err
		}
	}
	if sides[0].Top == nil && sides[1].Top == nil {
		return absent
	}
	return tree.Compare(sides[0], sides[1], v.db == other.db, yield)
}

func recordOrNil(n *catalog.Node) *Record {
	if n == nil {
		return nil
	}
	return new(newRecord(n))
}

// Usage is the space that the files at and beneath a node take. Sizes are in bytes.
type Usage struct {
	// Path is relative to the node that was measured: empty, or the name of a directory in it.
	Path    string `json:"path"`
	Files   int64  `json:"files"`
	Logical int64  `json:"logical"` // of the files
	Unique  int64  `json:"unique"`  // of their distinct chunks
	Stored  int64  `json:"stored"`  // of those chunks in the file, after any compression
}

// Usage measures a file or directory, and each directory in it, in name order. A shared chunk
// counts in each of those that uses it, and once in the total. It costs little more than
// [Tree.Walk], and about 40 bytes of memory for each distinct chunk.
//
// Its errors are those of [Tree.Walk]. The first damage ends it.
func (v Tree) Usage(entity int64) (total Usage, directories []Usage, err error) {
	pinned, unpin, err := v.Pin()
	if err != nil {
		return Usage{}, nil, withOp(opWalk, err)
	}
	defer unpin()
	sum, parts, err := engine.MeasureUsage(pinned.read, pinned.walk(entity))
	for _, part := range parts {
		directories = append(directories, Usage(part))
	}
	return Usage(sum), directories, withOp(opWalk, err)
}

// UnfinishedBytes returns the size in bytes of what uploads have sent to a bucket without finishing,
// whether they were interrupted or are under way. The same upload would use it, and
// [ForgetOptions.Unnamed] frees it. It reads the rows of all chunks, and returns the errors of [DB.Info].
func (db *DB) UnfinishedBytes(ctx context.Context) (size int64, err error) {
	err = db.view(ctx, catalog.Live, true, func(v *catalog.View) (err error) {
		size, err = v.LooseBytes()
		return err
	})
	return size, withOp("info", err)
}
