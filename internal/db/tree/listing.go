package tree

import (
	"iter"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// A listing reads nodes from the catalog a page at a time: few at first, since many
// callers look at the first ones only.
const (
	firstPage = 32
	listPage  = 1024
)

// Reader runs its argument on a view, always of the same revision. Listings hold no view
// while their callers work, so a slow one keeps no connection from others.
type Reader func(func(*catalog.View) error) error

// Pages yields a directory's children after a name, in name order, a page at a time.
// Describe, if not nil, sees each page within the view that it comes from. An error ends
// it, such as the refusal of a parent that is not a directory.
func (read Reader) Pages(parent int64, after string, describe func(*catalog.View, []catalog.Node) error) iter.Seq2[[]catalog.Node, error] {
	return func(yield func([]catalog.Node, error) bool) {
		for at, size := after, firstPage; ; size = listPage {
			var nodes []catalog.Node
			err := read(func(v *catalog.View) (err error) {
				if size == firstPage {
					if err := Directory(v, "parent", parent); err != nil {
						return err
					}
				}
				if nodes, err = page(v, parent, at, size); err == nil && describe != nil {
					err = describe(v, nodes)
				}
				return err
			})
			if err != nil {
				yield(nil, err)
				return
			}
			if !yield(nodes, nil) || len(nodes) < size {
				return
			}
			at = nodes[len(nodes)-1].Name
		}
	}
}

// page reads up to size children after a name.
func page(v State, parent int64, after string, size int) (nodes []catalog.Node, err error) {
	err = v.Children(parent, after, func(n *catalog.Node) bool {
		nodes = append(nodes, *n)
		return len(nodes) < size
	})
	return nodes, err
}
