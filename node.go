package stardust

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Get returns the record of a file or directory.
//
// It returns StatusInvalidArgument when the entity is not a user entity, such as
// the root's, and StatusNotFound when no node has it.
func (v Tree) Get(entity int64) (Record, error) {
	n, err := v.nodeByEntity(entity)
	if err != nil {
		return Record{}, err
	}
	return newRecord(&n), nil
}

// nodeByEntity implements Get, but returns the catalog's row instead of a Record.
func (v Tree) nodeByEntity(entity int64) (catalog.Node, error) {
	if err := v.checkObjectsPluginEnabled(); err != nil {
		return catalog.Node{}, withOp(opGet, err)
	}
	if err := checkEntity("entity", entity); err != nil {
		return catalog.Node{}, withOp(opGet, err)
	}
	var n catalog.Node
	err := v.lookupRows(func(view *catalog.Lookup) (err error) {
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
	if err := v.checkObjectsPluginEnabled(); err != nil {
		return Record{}, withOp(opLookup, err)
	}
	if err := checkParent("parent", parent); err != nil {
		return Record{}, withOp(opLookup, err)
	}
	if err := tree.CheckName(name); err != nil {
		return Record{}, withOp(opLookup, err)
	}
	var n catalog.Node
	err := v.lookupRows(func(l *catalog.Lookup) (err error) {
		var found bool
		n, found, err = l.Child(parent, name)
		if err != nil || found {
			return err
		}
		return cmp.Or(tree.Directory(l, "parent", parent), notFoundError("directory %d has no child %s", parent, tree.Quote(name)))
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

// ChildrenAfter is like [Tree.Children], but starts at the first name greater than after, in byte order. Its cost
// depends only on how many records are read. At a revision far in the past, the cost also grows with the number of
// versions that the directory has contained.
func (v Tree) ChildrenAfter(parent int64, after string) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		for page, err := range v.childPages(parent, after, nil) {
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
	// File is the child's metadata as [Tree.FileAttributes] returns it, but without Xattrs.
	File FileAttributes
}

// DescribedChildren is like [Tree.Children], but also yields each child's file metadata. That costs less than a
// separate call for each child.
func (v Tree) DescribedChildren(parent int64) iter.Seq2[Described, error] {
	return v.describedChildren(parent, nil)
}

// describeNode returns a node's stored metadata. If times is not nil, the modification time is that of [tree.ContentTimes.Of].
func describeNode(view *catalog.View, n *catalog.Node, times *tree.ContentTimes) (FileAttributes, error) {
	stored, err := tree.StoredFile(view, n.Entity)
	if err == nil && times != nil {
		stored.MTime, _ = times.Of(view, n, stored.MTime) // a damaged history need not hide the node
	}
	stored.Xattrs = nil // extended attributes may be large
	return newFileAttributes(&stored), err
}

// describedChildren is [Tree.DescribedChildren] with the metadata of describeNode.
func (v Tree) describedChildren(parent int64, times *tree.ContentTimes) iter.Seq2[Described, error] {
	return func(yield func(Described, error) bool) {
		var files []FileAttributes
		describe := func(view *catalog.View, page []catalog.Node) error {
			files = files[:0]
			for i := range page {
				file, err := describeNode(view, &page[i], times)
				if err != nil {
					return err
				}
				files = append(files, file)
			}
			return nil
		}
		for page, err := range v.childPages(parent, "", describe) {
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

// childPages pins one revision, and yields a directory's children in pages. describe, if not nil, is called for
// each page within its read transaction; see [tree.Reader.Pages].
func (v Tree) childPages(parent int64, after string, describe func(*catalog.View, []catalog.Node) error) iter.Seq2[[]catalog.Node, error] {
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

// atFixedRevision returns a Tree that is fixed at the latest revision, or v if it is fixed already. Unlike
// [Tree.Pin], it does not keep the revision from being forgotten.
func (v Tree) atFixedRevision() (Tree, error) {
	err := v.prepareRead()
	if err == nil && v.revision == catalog.LatestRevision {
		v.revision, err = v.db.lastRevision(v.context())
	}
	return v, err
}

// Path returns the names from the root to a node. The root's path is empty.
//
// It returns StatusInvalidArgument when the entity is not a user entity, and
// StatusNotFound when the node or one of its ancestors does not exist.
func (v Tree) Path(entity int64) ([]string, error) {
	if err := v.checkObjectsPluginEnabled(); err != nil {
		return nil, withOp(opPath, err)
	}
	if err := checkParent("entity", entity); err != nil {
		return nil, withOp(opPath, err)
	}
	var names []string
	err := v.lookupRows(func(view *catalog.Lookup) (err error) {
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
		return view.FilesWithPayload(p.ID, 0, func(entity int64) bool {
			entities = append(entities, entity)
			return true
		})
	})
	if err != nil {
		return nil, withOp(opFiles, err)
	}
	return entities, nil
}

// checkEntity returns an error unless entity is positive, as every node's is except the root's. member names the
// argument in the error.
func checkEntity(member string, entity int64) error {
	if entity <= 0 {
		return invalidArgumentError("%s: %d is not a user entity; they begin at 1", member, entity)
	}
	return nil
}

// checkParent returns an error if entity is negative. It accepts 0, the root. member names the argument in the
// error.
func checkParent(member string, entity int64) error {
	if entity < 0 {
		return invalidArgumentError("%s: %d is not an entity; 0 is the root directory", member, entity)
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
	n, err := v.nodeAtPath(path)
	if err != nil {
		return Record{}, err
	}
	return newRecord(&n), nil
}

// nodeAtPath implements Resolve, but returns the catalog's row instead of a Record. The root is the zero node.
func (v Tree) nodeAtPath(path string) (n catalog.Node, err error) {
	err = v.lookupRows(func(view *catalog.Lookup) error {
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

// walk implements Walk, but yields the catalog's rows instead of Records. The caller has pinned v's revision.
func (v Tree) walk(entity int64) iter.Seq2[tree.Step, error] {
	return func(yield func(tree.Step, error) bool) {
		var start catalog.Node
		if entity != catalog.Root {
			var err error
			if start, err = v.nodeByEntity(entity); err != nil {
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
	// Parent is the entity of the directory in which the node is created; zero is the root.
	Parent int64
	// Under, if not zero, creates the node inside a directory that appears earlier in the same Create call, instead
	// of in Parent. It is that directory's position in the call, counting from 1.
	Under int
	// Digest is the published payload of a file. Without it and without Upload, the node is a directory.
	Digest *Digest
	// Upload is the content of a file, instead of Digest. The commit that creates the node also publishes the content.
	// Afterwards the only valid call on the upload is Close, even if Create has failed.
	Upload *Upload
	// File, if not nil, is file system metadata that is stored with the node in the same commit.
	File *FileAttributes
	// Attributes, if not nil, are stored with the node in the same commit; see [PutOptions.Attributes].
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
	if err := v.checkWritable(); err != nil {
		return nil, withOp(opCreate, err)
	}
	edits, err := v.db.createEdits(nodes)
	if err != nil {
		return nil, withOp(opCreate, err)
	}
	change := changeOf(edits...)
	err = v.db.attachUploads(change, nodes)
	if err != nil {
		return nil, withOp(opCreate, err)
	}
	r, err := v.apply(change)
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

// MakeDirectories creates the missing directories of a path, at most MaxNodes, in one commit. It returns the last
// directory's record, and whether it created any. The path has the syntax of [Tree.Resolve].
//
// It returns StatusInvalidArgument when an element of the path is not a valid name, and StatusConflict with
// CodeOtherKind when an element is a file.
func (v Tree) MakeDirectories(path string) (last Record, made bool, err error) {
	if err := v.checkWritable(); err != nil {
		return Record{}, false, withOp(opCreate, err)
	}
	// Try a read first. The path usually exists, and a write would wait for other writes or contact a bucket.
	if last, err := v.Resolve(path); err == nil && last.Kind == KindDirectory {
		return last, false, nil
	}
	at, err := pathTarget(path)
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

// checkNodeCount returns an error unless a Create has 1 to MaxNodes nodes. It is called first, so that an oversized
// request costs no work.
func checkNodeCount(nodes int) error {
	switch {
	case nodes == 0:
		return invalidArgumentError("nodes: the array is empty")
	case nodes > MaxNodes:
		return invalidArgumentError("nodes: %d nodes, at most %d fit in one commit", nodes, MaxNodes)
	}
	return nil
}

func (db *DB) createEdits(nodes []NewNode) ([]commit.Edit, error) {
	if err := checkNodeCount(len(nodes)); err != nil {
		return nil, err
	}
	edits := make([]commit.Edit, len(nodes))
	for i := range nodes {
		n := &nodes[i]
		if err := n.check(nodes[:i]); err != nil {
			return nil, invalidArgumentError("nodes[%d].%v", i, err)
		}
		attributes, _, err := n.File.encode()
		if err != nil {
			return nil, invalidArgumentError("nodes[%d].File: %v", i, err)
		}
		changes, err := db.attributesToChanges(n.Attributes, n.File)
		if err != nil {
			return nil, invalidArgumentError("nodes[%d].%v", i, err)
		}
		at := commit.Target{Entity: n.Parent, Under: n.Under, Names: []string{n.Name}}
		edits[i] = commit.Edit{Verb: commit.Mkdir, At: at, New: true, File: attributes, Changes: changes}
		if n.isFile() {
			edits[i].Verb, edits[i].Digest = commit.Put, orZero(n.Digest)
		}
	}
	return edits, nil
}

// attachUploads ends the uploads of new nodes, and makes each the content of its edit in a change.
func (db *DB) attachUploads(change *engine.Change, nodes []NewNode) error {
	for i, n := range nodes {
		if n.Upload == nil {
			continue
		}
		d, err := db.detachDraft(opCreate, n.Upload)
		if err != nil {
			change.AbandonDrafts()
			return err
		}
		if change.Drafts == nil {
			change.Drafts = make([]*payload.Draft, len(nodes))
		}
		change.Drafts[i] = d
		engine.AttachDraft(&change.List[i], d)
	}
	return nil
}

func (n *NewNode) isFile() bool { return n.Digest != nil || n.Upload != nil }

// check validates the node's name and parent. before has the nodes that precede n in the same Create call.
func (n *NewNode) check(before []NewNode) error {
	if err := tree.CheckName(n.Name); err != nil {
		return err
	}
	if err := checkParent("parent", n.Parent); err != nil {
		return err
	}
	switch {
	case n.Digest != nil && n.Upload != nil:
		return invalidArgumentError("Upload: conflicts with Digest; give only one")
	case n.Under == 0:
		return nil
	case n.Parent != 0:
		return invalidArgumentError("under: conflicts with parent; give only one")
	case n.Under < 0 || n.Under > len(before):
		return invalidArgumentError("under: %d is not the position of an earlier node; the first is 1", n.Under)
	case before[n.Under-1].isFile():
		return invalidArgumentError("under: %d is the position of nodes[%d], a file, not a directory", n.Under, n.Under-1)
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
	return v.commitEdit(opUpdate, edit, checkWriteArguments(entity, expectedRevision))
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
	return v.commitEdit(opMove, edit, cmp.Or(checkWriteArguments(entity, expectedRevision), checkParent("parent", parent), tree.CheckName(name)))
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
	_, err := v.commitEdit(opRemove, edit, checkWriteArguments(entity, expectedRevision))
	return err
}

func checkWriteArguments(entity, expected int64) error {
	if err := checkEntity("entity", entity); err != nil {
		return err
	}
	if expected < 0 {
		return invalidArgumentError("expectedRevision: %d is negative; 0 skips the check", expected)
	}
	return nil
}

// MaxRemoval is an upper bound on the number of nodes that one commit can remove.
const MaxRemoval = 1 << 20

// RemoveAll removes nodes and, for directories, everything in them, as [Tree.DeleteAll] does with Recursive.
// Payloads stay published and history keeps the versions.
//
// It returns StatusInvalidArgument when an entity is invalid, and StatusNotFound when one of the nodes
// does not exist.
func (v Tree) RemoveAll(entities ...int64) error {
	edits, err := v.editsForEntities(entities, commit.Edit{Verb: commit.Remove, Recursive: true})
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
	edits, err := v.editsForEntities(entities, commit.Edit{Verb: commit.Move, To: commit.Target{Entity: parent}, New: true})
	if err == nil && len(edits) > 0 {
		_, err = v.apply(changeOf(edits...))
	}
	return withOp(opMoveInto, err)
}

// editsForEntities returns one copy of edit for each entity, with that entity as the target. It fails if the tree
// is not writable or an entity is invalid.
func (v Tree) editsForEntities(entities []int64, edit commit.Edit) (edits []commit.Edit, err error) {
	err = v.checkWritable()
	for _, edit.At.Entity = range entities {
		edits, err = append(edits, edit), cmp.Or(err, checkEntity("entity", edit.At.Entity))
	}
	return edits, err
}

// EntryPair has the records that two compared trees have at one path.
type EntryPair struct {
	// Path is relative to the path given to [Tree.Compare], and is empty for that path itself.
	Path string
	// Before and After are nil if the respective tree has no node at Path.
	Before, After *Record
}

// Compare yields the paths, at and beneath path, at which v and other have different nodes or different revisions
// of a node. The order is that of [Tree.Walk]. Before comes from other, and After from v. Package history builds on
// Compare to classify each difference.
//
// For two trees of one DB, the time is proportional to the smaller of two sizes: the subtree at path, and the
// changes committed between the two revisions. A directory that moved counts with all of its contents.
//
// Iteration stops at the first error: those of [Tree.Resolve], with StatusNotFound only if
// neither tree has the path, and StatusEvaluationFailed for damage.
func (v Tree) Compare(other Tree, path string) iter.Seq2[EntryPair, error] {
	return v.compareAt(path, other, path)
}

// compareAt is Compare of path in v with otherPath in other.
func (v Tree) compareAt(path string, other Tree, otherPath string) iter.Seq2[EntryPair, error] {
	return func(yield func(EntryPair, error) bool) {
		err := v.compare(other, [2]string{otherPath, path}, func(p tree.Pair) bool {
			return yield(EntryPair{p.Path, recordOrNil(p.Before), recordOrNil(p.After)}, nil)
		})
		if err != nil {
			yield(EntryPair{}, withOp(opWalk, err))
		}
	}
}

func (v Tree) compare(other Tree, paths [2]string, yield func(tree.Pair) bool) error {
	var operands [2]tree.Operand
	var absent error
	for i, t := range []Tree{other, v} {
		pinned, unpin, err := t.Pin()
		if err != nil {
			return err
		}
		defer unpin()
		operands[i] = tree.Operand{Read: pinned.read, At: pinned.revision}
		top, err := pinned.nodeAtPath(paths[i])
		e, _ := errors.AsType[*Error](err)
		switch {
		case err == nil:
			operands[i].Top = &top
		case e != nil && e.Status == StatusNotFound && e.Code != CodeForgotten:
			absent = err
		default:
			return err
		}
	}
	if operands[0].Top == nil && operands[1].Top == nil {
		return absent
	}
	return tree.Compare(operands[0], operands[1], v.db == other.db, yield)
}

func recordOrNil(n *catalog.Node) *Record {
	if n == nil {
		return nil
	}
	return new(newRecord(n))
}

// Usage is the space that the files at and beneath a node take. Sizes are in bytes.
type Usage struct {
	// Path is relative to the measured node. It is empty for the total, and otherwise the name of a subdirectory.
	Path    string `json:"path"`
	Files   int64  `json:"files"`
	Logical int64  `json:"logical"` // sum of the files' sizes
	Unique  int64  `json:"unique"`  // size of the files' distinct chunks
	Stored  int64  `json:"stored"`  // space that the distinct chunks take in the database file, after any compression
}

// Usage returns the space that a file or directory takes in total, and the space of each of its immediate
// subdirectories, in name order. A shared chunk counts in each subdirectory that uses it, and once in the total.
// Usage costs little more than [Tree.Walk], and about 40 bytes of memory for each distinct chunk.
//
// Its errors are those of [Tree.Walk], but it stops at the first damaged node.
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

// UnfinishedBytes returns the number of bytes that unfinished uploads have sent to a bucket, whether the uploads
// were interrupted or are still in progress. Repeating an upload reuses its bytes, and [ForgetOptions.Unnamed]
// frees them. UnfinishedBytes reads the rows of all chunks, and returns the errors of [DB.Info].
func (db *DB) UnfinishedBytes(ctx context.Context) (size int64, err error) {
	err = db.view(ctx, catalog.LatestRevision, true, func(v *catalog.View) (err error) {
		size, err = v.OrphanChunkBytes()
		return err
	})
	return size, withOp("info", err)
}
