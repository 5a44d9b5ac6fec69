package query

import (
	"cmp"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/valuekey"
)

// timeWindows reads the windows of an order by modification time. The index lists those times like the values of an
// attribute. Without the index, or far in the past, each window takes a scan.
type timeWindows struct {
	listed  attributeWindows
	scanned *fieldWindows // nil until it is needed
}

func newTimeWindows(q *Query) *timeWindows {
	return &timeWindows{listed: attributeWindows{keys: valuekey.Times(), windowKeys: int64(min(cmp.Or(q.options.Limit, firstKeys), firstKeys))}}
}

func (w *timeWindows) read(s *Search, window *sorter) error {
	values, err := w.listed.readIndex(s, valuekey.NameOfTimes, window)
	if err != nil {
		return err
	}
	if values.scans {
		if w.scanned == nil {
			w.scanned = newFieldWindows(s)
		}
		return w.scanned.read(s, window)
	}
	add := func(n *catalog.Node) error {
		modified, err := s.modifiedOf(n, new(details))
		window.add(candidate{key: valuekey.OfTime(modified), entity: n.Entity})
		return err
	}
	for n := range s.tree.editedNodes() {
		if err := add(n); err != nil {
			return err
		}
	}
	return s.tree.nodesOf(values.unlisted.entities, false, add)
}
