package query

import (
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/base/spelling"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/valuekey"
)

// parseFilter converts a filter document. It refuses what is no object, and unknown or misused operators.
func parseFilter(document dust.Value) (f filter, _ error) {
	if document.Kind() != dust.Object {
		return f, invalid("is %v, want an object", document.Kind())
	}
	var joined filter
	for _, m := range document.Members() {
		switch {
		case joinsFilters(m.Name):
			more, err := parseBranches(m.Name, m.Value)
			if err != nil {
				return f, err
			}
			joined.add(more)
		case isOperator(m.Name):
			return f, misplacedOperator(m.Name)
		default:
			tests, err := parseTests(m.Value)
			if err != nil {
				return f, tree.Within(tree.Quote(m.Name), err)
			}
			f.conditions = append(f.conditions, condition{m.Name, tests})
		}
	}
	joined.add(f)
	return joined, nil
}

// parseBranches converts the operand of $or or $and.
func parseBranches(operator string, operand dust.Value) (all filter, err error) {
	branches := make([]filter, len(operand.Items()))
	if len(branches) == 0 {
		return all, invalid("%s takes an array of at least one filter", operator)
	}
	for i, item := range operand.Items() {
		branches[i], err = parseFilter(item)
		if err != nil {
			return all, tree.Within(operator, err)
		}
	}
	if operator == "$or" {
		return anyOf(branches), nil
	}
	for _, branch := range branches {
		all.add(branch)
	}
	return all, nil
}

func isOperator(name string) bool { return strings.HasPrefix(name, "$") }

func joinsFilters(operator string) bool { return operator == "$or" || operator == "$and" }

// valueOperators lists the operators that stand under a name.
const valueOperators = "$eq, $gt, $gte, $lt, $lte, $ne, $in, $nin, $all, $exists, $icontains"

func unknownOperator(name string) error {
	return invalid("the operator %s is unknown; there are only %s, $or and $and", tree.Quote(name), valueOperators)
}

// misplacedOperator returns the error for an operator where a member's name is expected.
func misplacedOperator(name string) error {
	if !slices.Contains(strings.Split(valueOperators, ", "), name) {
		return unknownOperator(name)
	}
	return invalid(`the operator %s must stand under a name, and only beside other operators, as in {"year": {%q: ...}}`, name, name)
}

// parseTests converts what a filter gives for one name: an object of operators, or a value to equal. It returns at
// least one test.
func parseTests(value dust.Value) (tests []test, _ error) {
	members := value.Members()
	if len(members) == 0 || slices.ContainsFunc(members, func(m dust.Member) bool { return !isOperator(m.Name) || joinsFilters(m.Name) }) {
		t, err := equalsAny(value)
		return []test{t}, err
	}
	for _, m := range members {
		more, err := parseOperator(m.Name, m.Value)
		if err != nil {
			return nil, err
		}
		tests = append(tests, more...)
	}
	return tests, nil
}

func parseOperator(name string, operand dust.Value) (_ []test, err error) {
	if (name == "$in" || name == "$nin" || name == "$all") && operand.Kind() != dust.Array {
		return nil, invalid("%s takes an array, not %v", name, operand.Kind())
	}
	var t test
	switch name {
	case "$gt", "$gte", "$lt", "$lte":
		key := tree.ValueKey(operand)
		if !valuekey.Numbers().Contains(key) && !valuekey.Texts().Contains(key) {
			return nil, invalid("%s takes a number or text, not %v", name, operand.Kind())
		}
		t.scalars = keysBeyond(key, strings.HasPrefix(name, "$gt"), strings.HasSuffix(name, "e"))
	case "$eq":
		if valuekey.Scalars().Contains(tree.ValueKey(operand)) {
			t.scalars = valuekey.Set{valuekey.Only(tree.ValueKey(operand))}
		} else {
			t.wholes = []dust.Value{operand}
		}
	case "$ne":
		t, err = equalsAny(operand)
	case "$in", "$nin":
		t, err = equalsAny(operand.Items()...)
	case "$all":
		return equalsEach(operand.Items())
	case "$exists":
		exists, ok := operand.Bool()
		if !ok {
			return nil, invalid("$exists takes true or false, not %v", operand.Kind())
		}
		t = test{acceptsAny: exists, acceptsMissing: !exists}
	case "$icontains":
		text, isText := operand.Text()
		if !isText {
			return nil, invalid("$icontains takes text, not %v", operand.Kind())
		}
		t.part = new(spelling.NewPart(text))
	default:
		return nil, unknownOperator(name)
	}
	t.isNegated = name == "$ne" || name == "$nin"
	return []test{t}, err
}

// keysBeyond returns the keys above or below the key of a number or a text. They are all of that type.
func keysBeyond(bound string, isAbove, includesBound bool) valuekey.Set {
	keys := valuekey.Numbers()
	if !keys.Contains(bound) {
		keys = valuekey.Texts()
	}
	if isAbove != includesBound {
		bound = valuekey.Next(bound)
	}
	if isAbove {
		keys.From = bound
	} else {
		keys.To = bound
	}
	return valuekey.Union(keys)
}

// equalsEach returns a test for each of the values. Without values nothing passes, as in MongoDB.
func equalsEach(values []dust.Value) (tests []test, err error) {
	tests = make([]test, max(len(values), 1))
	for i := 0; i < len(values) && err == nil; i++ {
		tests[i], err = equalsAny(values[i])
	}
	return tests, err
}

// equalsAny returns the test that accepts each of the values. An object among them is a filter on members.
func equalsAny(values ...dust.Value) (test, error) {
	var t test
	var scalars []valuekey.Range
	for _, value := range values {
		switch value.Kind() { //nolint:exhaustive // all other kinds are scalars
		case dust.Array:
			t.wholes = append(t.wholes, value)
		case dust.Object:
			members, err := parseFilter(value)
			if err != nil {
				return t, err
			}
			t.objects = append(t.objects, members)
			t.acceptsMemberless = t.acceptsMemberless || !members.isEmpty() && members.holds(dust.Value{})
		default:
			scalars = append(scalars, valuekey.Only(tree.ValueKey(value)))
		}
	}
	t.scalars = valuekey.Union(scalars...)
	t.acceptsMissing = t.acceptsMemberless
	return t, nil
}

// refuseNull refuses a document that has null at any depth. A program puts null there by mistake, as with the id of a
// user who has not logged in, and any meaning of null would show that user files.
func refuseNull(document dust.Value) error {
	if document.Kind() == dust.Null {
		return invalid(`null is no value to compare with; {"$exists": false} finds the files that lack an attribute, and {"$exists": true} those that have it`)
	}
	for _, item := range document.Items() {
		if err := refuseNull(item); err != nil {
			return err
		}
	}
	for _, m := range document.Members() {
		if err := refuseNull(m.Value); err != nil {
			return tree.Within(tree.Quote(m.Name), err)
		}
	}
	return nil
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
