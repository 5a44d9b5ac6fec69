package stardust

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/tree"
)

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
