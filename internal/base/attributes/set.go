package attributes

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
)

// Set has a node's attributes by name, as JSON.
type Set map[string]json.RawMessage

// IsOfProgram reports whether an attribute was defined by a program, and not by Stardust.
func IsOfProgram(name string) bool {
	return !strings.HasPrefix(name, "stardust/") && !strings.HasPrefix(name, "object-store/")
}

// IsBuiltIn reports whether an attribute is a node's parent, name or digest.
func IsBuiltIn(name string) bool { return strings.HasPrefix(name, "stardust/object/") }

// ForNewContent returns the written attributes without what describes the file's present content.
func (s Set) ForNewContent() Set {
	kept := make(Set, len(s))
	for name, value := range s {
		if IsBuiltIn(name) || name == NameETag || name == NameMetadata && WrittenOverS3(s[NameETag]) {
			continue
		}
		kept[name] = value
		var members Set
		if !Shared(name) || json.Unmarshal(value, &members) != nil {
			continue
		}
		count := len(members)
		maps.DeleteFunc(members, func(member string, _ json.RawMessage) bool { return DescribesContent(name, member) })
		if len(members) < count {
			kept[name] = members.JSON()
		}
	}
	return kept
}

// Lasting returns the attributes that no save and no import changes: all that describe neither the content nor what a
// file system knows.
func (s Set) Lasting() Set {
	kept := s.ForNewContent()
	delete(kept, NameFile)
	return kept
}

// JSON returns the set as an object, with null for a nil value. Each other value must be valid JSON.
func (s Set) JSON() []byte {
	text, _ := json.Marshal(s) // fails only for an invalid value
	return text
}

// MembersOf returns the members of an attribute's value. It returns nil for a value that is absent, or no object.
func MembersOf(value json.RawMessage) (members Set) {
	if json.Unmarshal(value, &members) != nil {
		return nil
	}
	return members
}

// NamesIn returns the names that any of some sets has, sorted.
func NamesIn(all ...Set) (names []string) {
	for _, one := range all {
		names = slices.AppendSeq(names, maps.Keys(one))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// DifferingNames returns the names whose values differ between two sets, sorted.
func DifferingNames(a, b Set) []string {
	return slices.DeleteFunc(NamesIn(a, b), func(name string) bool { return slices.Equal(a[name], b[name]) })
}

// Equal reports whether two sets have the same names and values.
func (s Set) Equal(other Set) bool { return maps.EqualFunc(s, other, slices.Equal[json.RawMessage]) }

// Put sets an attribute, or deletes it if the value is nil.
func (s Set) Put(name string, value json.RawMessage) {
	if value == nil {
		delete(s, name)
	} else {
		s[name] = value
	}
}

// WithoutNulls returns the attributes that have a value. The result is never nil.
func (s Set) WithoutNulls() Set {
	some := make(Set, len(s))
	for name, value := range s {
		if value != nil && string(value) != "null" {
			some[name] = value
		}
	}
	return some
}

// IsExplicit reports whether an attribute is only ever set on purpose: a program's attribute, or an object's tags. Other
// attributes, such as times and checksums, change along with the content.
func IsExplicit(name string) bool { return IsOfProgram(name) || name == NameTags }

// Explicit returns the attributes for which [IsExplicit] holds.
func (s Set) Explicit() Set {
	some := make(Set)
	for name, value := range s {
		if IsExplicit(name) {
			some[name] = value
		}
	}
	return some
}

// Settings returns the explicit attributes, and those members of the shared ones that do not merely describe the content.
// A member's name follows that of its attribute, after a slash.
func (s Set) Settings() Set {
	some := s.Explicit()
	for _, name := range SharedNames() {
		for member, value := range MembersOf(s[name]) {
			if !DescribesContent(name, member) {
				some[name+"/"+member] = value
			}
		}
	}
	return some
}
