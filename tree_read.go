package stardust

import (
	"cmp"
	"iter"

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
