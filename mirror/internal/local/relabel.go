package local

import (
	"context"

	"github.com/stardustdb/stardust/objectstore"
)

// MetadataOf extracts from a response of the remote the metadata to store with a local copy.
func MetadataOf(object *objectstore.GetResult) Metadata {
	return Metadata{
		Size: object.Meta.Size, Modified: object.Meta.LastModified, ETag: object.Meta.ETag, Version: object.Meta.Version,
		Attributes: object.Attributes, Headers: object.Headers,
	}
}

// UpdateMetadata replaces the in-memory metadata of the copy old, whose bytes are unchanged. It returns the new
// entry, or nil if old is not the path's current entry. The caller holds the path lock until it has called
// SaveMetadata.
func (d *Dir) UpdateMetadata(path objectstore.Path, old *Entry, md Metadata) *Entry {
	e := newEntry(md)
	// Keep the old file times. Once the .meta file is replaced, the startup index will not match it, so the next
	// startup reads the file.
	e.hasHashedName, e.objectFileTime, e.metaFileTime, e.metaFileSize = old.hasHashedName, old.objectFileTime, old.metaFileTime, old.metaFileSize
	if !d.Index.replace(path, old, e) {
		return nil
	}
	d.Files.retire(old)
	return e
}

// SaveMetadata rewrites the .meta file of a copy after UpdateMetadata. The error is an [Error].
func (d *Dir) SaveMetadata(ctx context.Context, path objectstore.Path, e *Entry, md Metadata) (err error) {
	md.BlockSums, err = d.ReadBlockSums(ctx, path, e)
	if err != nil {
		return WrapError("read the .meta file", path, err)
	}
	name := d.Layout.Name(path, e.hasHashedName)
	temp, _, err := d.writeMeta(ctx, path, name, md)
	if err != nil {
		return err
	}
	err = d.FS.Rename(temp, d.Join(name.Meta()))
	if err != nil {
		d.RemoveTemp(path, temp)
	}
	return WrapError("rename the .meta file into place", path, err)
}
