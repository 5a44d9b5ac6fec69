package dbstore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/objectstore"
)

// Copy implements objectstore.Store. No byte of the content moves.
func (s *Store) Copy(ctx context.Context, from, to objectstore.Path, options *objectstore.CopyOptions) error {
	_, err := s.copy(ctx, from, to, options)
	return s.fail(objectstore.OpCopy, from, err)
}

// copy returns the ETag of what it has copied.
func (s *Store) copy(ctx context.Context, from, to objectstore.Path, options *objectstore.CopyOptions) (etag string, _ error) {
	if options == nil {
		options = &objectstore.CopyOptions{}
	}
	if err := check(ctx, from, to); err != nil {
		return "", err
	}
	if options.Mode == objectstore.Update {
		return "", fmt.Errorf("%w: a copy over an expected version", objectstore.ErrUnsupported)
	}
	tree, err := s.view(ctx)
	if err != nil {
		return "", err
	}
	record, err := s.find(tree, from)
	if err != nil {
		return "", err
	}
	source, err := s.meta(tree, from, record)
	if err != nil {
		return "", err
	}
	w := write{path: to, mode: options.Mode}
	if w.attributes, w.tags, err = attributes(tree, record); err != nil {
		return "", err
	}
	if options.Attributes != nil {
		w.attributes = *options.Attributes
	}
	if isFolder(from) && !isFolder(to) {
		// A directory has no payload; as a file it is an empty one.
		_, err = s.Put(ctx, to, objectstore.Bytes(nil), &objectstore.PutOptions{Mode: w.mode, Attributes: w.attributes, Tags: w.tags})
		return source.ETag, err
	}
	_, err = s.write(ctx, w, original{tree, record}.put, record.Size)
	return source.ETag, err
}

// original is a file to be copied, and the state of the tree that it was found in.
type original struct {
	tree   stardust.Tree
	record stardust.Record
}

// put writes the copy. It has the original's permissions and time, since S3 clients rename
// by copying, and its ETag.
func (from original) put(to *target) (stardust.Record, error) {
	o, err := identify(from.tree, from.record)
	if err == nil {
		err = to.keep(keptETag{ETag: o.etag, SHA256: from.record.Digest.String()})
	}
	if err != nil {
		return stardust.Record{}, err
	}
	file, err := from.tree.FileAttributes(from.record.Entity)
	if err != nil {
		return stardust.Record{}, err
	}
	itself := to.update.Version == o.version
	if !itself && (file.HasMode || file.Symlink || !file.ModTime.IsZero()) {
		file.Mode &= fs.ModePerm // as cp does
		to.options.File = &file
	}
	return to.tree.PutPublished(to.in, from.record.Digest, &to.options)
}

// Rename implements objectstore.Store: a Copy and a Delete.
func (s *Store) Rename(ctx context.Context, from, to objectstore.Path, options *objectstore.CopyOptions) error {
	etag, err := s.copy(ctx, from, to, options)
	if err == nil && from != to {
		_, err = s.remove(ctx, from, etag)
		if errors.Is(err, objectstore.ErrNotFound) || errors.Is(err, objectstore.ErrPrecondition) {
			err = nil // another has deleted it, or written a new one
		}
	}
	return s.fail(objectstore.OpRename, from, err)
}
