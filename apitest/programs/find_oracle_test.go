package programs

import (
	"cmp"
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"math/big"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
)

// The oracle answers a query by a plain scan. It shares no code with the product: it works on encoding/json's
// values, and compares numbers as fractions.

// scanned is a node as a plain scan sees it.
type scanned struct {
	path       string
	record     stardust.Record
	attributes map[string]any
	modified   time.Time
}

// selected returns the attributes that a query with FindOptions.Select shows.
func (n *scanned) selected(names []string) map[string]any {
	shown := maps.Clone(n.attributes)
	maps.DeleteFunc(shown, func(name string, _ any) bool { return names != nil && !slices.Contains(names, name) })
	return shown
}

// finder is a Tree or a Batch.
type finder interface {
	Find(path string, filter stardust.Filter, options *stardust.FindOptions) iter.Seq2[stardust.Match, error]
	Count(path string, filter stardust.Filter, options *stardust.FindOptions) (int64, error)
	Facets(attribute, path string, filter stardust.Filter, options *stardust.FindOptions) ([]stardust.Facet, error)
	Stat(path string) (stardust.FileInfo, error)
	List(path string) iter.Seq2[stardust.Record, error]
}

// decodeJSON returns a JSON value with its numbers as json.Number.
func decodeJSON[T any](t *testing.T, text string) (value T) {
	t.Helper()
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	ok(t, decoder.Decode(&value))
	return value
}

func writtenAttributes(t *testing.T, document *stardust.Document) map[string]any {
	t.Helper()
	text, err := document.JSON()
	ok(t, err)
	attributes := decodeJSON[map[string]any](t, string(text))
	maps.DeleteFunc(attributes, func(name string, _ any) bool { return strings.HasPrefix(name, "stardust/object/") })
	return attributes
}

// scan returns all nodes beneath a directory, in the order of a walk.
func scan(t *testing.T, in finder, directory string) (nodes []scanned) {
	t.Helper()
	for record, err := range in.List(directory) {
		ok(t, err)
		at := path.Join(directory, record.Name)
		var document *stardust.Document
		switch view := in.(type) {
		case stardust.Tree:
			document, err = view.Attributes(at)
		case *stardust.Batch:
			document, err = view.Attributes(at)
		}
		ok(t, err)
		info, err := in.Stat(at)
		ok(t, err)
		nodes = append(nodes, scanned{at, record, writtenAttributes(t, document), info.ModTime()})
		if record.Kind == stardust.KindDirectory {
			nodes = append(nodes, scan(t, in, at)...)
		}
	}
	return nodes
}

// compareScalars orders two numbers or two texts. It reports false for any other pair.
func compareScalars(a, b any) (order int, comparable bool) {
	switch first := a.(type) {
	case json.Number:
		second, isNumber := b.(json.Number)
		if isNumber {
			x, _ := new(big.Rat).SetString(string(first))
			y, _ := new(big.Rat).SetString(string(second))
			return x.Cmp(y), true
		}
	case string:
		second, isText := b.(string)
		return strings.Compare(first, second), isText
	}
	return 0, false
}

func sameValue(a, b any) bool {
	switch first := a.(type) {
	case []any:
		second, isArray := b.([]any)
		return isArray && slices.EqualFunc(first, second, sameValue)
	case map[string]any:
		second, isObject := b.(map[string]any)
		return isObject && maps.EqualFunc(first, second, sameValue)
	case json.Number:
		order, comparable := compareScalars(a, b)
		return comparable && order == 0
	}
	return a == b
}

// missing stands for the value of a member that does not exist.
type missing struct{}

// memberNamed returns what a name of at most one dot stands for in an object.
func memberNamed(value any, name string) any {
	object, _ := value.(map[string]any)
	if member, exists := object[name]; exists {
		return member
	}
	outer, inner, hasDot := strings.Cut(name, ".")
	items, isArray := object[outer].([]any)
	switch {
	case !hasDot:
		return missing{}
	case !isArray:
		return memberNamed(object[outer], inner)
	}
	all, exists := []any{}, false
	for _, item := range items {
		switch member := memberNamed(item, inner).(type) {
		case missing:
		case []any:
			all, exists = append(all, member...), true
		default:
			all, exists = append(all, member), true
		}
	}
	if !exists {
		return missing{}
	}
	return all
}

func membersHold(filter map[string]any, value any) bool {
	for name, wanted := range filter {
		member := memberNamed(value, name)
		branches, _ := wanted.([]any)
		someBranchIs := func(result bool) bool {
			return slices.ContainsFunc(branches, func(branch any) bool { return membersHold(branch.(map[string]any), value) == result })
		}
		if name == "$or" && !someBranchIs(true) || name == "$and" && someBranchIs(false) || name[0] != '$' && !conditionHolds(wanted, member) {
			return false
		}
	}
	return true
}

func conditionHolds(wanted, value any) bool {
	operators, _ := wanted.(map[string]any)
	for name, operand := range operators {
		if !strings.HasPrefix(name, "$") || name == "$or" {
			return equalityHolds(wanted, value)
		}
		if !operatorHolds(name, operand, value) {
			return false
		}
	}
	return len(operators) > 0 || equalityHolds(wanted, value)
}

func operatorHolds(name string, operand, value any) bool {
	switch name {
	case "$exists":
		return operand == (value != missing{})
	case "$ne":
		return !equalityHolds(operand, value)
	case "$nin":
		return !operatorHolds("$in", operand, value)
	case "$all":
		return len(operand.([]any)) > 0 && !slices.ContainsFunc(operand.([]any), func(wanted any) bool { return !equalityHolds(wanted, value) })
	case "$in":
		return slices.ContainsFunc(operand.([]any), func(wanted any) bool { return equalityHolds(wanted, value) })
	}
	elements, _ := value.([]any)
	return slices.ContainsFunc(append([]any{value}, elements...), func(one any) bool {
		if name == "$eq" {
			return sameValue(operand, one)
		}
		if name == "$icontains" {
			text, isText := one.(string)
			return isText && strings.Contains(inCapitals(text), inCapitals(operand.(string)))
		}
		order, comparable := compareScalars(one, operand)
		return comparable && map[string]bool{"$gt": order > 0, "$gte": order >= 0, "$lt": order < 0, "$lte": order <= 0}[name]
	})
}

// inCapitals returns a text in upper case, and joins the one accent that the model has to its letter.
func inCapitals(text string) string {
	return strings.ReplaceAll(strings.ToUpper(text), "E\u0301", "É")
}

func equalityHolds(wanted, value any) bool {
	members, isFilter := wanted.(map[string]any)
	elements, _ := value.([]any)
	return slices.ContainsFunc(append([]any{value}, elements...), func(one any) bool {
		_, isObject := one.(map[string]any)
		items, _ := one.([]any)
		switch {
		case !isFilter:
			return sameValue(wanted, one)
		case len(members) == 0:
			return isObject
		}
		return len(items) == 0 && membersHold(members, one)
	})
}

// sortRank says how a value sorts: numbers, text, false, true, and last all that is sorted by path.
func sortRank(value any) int {
	switch value {
	case false:
		return 2
	case true:
		return 3
	}
	switch value.(type) {
	case json.Number:
		return 0
	case string:
		return 1
	}
	return unsortable
}

const unsortable = 4

// expectedMatches answers a query from a scan of the whole tree.
func expectedMatches(all []scanned, top string, filter map[string]any, o *stardust.FindOptions) []scanned {
	matches := slices.DeleteFunc(slices.Clone(all), func(n scanned) bool {
		isFile := n.record.Kind == stardust.KindFile
		hasName, _ := path.Match(cmp.Or(o.Name, strings.ToLower(o.IName), "*"), n.record.Name)
		return top != "/" && n.path != top && !strings.HasPrefix(n.path, top+"/") || !hasName ||
			o.Since > 0 && n.record.Revision <= o.Since || o.MaxSize != nil && (!isFile || n.record.Size > *o.MaxSize) ||
			o.Kind != "" && o.Kind != string(n.record.Kind) || o.MinSize != nil && (!isFile || n.record.Size < *o.MinSize) ||
			o.Digest != "" && (!isFile || !strings.HasPrefix(n.record.Digest.String(), o.Digest)) || !membersHold(filter, n.attributes)
	})
	name, isDescending := strings.CutPrefix(o.OrderBy, "-")
	slices.SortStableFunc(matches, func(a, b scanned) int {
		x, y := a.sortValue(name), b.sortValue(name)
		if sortRank(x) == unsortable || sortRank(y) == unsortable {
			return cmp.Compare(sortRank(x), sortRank(y))
		}
		byValue, _ := compareScalars(x, y)
		order := cmp.Or(cmp.Compare(sortRank(x), sortRank(y)), byValue, cmp.Compare(creation(a.record), creation(b.record)))
		if isDescending {
			return -order
		}
		return order
	})
	return matches
}

// creation orders nodes by when they were created. A batch shows the entities of its new nodes negated.
func creation(r stardust.Record) int64 { return max(r.Entity, -r.Entity) }

func (n *scanned) sortValue(orderBy string) any {
	switch {
	case orderBy == "$name":
		return n.record.Name
	case orderBy == "$size" && n.record.Kind == stardust.KindFile:
		return json.Number(fmt.Sprint(n.record.Size))
	case orderBy == "$modified":
		return json.Number(fmt.Sprint(n.modified.UnixNano()))
	}
	return memberNamed(n.attributes, orderBy)
}

// expectedFacets counts the values of an attribute. The oldest node decides how a number is spelled.
func expectedFacets(matches []scanned, name string) (facets []stardust.Facet) {
	places := make(map[any]int)
	for _, n := range slices.SortedFunc(slices.Values(matches), func(a, b scanned) int { return cmp.Compare(creation(a.record), creation(b.record)) }) {
		whole := memberNamed(n.attributes, name)
		elements, _ := whole.([]any)
		counted := make(map[int]bool)
		for _, value := range append([]any{whole}, elements...) {
			if sortRank(value) == unsortable {
				continue
			}
			i, isKnown := places[value]
			if !isKnown {
				i = slices.IndexFunc(facets, func(f stardust.Facet) bool { return sameValue(f.Value, value) })
			}
			if i < 0 {
				i, facets = len(facets), append(facets, stardust.Facet{Value: value})
			}
			if !counted[i] {
				facets[i].Count++
			}
			places[value], counted[i] = i, true
		}
	}
	slices.SortFunc(facets, func(a, b stardust.Facet) int {
		byValue, _ := compareScalars(a.Value, b.Value)
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(sortRank(a.Value), sortRank(b.Value)), byValue)
	})
	return facets
}
