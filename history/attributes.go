package history

import (
	"encoding/json"
	"maps"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/attributes"
)

// attributeMap has a node's attributes by name, as JSON.
type attributeMap = map[string]json.RawMessage

// otherAttributes returns a node's attributes other than its parent, name and content.
func otherAttributes(tree stardust.Tree, entity int64) (attributeMap, error) {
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

// adjustAttributes returns a document of attributes after adjust has changed them.
func adjustAttributes(document *stardust.Document, adjust func(attributeMap)) (*stardust.Document, error) {
	members, err := writtenAttributes(document, nil)
	if err != nil {
		return nil, err
	}
	adjust(members)
	return documentOf(members)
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
	return !strings.HasPrefix(name, "stardust/") && !strings.HasPrefix(name, "object-store/")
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
