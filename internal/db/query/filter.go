package query

import (
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/valuekey"
)

// filter is a list of conditions on the members of an object, such as a node's attributes. All must hold.
type filter []condition

// condition holds if the named member passes all tests.
type condition struct {
	name  string
	tests []test
}

// test is one operator, or one value to equal. It lists what it accepts. It also accepts an array that has an
// accepted element.
type test struct {
	scalars valuekey.Set // the keys of the accepted numbers, texts, booleans and null
	arrays  []dust.Value // an array is accepted if it equals one of these
	objects []filter     // an object is accepted if one of these filters holds for it
	// acceptsMemberless is true if one of the filters in objects asks only for members to be missing. A value that has no
	// members then passes too.
	acceptsMemberless bool
	acceptsAny        bool // every value passes
	acceptsMissing    bool // the test passes if there is no value
}

// holds reports whether an object meets all conditions. Any other value counts as an object without members.
func (f filter) holds(object dust.Value) bool {
	for i := range f {
		value, exists := object.Member(f[i].name)
		if !f[i].holds(value, exists) {
			return false
		}
	}
	return true
}

func (c *condition) holds(value dust.Value, exists bool) bool {
	for i := range c.tests {
		if !c.tests[i].passes(value, exists) {
			return false
		}
	}
	return true
}

func (t *test) passes(value dust.Value, exists bool) bool {
	if !exists {
		return t.acceptsMissing
	}
	return t.acceptsAny || t.accepts(value) || slices.ContainsFunc(value.Items(), t.accepts)
}

// accepts reports whether the test accepts a value itself, without regard to an array's elements.
func (t *test) accepts(value dust.Value) bool {
	if value.Kind() == dust.Object {
		return slices.ContainsFunc(t.objects, func(f filter) bool { return f.holds(value) })
	}
	if value.Kind() == dust.Array {
		isEmpty := len(value.Items()) == 0
		return isEmpty && t.acceptsMemberless || slices.ContainsFunc(t.arrays, func(array dust.Value) bool { return equal(array, value) })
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

// keys returns a set that has the key of every value for which the condition holds.
func (c *condition) keys() valuekey.Set {
	keys := valuekey.Set{valuekey.All()}
	for i := range c.tests {
		t := &c.tests[i]
		if t.acceptsAny || t.acceptsMemberless {
			continue
		}
		accepted := append(slices.Clip(t.scalars), valuekey.Arrays())
		if len(t.objects) > 0 {
			accepted = append(accepted, valuekey.Objects())
		}
		keys = keys.Intersect(accepted...)
	}
	return keys
}

// with returns the filter with the conditions of other added. Conditions on one name are joined, so that an index
// can serve them together.
func (f filter) with(other filter) filter {
	for _, c := range other {
		i := slices.IndexFunc(f, func(known condition) bool { return known.name == c.name })
		if i < 0 {
			f = append(f, c)
		} else {
			f[i].tests = append(f[i].tests, c.tests...)
		}
	}
	return f
}

// parseFilter converts a filter document. It refuses what is no object, and unknown or misused operators.
func parseFilter(document dust.Value) (filter, error) {
	if document.Kind() != dust.Object {
		return nil, invalid("is %v, want an object", document.Kind())
	}
	var f filter
	for _, m := range document.Members() {
		if isOperator(m) {
			return nil, misplacedOperator(m.Name)
		}
		tests, err := parseTests(m.Value)
		if err != nil {
			return nil, tree.Within(tree.Quote(m.Name), err)
		}
		f = append(f, condition{m.Name, tests})
	}
	return f, nil
}

func isOperator(m dust.Member) bool { return strings.HasPrefix(m.Name, "$") }

// operators lists the known operators, for error messages.
const operators = "$gt, $gte, $lt, $lte, $in and $exists"

func unknownOperator(name string) error {
	return invalid("the operator %s is unknown; there are only %s, and a plain value for equality", tree.Quote(name), operators)
}

// misplacedOperator returns the error for an operator where a member's name is expected.
func misplacedOperator(name string) error {
	if !slices.Contains([]string{"$gt", "$gte", "$lt", "$lte", "$in", "$exists"}, name) {
		return unknownOperator(name)
	}
	return invalid(`the operator %s must stand under a name, and only beside other operators, as in {"year": {%q: ...}}`, name, name)
}

// parseTests converts what a filter gives for one name: an object of operators, or a value to equal.
func parseTests(value dust.Value) ([]test, error) {
	members := value.Members()
	if len(members) == 0 || slices.ContainsFunc(members, func(m dust.Member) bool { return !isOperator(m) }) {
		t, err := equalsAny(value)
		return []test{t}, err
	}
	tests := make([]test, len(members))
	for i, m := range members {
		var err error
		tests[i], err = parseOperator(m.Name, m.Value)
		if err != nil {
			return nil, err
		}
	}
	return tests, nil
}

func parseOperator(name string, operand dust.Value) (test, error) {
	switch name {
	case "$gt", "$gte", "$lt", "$lte":
		return comparison(name, operand)
	case "$in":
		if operand.Kind() != dust.Array {
			return test{}, invalid("$in takes an array, not %v", operand.Kind())
		}
		return equalsAny(operand.Items()...)
	case "$exists":
		exists, ok := operand.Bool()
		if !ok {
			return test{}, invalid("$exists takes true or false, not %v", operand.Kind())
		}
		return test{acceptsAny: exists, acceptsMissing: !exists}, nil
	}
	return test{}, unknownOperator(name)
}

// comparison returns the test of the operator $gt, $gte, $lt or $lte. It accepts only values of the bound's type.
func comparison(operator string, bound dust.Value) (test, error) {
	key := tree.ValueKey(bound)
	keys := valuekey.Numbers()
	if bound.Kind() == dust.String {
		keys = valuekey.Texts()
	}
	if !keys.Contains(key) {
		return test{}, invalid("%s takes a number or text, not %v", operator, bound.Kind())
	}
	switch operator {
	case "$gt":
		keys.From = valuekey.Next(key)
	case "$gte":
		keys.From = key
	case "$lt":
		keys.To = key
	case "$lte":
		keys.To = valuekey.Next(key)
	}
	return test{scalars: valuekey.Set{keys}}, nil
}

// equalsAny returns the test that accepts each of the values. An object among them is a filter on members.
func equalsAny(values ...dust.Value) (test, error) {
	var t test
	var scalars []valuekey.Range
	for _, value := range values {
		switch value.Kind() { //nolint:exhaustive // all other kinds are scalars
		case dust.Array:
			t.arrays = append(t.arrays, value)
		case dust.Object:
			members, err := parseFilter(value)
			if err != nil {
				return t, err
			}
			t.objects = append(t.objects, members)
			t.acceptsMemberless = t.acceptsMemberless || len(members) > 0 && members.holds(dust.Value{})
		default:
			scalars = append(scalars, valuekey.Only(tree.ValueKey(value)))
		}
	}
	t.scalars, t.acceptsMissing = valuekey.Union(scalars...), t.acceptsMemberless
	return t, nil
}

// countValues returns how many values a document consists of, including itself.
func countValues(document dust.Value) int {
	count := 1
	for _, item := range document.Items() {
		count += countValues(item)
	}
	for _, m := range document.Members() {
		count += countValues(m.Value)
	}
	return count
}

func invalid(format string, args ...any) error { return tree.Refuse(tree.Invalid, format, args...) }
