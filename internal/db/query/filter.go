package query

import (
	"slices"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/base/spelling"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/valuekey"
)

// filter has clauses on the members of an object, such as a node's attributes. All must hold.
type filter struct {
	conditions []condition
	choices    [][]filter // a choice holds if one of its filters does
}

// condition holds if the named member passes all tests.
type condition struct {
	name  string
	tests []test
}

// test is one operator, or one value to equal. It lists what it accepts. It also accepts an array that has an
// accepted element.
type test struct {
	scalars valuekey.Set // the keys of the accepted numbers, texts, booleans and null
	wholes  []dust.Value // an array or an object is accepted if it equals one of these
	objects []filter     // an object is accepted if one of these filters holds for it
	// acceptsMemberless is true if one of the filters in objects asks only for members to be missing. A value that has no
	// members then passes too.
	acceptsMemberless bool
	acceptsAny        bool // every value passes
	acceptsMissing    bool // the test passes if there is no value
	// times and numbers, if not nil, decide instead of scalars on the texts that are written like a time or a number.
	times   *timeRange
	numbers *numberRange
	unclear unclearRule
	// typed, if not empty, is a text that is accepted however it can be read, since the condition spells it the same way.
	typed string
	// spellings, if not nil, also accepts texts whose case or accents differ.
	spellings *spellings
	// part, if not nil, accepts the texts that contain it. The test then accepts nothing else.
	part      *spelling.Part
	isNegated bool // the test passes if it otherwise would not
}

// holds reports whether an object meets all conditions. Any other value counts as an object without members.
func (f *filter) holds(object dust.Value) bool { return f.holdsFor(&subject{object: object}) }

func (f *filter) holdsFor(s *subject) bool {
	for i := range f.conditions {
		if !s.meets(&f.conditions[i]) {
			return false
		}
	}
	for _, branches := range f.choices {
		if !oneHolds(branches, s) {
			return false
		}
	}
	return true
}

func oneHolds(filters []filter, s *subject) bool {
	return slices.ContainsFunc(filters, func(f filter) bool { return f.holdsFor(s) })
}

func (c *condition) holds(value dust.Value, exists bool) bool {
	return c.passesAll(value, asLongArray(value), exists)
}

// passesAll reports whether a value passes all tests. long is nil unless the value is a long array.
func (c *condition) passesAll(value dust.Value, long *longArray, exists bool) bool {
	for i := range c.tests {
		if !c.tests[i].passes(value, long, exists) {
			return false
		}
	}
	return true
}

func (t *test) passes(value dust.Value, long *longArray, exists bool) bool {
	switch {
	case !exists:
		return t.acceptsMissing != t.isNegated
	case t.acceptsAny || t.accepts(value):
		return !t.isNegated
	case long != nil:
		return long.hasAccepted(t) != t.isNegated
	}
	return slices.ContainsFunc(value.Items(), t.accepts) != t.isNegated
}

// accepts reports whether the test accepts a value itself, without regard to an array's elements.
func (t *test) accepts(value dust.Value) bool {
	equalsValue := func(whole dust.Value) bool { return equal(whole, value) }
	if value.Kind() == dust.Object {
		return oneHolds(t.objects, &subject{object: value}) || slices.ContainsFunc(t.wholes, equalsValue)
	}
	if value.Kind() == dust.Array {
		isEmpty := len(value.Items()) == 0
		return isEmpty && t.acceptsMemberless || slices.ContainsFunc(t.wholes, equalsValue)
	}
	text, isText := value.Text()
	if t.part != nil {
		return isText && t.part.IsIn(text)
	}
	if isText && t.readsTexts() {
		if readings, accepted := t.read(text); readings > 0 {
			return text == t.typed || t.acceptsReadings(readings, accepted)
		}
	}
	if isText { // this key needs no allocation
		return t.acceptsMemberless || t.scalars.Contains(valuekey.OfText(text))
	}
	return t.acceptsMemberless || t.scalars.Contains(tree.ValueKey(value))
}

// equal reports whether two values are the same. Numbers compare by value, and the order of members does not matter.
func equal(a, b dust.Value) bool {
	if tree.ValueKey(a) != tree.ValueKey(b) || len(a.Members()) != len(b.Members()) {
		return false
	}
	for _, m := range a.Members() {
		other, exists := b.Member(m.Name)
		if !exists || !equal(m.Value, other) {
			return false
		}
	}
	return slices.EqualFunc(a.Items(), b.Items(), equal)
}

// needsValue reports whether the condition fails if its member is missing.
func (c *condition) needsValue() bool { return !c.holds(dust.Value{}, false) }

// examinesTexts reports whether a text must be read to tell if it meets the condition, since no range of keys says so.
func (c *condition) examinesTexts() bool {
	return slices.ContainsFunc(c.tests, func(t test) bool { return t.readsTexts() || t.part != nil })
}

// keys returns a set that has the key of every value for which the condition's result is holds. The set has no other
// scalar's key, except of texts if the condition examines them.
func (c *condition) keys(holds bool) valuekey.Set {
	if !holds {
		var failing []valuekey.Range
		for i := range c.tests {
			failing = append(failing, c.tests[i].keys(false)...)
		}
		return valuekey.Union(failing...)
	}
	keys := valuekey.Set{valuekey.All()}
	for i := range c.tests {
		keys = keys.Intersect(c.tests[i].keys(true)...)
	}
	return keys
}

func (t *test) keys(passes bool) valuekey.Set {
	isAccepted, acceptsAllScalars := passes != t.isNegated, t.acceptsAny || t.acceptsMemberless
	switch {
	case acceptsAllScalars && isAccepted:
		return valuekey.Set{valuekey.All()}
	case acceptsAllScalars:
		return valuekey.Set{valuekey.Arrays(), valuekey.Objects()}
	case !isAccepted && t.readsTexts():
		return valuekey.Union(append(t.scalars.Complement(), valuekey.Texts())...)
	case !isAccepted:
		return t.scalars.Complement()
	case len(t.objects)+len(t.wholes) > 0:
		return append(t.possibleScalars(), valuekey.Arrays(), valuekey.Objects())
	}
	return append(t.possibleScalars(), valuekey.Arrays())
}

// possibleScalars returns the keys of the scalars that the test may accept. The caller may append to them.
func (t *test) possibleScalars() valuekey.Set {
	if t.part != nil {
		return valuekey.Set{valuekey.Texts()}
	}
	if !t.readsTexts() {
		return slices.Clip(t.scalars)
	}
	return valuekey.Union(append(slices.Clip(t.scalars), t.keysOfReadTexts()...)...)
}

func (t *test) acceptKeys(keys ...valuekey.Range) {
	t.scalars = valuekey.Union(append(keys, t.scalars...)...)
}

func (f *filter) isEmpty() bool { return len(f.conditions) == 0 && len(f.choices) == 0 }

// conditionOn returns the filter's condition on a name, outside its choices. Without one, the result has no tests.
func (f *filter) conditionOn(name string) *condition {
	for i := range f.conditions {
		if f.conditions[i].name == name {
			return &f.conditions[i]
		}
	}
	return &condition{name: name}
}

// add adds the clauses of other. Conditions on one name are joined, so that an index can serve them together.
func (f *filter) add(other filter) {
	if len(f.conditions) == 0 {
		f.conditions, other.conditions = other.conditions, nil
	}
	for _, c := range other.conditions {
		known := f.conditionOn(c.name)
		if known.tests == nil {
			f.conditions = append(f.conditions, c)
		} else {
			known.tests = append(known.tests, c.tests...)
		}
	}
	f.choices = append(f.choices, other.choices...)
}

// anyOf returns the filter that holds if one of the branches does.
func anyOf(branches []filter) filter {
	if len(branches) == 1 {
		return branches[0]
	}
	return filter{choices: [][]filter{branches}}
}

// names returns the distinct names of the members that the filter tests, in any of its choices too.
func (f *filter) names() []string {
	names := f.appendNames(nil)
	slices.Sort(names)
	return slices.Compact(names)
}

func (f *filter) appendNames(names []string) []string {
	for i := range f.conditions {
		names = append(names, f.conditions[i].name)
	}
	for _, branches := range f.choices {
		for i := range branches {
			names = branches[i].appendNames(names)
		}
	}
	return names
}

// checkNames refuses a filter on a name that no attribute can have.
func (f *filter) checkNames() error {
	for _, name := range f.appendNames(nil) {
		if err := checkAttributeName(name); err != nil {
			return err
		}
	}
	return nil
}
