package query

import (
	"cmp"
	"errors"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/valuekey"
)

// A window of an attribute has firstKeys listed values. That number doubles up to usualKeys. It grows further, up to
// mostKeys, while reading the unlisted values takes longer than reading the listed ones.
const firstKeys, usualKeys, mostKeys = 64, 1024, 65_536

// attributeWindows reads the windows of an order by an attribute: the next listed values, and the unlisted values that
// sort among them. Both must come from one view, since a commit turns each value that it replaces into an unlisted one.
type attributeWindows struct {
	keys       valuekey.Range // holds the keys of all matches that have a sortable value
	windowKeys int64          // how many listed values the next window has
}

func newAttributeWindows(q *Query) *attributeWindows {
	k := &attributeWindows{windowKeys: firstKeys}
	keys := q.filter.conditionOn(q.order.attribute).keys(true).Intersect(valuekey.Sortable())
	if len(keys) > 0 {
		k.keys = valuekey.Range{From: keys[0].From, To: keys[len(keys)-1].To}
	}
	return k
}

func (k *attributeWindows) read(s *Search, window *sorter) error {
	values, err := k.readIndex(s, s.query.order.attribute, window)
	if err != nil {
		return err
	}
	isWanted := func(entity int64) bool { return !s.sieve.rejects(entity) }
	return values.eachUnlisted(valuekey.Set{k.keys}, isWanted, func(entity int64, value dust.Value) {
		if key := tree.ValueKey(value); k.keys.Contains(key) {
			window.add(candidate{key: key, entity: entity})
		}
	})
}

// readIndex begins a window with the listed values of a name, and leaves the unlisted ones to its caller.
func (k *attributeWindows) readIndex(s *Search, name string, window *sorter) (*indexedValues, error) {
	values, cost, err := s.valuesOf(name, valuekey.Set{k.keys}, unavailable)
	if err == nil {
		err = k.readListed(values, window)
	}
	if errors.Is(err, catalog.ErrCorrupt) { // the index is not needed
		*window, values.scans, values.unlisted, err = *s.newSorter(), true, nil, nil
	}
	k.windowKeys = max(min(2*k.windowKeys, usualKeys), min(cost/costOfParse, mostKeys))
	return values, err
}

// readListed adds the next listed values to a window, and sets its cutoff unless they are the last ones.
func (k *attributeWindows) readListed(values *indexedValues, window *sorter) error {
	s, place := values.search, valuekey.PlaceOf(values.name)
	isDescending, terms := s.query.order.isDescending, place.TermsOf(k.keys)
	f := windowFiller{window: window, values: values, place: place, wanted: k.windowKeys}
	var err error
	if s.after != nil {
		term := place.Term(s.after.key)
		readTies := func(fn catalog.RunFunc) error { return s.tree.tables.RunsFrom(term, s.after.entity, isDescending, fn) }
		if valuekey.IsCut(s.after.key) { // the entities of such a term are not in the order of their keys
			readTies = func(fn catalog.RunFunc) error { return s.tree.tables.Runs(valuekey.Only(term), isDescending, fn) }
		}
		if terms.Contains(term) {
			err = values.listed(readTies, f.addRun)
		}
		if isDescending {
			terms.To = min(terms.To, term)
		} else {
			terms.From = max(terms.From, valuekey.Next(term))
		}
	}
	if err == nil && !f.isFull {
		err = values.listedIn(terms, isDescending, f.addRun)
	}
	return cmp.Or(err, f.err)
}

// windowFiller adds runs to a window, in the window's order.
type windowFiller struct {
	window *sorter
	values *indexedValues
	place  valuekey.Place
	wanted int64 // how many more values the window should get

	term   string   // of the last run
	last   position // the latest position that was added
	isFull bool
	err    error
}

func (f *windowFiller) addRun(term string, entities []int64) bool {
	key, _, _ := f.place.KeyIn(term)
	if f.wanted <= 0 && (term != f.term || !valuekey.IsCut(key)) { // all that follows sorts after the last position
		if f.window.takes(&f.last) {
			f.window.cutoff = &f.last
		}
		f.isFull = true
		return false
	}
	f.term = term
	if !valuekey.IsCut(key) {
		for _, entity := range entities {
			f.add(position{key: key, entity: entity})
		}
		return true
	}
	f.err = f.values.search.tree.eachValue(f.values.name, entities, func(entity int64, value dust.Value) {
		if whole := tree.ValueKey(value); f.place.Term(whole) == term {
			f.add(position{key: whole, entity: entity})
		}
	})
	return f.err == nil
}

func (f *windowFiller) add(at position) {
	if w := f.window; w.after == nil || w.order.compare(&at, w.after) > 0 {
		if f.last.key == "" || w.order.compare(&at, &f.last) > 0 {
			f.last = at
		}
		f.wanted--
		w.add(candidate{position: at})
	}
}
