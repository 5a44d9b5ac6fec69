package local

import (
	"context"

	"github.com/stardustdb/stardust/objectstore"
)

// MetadataOf returns what an answer of the remote says of its object.
func MetadataOf(object *objectstore.GetResult) Metadata {
	return Metadata{
		Size: object.Meta.Size, Modified: object.Meta.LastModified, ETag: object.Meta.ETag, Version: object.Meta.Version,
		Attributes: object.Attributes, Headers: object.Headers,
	}
}

// Relabel gives the copy old other metadata of the same bytes, in memory. It returns the new entry, or
// nil if old is gone. The caller holds the path's turn until it has called SaveLabels.
func (d *Dir) Relabel(path objectstore.Path, old *Entry, md Metadata) *Entry {
	e := newEntry(md)
	// Once the .meta file is replaced, the startup index does not match it, and a start reads the file.
	e.hashed, e.dataTime, e.metaTime, e.metaSize = old.hashed, old.dataTime, old.metaTime, old.metaSize
	if !d.Index.replace(path, old, e) {
		return nil
	}
	d.Files.retire(old)
	return e
}

// SaveLabels replaces the .meta file of a copy that was relabeled. The error is a Local.
func (d *Dir) SaveLabels(ctx context.Context, path objectstore.Path, e *Entry, md Metadata) (err error) {
	md.Blocks, err = d.Blocks(ctx, path, e)
	if err != nil {
		return Fail("read the .meta file", path, err)
	}
	name := d.Layout.Name(path, e.hashed)
	temp, _, err := d.writeMeta(ctx, path, name, md)
	if err != nil {
		return err
	}
	err = d.FS.Rename(temp, d.Join(name.Meta()))
	if err != nil {
		d.CleanTemp(path, temp)
	}
	return Fail("rename the .meta file into place", path, err)
}
