package query

import (
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/base/dust"
)

// A dot in a name reaches into an object, as in MongoDB. But names may have dots of their own, so each name is tried whole
// first, and then without ever more of its last parts.

// maxDots is how many of a name's first dots can reach into an object. It bounds the lookups for one name.
const maxDots = 8

// outerNames returns the names of the members in which a name may lie, in the order in which they are tried. The first is
// the name itself.
func outerNames(name string) []string {
	names := []string{name}
	for end := 0; len(names) <= maxDots; end++ {
		dot := strings.IndexByte(name[end:], '.')
		if dot < 0 {
			break
		}
		end += dot
		names = slices.Insert(names, 1, name[:end])
	}
	return names
}

func hasDot(name string) bool { return strings.Contains(name, ".") }

// memberOf returns the value that a name stands for in an object, and whether there is one.
func memberOf(object dust.Value, name string) (dust.Value, bool) {
	if value, exists := object.Member(name); exists || !hasDot(name) {
		return value, exists
	}
	for _, outerName := range outerNames(name)[1:] {
		outer, _ := object.Member(outerName)
		if value, exists := reachInto(outer, name[len(outerName)+1:]); exists {
			return value, true
		}
	}
	return dust.Value{}, false
}

// reachInto is memberOf for any value. For an array of objects, it returns an array of all that the name stands for in them.
func reachInto(outer dust.Value, name string) (_ dust.Value, exists bool) {
	if outer.Kind() == dust.Object {
		return memberOf(outer, name)
	}
	var all []dust.Value
	for _, item := range outer.Items() {
		value, has := memberOf(item, name)
		switch {
		case !has:
			continue
		case value.Kind() == dust.Array:
			all = append(all, value.Items()...)
		default:
			all = append(all, value)
		}
		exists = true
	}
	return dust.NewArray(all...), exists
}
