package tree

import (
	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// FileAttribute returns the encoded file system metadata of a node or of the root, or nil.
func FileAttribute(v *catalog.View, entity int64) ([]byte, error) {
	if entity != catalog.Root {
		return v.Attribute(entity, attributes.NameFile)
	}
	note, err := v.Note(attributes.NameRoot)
	return note.Value, err
}
