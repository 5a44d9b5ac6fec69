package history

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/attributes"
)

// attributeMap has a node's attributes by name, as JSON.
type attributeMap = map[string]json.RawMessage

// readWrittenAttributes returns a node's attributes other than its parent, name and content.
func readWrittenAttributes(tree stardust.Tree, entity int64) (attributeMap, error) {
	return writtenAttributes(tree.Attributes(entity))
}

// writtenAttributes converts the result of a read of attributes. It omits the parent, name and content.
func writtenAttributes(document *stardust.Document, err error) (members attributeMap, _ error) {
	if err == nil {
		err = document.Decode(&members)
	}
	for _, name := range []string{attributeParent, attributeName, attributeDigest} {
		delete(members, name)
	}
	return members, err
}

// withoutNulls returns the attributes that have a value. The map is never nil.
func withoutNulls(all attributeMap) attributeMap {
	some := make(attributeMap, len(all))
	for name, value := range all {
		if value != nil && string(value) != "null" {
			some[name] = value
		}
	}
	return some
}

// namesIn returns the names that any of some maps has, sorted.
func namesIn(all ...attributeMap) (names []string) {
	for _, one := range all {
		names = slices.AppendSeq(names, maps.Keys(one))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// differingNames returns the names whose values differ between two maps, sorted.
func differingNames(a, b attributeMap) []string {
	return slices.DeleteFunc(namesIn(a, b), func(name string) bool { return slices.Equal(a[name], b[name]) })
}

func equalAttributes(a, b attributeMap) bool {
	return maps.EqualFunc(a, b, slices.Equal[json.RawMessage])
}

// setOrDelete sets an attribute, or deletes it if the value is nil.
func setOrDelete(all attributeMap, name string, value json.RawMessage) {
	if value == nil {
		delete(all, name)
	} else {
		all[name] = value
	}
}

func documentOf(members any) (*stardust.Document, error) {
	text, err := json.Marshal(members)
	if err != nil {
		return nil, err
	}
	return stardust.Parse(text, stardust.JSON)
}

// isUserAttribute reports whether an attribute was defined by a program, and not by Stardust. Imports and gateways
// write the reserved attributes, together with a file's content.
func isUserAttribute(name string) bool {
	return attributes.IsOfProgram(name)
}

// isExplicitAttribute reports whether an attribute is only ever set on purpose: a user attribute, or an object's tags. Other
// attributes, such as times and checksums, change along with the content.
func isExplicitAttribute(name string) bool {
	return isUserAttribute(name) || name == attributes.NameTags
}

// explicitAttributes returns the attributes that are only ever set on purpose; see isExplicitAttribute.
func explicitAttributes(all attributeMap) attributeMap {
	some := maps.Clone(all)
	maps.DeleteFunc(some, func(name string, _ json.RawMessage) bool { return !isExplicitAttribute(name) })
	return some
}

// explicitNames returns the names of explicit attributes among some names, or nil.
func explicitNames(names []string) (explicit []string) {
	for _, name := range names {
		if isExplicitAttribute(name) {
			explicit = append(explicit, name)
		}
	}
	return explicit
}
