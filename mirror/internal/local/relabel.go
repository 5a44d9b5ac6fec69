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

// Relabel gives the copy old other metadata of the same bytes. The caller holds the path's turn.
// After an error the copy is as it was.
func (d *Dir) Relabel(ctx context.Context, path objectstore.Path, old *Entry, md Metadata) error {
	blocks, err := d.Blocks(ctx, path, old)
	if err != nil {
		return Fail("read the .meta file", path, err)
	}
	md.Blocks = blocks
	name := d.Layout.Name(path, old.hashed)
	temp, info, err := d.writeMeta(ctx, path, name, md)
	if err != nil {
		return err
	}
	e := newEntry(md)
	e.hashed, e.dataTime = old.hashed, old.dataTime
	e.metaTime, e.metaSize = info.ModTime.UnixNano(), uint32(info.Size)
	d.swap.Lock()
	defer d.swap.Unlock()
	if err := d.FS.Rename(temp, d.Join(name.Meta())); err != nil {
		d.CleanTemp(path, temp)
		return Fail("rename the .meta file into place", path, err)
	}
	if d.Index.replace(path, old, e) {
		d.Files.retire(old)
	}
	return nil
}
