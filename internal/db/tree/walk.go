package tree

import (
	"errors"
	"iter"
	"slices"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Step is a node that a walk has come to.
type Step struct {
	Path string        // slash-separated, relative to the start of the walk
	Node *catalog.Node // nil on error
}

// Walk yields everything beneath a directory, a directory before its children, children
// in name order. It keeps one page of nodes per level, and does not recurse. It
// continues after damage, which it yields with the path of what is lost; other errors
// end it.
func (read Reader) Walk(directory int64) iter.Seq2[Step, error] {
	return func(yield func(Step, error) bool) {
		w := NewWalker(read.states(), directory)
		for {
			step, more, err := w.Next()
			if !more && err == nil || !yield(step, err) || !more {
				return
			}
		}
	}
}

// states returns the reader in the form that a [Walker] takes.
func (read Reader) states() func(func(State) error) error {
	return func(fn func(State) error) error { return read(func(v *catalog.View) error { return fn(v) }) }
}

// Walker is a [Reader.Walk] that its caller advances. It is not safe for concurrent use.
type Walker struct {
	read  func(func(State) error) error
	stack []*level // the directories that the walk stands in
	path  []byte
}

// NewWalker begins a walk beneath a directory. read must call its argument with the same state of the tree each time.
func NewWalker(read func(func(State) error) error, directory int64) *Walker {
	w := &Walker{read: read}
	w.enter(directory)
	return w
}

// SkipThrough makes a new walk continue after the path with the given names, which need not exist.
func (w *Walker) SkipThrough(v Nodes, names []string) error {
	for _, name := range names {
		in := w.stack[len(w.stack)-1]
		in.after = name
		n, found, err := v.Child(in.entity, name)
		if err != nil || !found || n.File {
			return err
		}
		w.lead(in, name)
		w.enter(n.Entity)
	}
	return nil
}

// SkipDirectory leaves out what is beneath the directory that Next has just returned.
func (w *Walker) SkipDirectory() { w.stack = w.stack[:len(w.stack)-1] }

// level is a directory of the walk, with what was read of its children.
type level struct {
	entity int64
	prefix int // length of the directory's own path
	page   []catalog.Node
	next   int
	after  string
	last   bool // page is the last one
	lost   []catalog.LostChild
}

func (w *Walker) enter(entity int64) {
	w.stack = append(w.stack, &level{entity: entity, prefix: len(w.path)})
}

// Next returns the next node, or false at the end. With an error, true says
// that there is more after what is damaged.
func (w *Walker) Next() (Step, bool, error) {
	for len(w.stack) > 0 {
		top := w.stack[len(w.stack)-1]
		if len(top.lost) > 0 {
			lost := top.lost[0]
			top.lost = top.lost[1:]
			w.lead(top, lost.Name)
			return Step{Path: string(w.path)}, true, lost.Err
		}
		if top.next == len(top.page) {
			if top.last {
				w.stack = w.stack[:len(w.stack)-1]
				continue
			}
			size := listPage
			if top.page == nil {
				size = firstPage
			}
			var nodes []catalog.Node
			err := w.read(func(v State) (err error) {
				nodes, err = page(v, top.entity, top.after, size)
				return err
			})
			if errors.Is(err, catalog.ErrCorrupt) {
				if err = w.around(top, err); err == nil {
					continue
				}
			}
			if err != nil {
				return Step{}, false, err
			}
			top.page, top.next, top.last = nodes, 0, len(nodes) < size
			continue
		}
		n := &top.page[top.next]
		top.next++
		top.after = n.Name
		w.lead(top, n.Name)
		step := Step{string(w.path), n}
		if !n.File {
			w.enter(n.Entity)
		}
		return step, true, nil
	}
	return Step{}, false, nil
}

// lead sets the path to a child of a directory, or to the directory itself.
func (w *Walker) lead(in *level, name string) {
	w.path = w.path[:in.prefix]
	if len(w.path) > 0 && name != "" {
		w.path = append(w.path, '/')
	}
	w.path = append(w.path, name...)
}

// around reads the rest of a directory in which a listing has met damage. A tree with uncommitted edits cannot do
// that, so around returns damage for it.
func (w *Walker) around(in *level, damage error) error {
	return w.read(func(state State) error {
		view, isCommitted := state.(*catalog.View)
		if !isCommitted {
			return damage
		}
		children, lost, err := view.ReadableChildren(in.entity)
		if err != nil {
			return err
		}
		seen := func(name string) bool { return in.after != "" && name <= in.after }
		in.page = slices.DeleteFunc(children, func(n catalog.Node) bool { return seen(n.Name) })
		in.lost = slices.DeleteFunc(lost, func(l catalog.LostChild) bool { return l.Name != "" && seen(l.Name) })
		in.next, in.last = 0, true
		return nil
	})
}
