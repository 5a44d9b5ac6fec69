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
	annotation, err := v.Annotation(attributes.NameRoot)
	return annotation.Value, err
}

// StoredFile returns an entity's stored file metadata, or the zero value if the attribute
// has an unexpected form.
func StoredFile(view *catalog.View, entity int64) (f attributes.File, err error) {
	value, err := FileAttribute(view, entity)
	return DecodeFile(value), err
}

// DecodeFile decodes the attribute with the file metadata. It returns the zero value if the
// attribute is nil, or has an unexpected form.
func DecodeFile(value []byte) attributes.File {
	if value == nil {
		return attributes.File{}
	}
	kept, bad := attributes.Decode(value)
	if bad != nil {
		return attributes.File{}
	}
	return kept
}
