package query

import (
	"cmp"
	"io"
	"strings"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/valuekey"
)

// source yields the candidates of a search that come after the search's position, in the query's order.
type source interface {
	// next returns the next candidate, or nil if it has only made progress. It returns io.EOF after the last
	// candidate. A candidate together with an error says where the source has met damage, and the source continues.
	next(s *Search) (*candidate, error)
}

// pathStream yields the searched node and all nodes beneath it, in the order of their paths.
type pathStream struct {
	walker *tree.Walker // nil before the first call
}

func (p *pathStream) next(s *Search) (*candidate, error) {
	if p.walker == nil {
		return p.begin(s)
	}
	step, more, err := p.walker.Next()
	if !more && err == nil {
		return nil, io.EOF
	}
	if !more {
		return nil, err
	}
	c := &candidate{position{path: strings.TrimSuffix("/"+step.Path, "/")}, step.Node}
	if err == nil {
		c.entity = step.Node.Entity
	}
	return c, err
}

// begin moves the walk to the search's position. If that is the start, it returns the searched node, which the walk
// omits. The root is never a candidate.
func (p *pathStream) begin(s *Search) (*candidate, error) {
	p.walker = s.newWalker()
	if s.after != nil && s.after.key == "" {
		names, _ := tree.SplitPath(s.after.path) // a cursor's path has been checked
		return nil, p.walker.SkipThrough(s.tree, names)
	}
	if s.top.Entity == catalog.Root {
		return nil, nil //nolint:nilnil // see source
	}
	return &candidate{position{entity: s.top.Entity}, &s.top}, nil
}

// newWalker returns a walk over the nodes beneath the searched node, which reads the tree of the current page.
func (s *Search) newWalker() *tree.Walker {
	return tree.NewWalker(func(fn func(tree.State) error) error { return fn(s.tree) }, s.top.Entity)
}

// A window of a keyStream has firstKeys keyed values. That number doubles up to usualKeys. It grows further, up to
// mostKeys, while reading the unkeyed values takes longer than reading the keyed ones.
const firstKeys, usualKeys, mostKeys = 64, 1024, 65_536

// keyStream yields the nodes that have a sortable value of the attribute to order by, in the order of those values.
// At its end, it hands the search over to a pathStream, for the nodes without a sortable value.
//
// It reads one window at a time: the next keyed values from the index, and the unkeyed values that sort among them.
// Both must come from one view, since a commit turns each value that it replaces into an unkeyed one.
type keyStream struct {
	keys valuekey.Range // holds the keys of all matches that have a sortable value

	window       []candidate
	isLastWindow bool
	windowKeys   int // how many keyed values the next window has
}

func newKeyStream(q *Query) *keyStream {
	keys := valuekey.Set{valuekey.Sortable()}
	for i := range q.filter {
		if q.filter[i].name == q.order.attribute {
			keys = keys.Intersect(q.filter[i].keys()...)
		}
	}
	if len(keys) == 0 {
		return &keyStream{isLastWindow: true}
	}
	return &keyStream{keys: valuekey.Range{From: keys[0].From, To: keys[len(keys)-1].To}, windowKeys: firstKeys}
}

func (k *keyStream) next(s *Search) (*candidate, error) {
	switch {
	case len(k.window) > 0:
		c := &k.window[0]
		k.window = k.window[1:]
		return c, nil
	case k.isLastWindow:
		s.source = new(pathStream)
		return s.source.next(s)
	}
	return nil, k.readWindow(s)
}

func (k *keyStream) readWindow(s *Search) error {
	var from *catalog.KeyedValue
	if s.after != nil {
		from = &catalog.KeyedValue{Key: s.after.key, Entity: s.after.entity}
	}
	o, window := &s.query.order, s.newSorter()
	keyed, unkeyed := 0, 0
	err := s.tree.KeyedValues(o.attribute, k.keys, from, o.isDescending, func(v catalog.KeyedValue) bool {
		at := position{key: v.Key, entity: v.Entity}
		window.add(candidate{position: at})
		keyed++
		if keyed == k.windowKeys && window.cutoff == nil {
			window.cutoff = new(at)
		}
		return window.cutoff == nil
	})
	if err != nil {
		return err
	}
	err = s.unkeyedValues(o.attribute, valuekey.Set{k.keys}, func(entity int64, value dust.Value) {
		key := tree.ValueKey(value)
		if k.keys.Contains(key) {
			window.add(candidate{position: position{key: key, entity: entity}})
		}
		unkeyed++
	})
	k.window, k.isLastWindow = window.sorted(), window.cutoff == nil
	k.windowKeys = max(min(2*k.windowKeys, usualKeys), min(unkeyed, mostKeys))
	return err
}

// newSorter returns a sorter for the candidates after the search's position.
func (s *Search) newSorter() *sorter {
	return &sorter{order: &s.query.order, after: s.after}
}

// unkeyedValues calls fn with the parsed values that [Tree.UnkeyedValues] lists.
func (s *Search) unkeyedValues(name string, keys valuekey.Set, fn func(entity int64, value dust.Value)) error {
	var bad error
	err := s.tree.UnkeyedValues(name, keys, func(entity int64, text []byte) bool {
		var value dust.Value
		value, bad = tree.ParseAttribute(entity, name, text)
		if bad == nil {
			fn(entity, value)
		}
		return bad == nil
	})
	return cmp.Or(err, bad)
}
