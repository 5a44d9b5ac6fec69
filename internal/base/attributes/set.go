package attributes

import (
	"encoding/json"
	"maps"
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
