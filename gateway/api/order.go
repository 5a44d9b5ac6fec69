package api

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strconv"
	"sync"

	"golang.org/x/text/collate"
	"golang.org/x/text/language"

	"github.com/stardustdb/stardust"
)

// What a listing is sorted by.
const (
	byName = "name"
	bySize = "size"
	byTime = "time"
)

const (
	// smallOrder is the number of children up to which an order is made at once, and not kept.
	smallOrder = 1000
	// maxOrderBytes bounds the orders that are kept, except for the latest.
	maxOrderBytes = 16 << 20
)

// order is the children of a directory, sorted. It does not change.
type order struct {
	key         orderKey
	text        []byte // their names, one after the other
	ends        []int  // where each ends
	directories int    // which come first
	bytes       int64  // of the files
}

type orderKey struct {
	entity, revision int64
	by               string
	descending       bool
}

func (o *order) name(i int) []byte {
	if i == 0 {
		return o.text[:o.ends[0]]
	}
	return o.text[o.ends[i-1]:o.ends[i]]
}

// orders keeps the orders of large directories, whose pages are asked for one by one.
type orders struct {
	sorting sync.Mutex // one large directory at a time, which bounds the memory

	mu   sync.Mutex
	kept []*order // the oldest first
}

func (o *orders) find(key orderKey) *order {
	o.mu.Lock()
	defer o.mu.Unlock()
	if i := slices.IndexFunc(o.kept, func(one *order) bool { return one.key == key }); i >= 0 {
		return o.kept[i]
	}
	return nil
}

func (o *orders) add(made *order) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.kept = append(o.kept, made)
	for i, size := len(o.kept)-2, 0; i >= 0; i-- {
		if size += len(o.kept[i].text) + 8*len(o.kept[i].ends); size > maxOrderBytes {
			o.kept = slices.Delete(o.kept, 0, i+1)
			break
		}
	}
}

// order returns the order of a directory of a tree, which is that of the key's revision.
func (h *Handler) order(ctx context.Context, tree stardust.Tree, key orderKey) (*order, error) {
	if known := h.orders.find(key); known != nil {
		return known, nil
	}
	s := sorter{collator: collate.New(language.Und, collate.Loose)}
	for child, err := range tree.DescribedChildren(key.entity) {
		if len(s.children) == smallOrder {
			h.orders.sorting.Lock()
			defer h.orders.sorting.Unlock() //nolint:gocritic // the loop comes here once
			if known := h.orders.find(key); known != nil {
				return known, nil
			}
		}
		var rank int64
		if err = cmp.Or(err, ctx.Err()); err == nil {
			rank, err = h.rank(&child, key.by)
		}
		if err != nil {
			return nil, err
		}
		s.add(&child.Record, rank)
	}
	made := s.sort(key)
	if len(made.ends) > smallOrder {
		h.orders.add(made)
	}
	return made, nil
}

// rank returns what a child is sorted by before its name.
func (h *Handler) rank(child *stardust.Described, by string) (int64, error) {
	switch by {
	case bySize:
		return child.Size, nil
	case byTime:
		modified, err := h.times.Modified(h.db, &child.File, child.Revision)
		return modified.UnixMicro(), err
	}
	return 0, nil
}

// sorter collects the children of a directory.
type sorter struct {
	collator *collate.Collator
	scratch  collate.Buffer
	text     []byte // each child's name, then its key
	children []sortedChild
	bytes    int64
}

type sortedChild struct {
	rank         int64
	start        int
	name, keyEnd int32 // where they end, from start
	file         bool
}

func (s *sorter) add(r *stardust.Record, rank int64) {
	start := len(s.text)
	s.scratch.Reset()
	s.text = append(append(s.text, r.Name...), s.collator.Key(&s.scratch, withLengths(r.Name))...)
	s.children = append(s.children, sortedChild{rank, start, int32(len(r.Name)), int32(len(s.text) - start), r.Kind == stardust.KindFile})
	s.bytes += r.Size
}

// withLengths puts its length before each number in a name, so that 2 sorts before 10.
func withLengths(name string) (text []byte) {
	isDigit := func(i int) bool { return i < len(name) && '0' <= name[i] && name[i] <= '9' }
	for i := 0; i < len(name); {
		if !isDigit(i) {
			text, i = append(text, name[i]), i+1
			continue
		}
		for name[i] == '0' && isDigit(i+1) {
			i++
		}
		start := i
		for isDigit(i) {
			i++
		}
		// Nines, and then a smaller digit, add up to the length.
		text = append(text, bytes.Repeat([]byte{'9'}, (i-start)/9)...)
		text = append(strconv.AppendInt(text, int64((i-start)%9), 10), name[start:i]...)
	}
	return text
}

func (s *sorter) sort(key orderKey) *order {
	collated := func(c *sortedChild) []byte { return s.text[c.start+int(c.name) : c.start+int(c.keyEnd)] }
	slices.SortFunc(s.children, func(a, b sortedChild) int {
		switch {
		case a.file != b.file && a.file:
			return 1
		case a.file != b.file:
			return -1
		case key.descending:
			a, b = b, a
		}
		return cmp.Or(cmp.Compare(a.rank, b.rank), bytes.Compare(collated(&a), collated(&b)), cmp.Compare(a.start, b.start))
	})
	made := &order{key: key, bytes: s.bytes, ends: make([]int, len(s.children))}
	for i, c := range s.children {
		made.text = append(made.text, s.text[c.start:c.start+int(c.name)]...)
		if made.ends[i] = len(made.text); !c.file {
			made.directories++
		}
	}
	return made
}
