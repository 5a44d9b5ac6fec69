package stardust

import (
	"bytes"
	"cmp"
	"io"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/storage/chunk"
)

// The words for edits in messages.
const (
	verbPut     = "put"
	verbMkdir   = "mkdir"
	verbRename  = "rename"
	verbDelete  = "delete"
	verbPatch   = "patch"
	verbRequire = "require"
)

// Put adds a [Tree.Put]. It reads and stores the content now. An error of the reader is the cause of
// the one that it returns.
func (b *Batch) Put(path string, from io.Reader, options *PutOptions) error {
	return b.addFile(path, options, func() (*payload.Draft, error) {
		stream, err := b.tree.Waiting().upload()
		if err != nil {
			return nil, err
		}
		defer func() { _ = stream.Close() }() // always nil
		stream.activity = b.turn.activity()
		if _, err := stream.ReadFrom(from); err != nil {
			return nil, err
		}
		return stream.detach()
	})
}

// WriteFile is [Batch.Put] of bytes in memory. It does not keep them.
func (b *Batch) WriteFile(path string, data []byte, options *PutOptions) error {
	if b.tree.writable() == nil && b.tree.db.engine().SendsContent() {
		held, err := b.HoldFile(path, data, options)
		if held {
			return err
		}
	}
	if len(data) > chunk.Max { // worth several processors
		return b.Put(path, bytes.NewReader(data), options)
	}
	return b.addFile(path, options, func() (*payload.Draft, error) {
		db := b.tree.db
		if err := db.enter(); err != nil {
			return nil, err
		}
		defer db.calls.Done()
		return db.engine().Payloads.DraftOf(b.tree.context(), data)
	})
}

// HoldFile is [Batch.WriteFile] that waits for neither the disk nor another process: it keeps a copy of the bytes
// until the commit. It does nothing, and reports false, for more than 64 KiB or if the memory budget has no room.
func (b *Batch) HoldFile(path string, data []byte, options *PutOptions) (held bool, _ error) {
	if b.Err() != nil {
		return true, b.Err()
	}
	d := b.tree.db.engine().Payloads.Hold(data)
	if d == nil {
		return false, nil
	}
	err := b.addFile(path, options, func() (*payload.Draft, error) { return d, nil })
	if err != nil {
		d.Abandon()
	}
	return true, err
}

// PutUpload adds a [Tree.PutUpload]. The upload can only be closed afterwards.
func (b *Batch) PutUpload(path string, upload *Upload, options *PutOptions) error {
	return b.addFile(path, options, func() (*payload.Draft, error) {
		stream := upload.plugin()
		if stream == nil || stream.db != b.tree.db {
			return nil, invalid("upload: does not belong to this database")
		}
		return stream.detach()
	})
}

// detach ends an upload, and returns its content for the caller to publish or abandon.
func (s *PluginStream) detach() (d *payload.Draft, err error) {
	err = s.write(opBatch, func(u *payload.Upload) (err error) {
		d, err = s.draftOf(u)
		return err
	})
	return d, err
}

// draftOf is detach within a call of the stream.
func (s *PluginStream) draftOf(u *payload.Upload) (*payload.Draft, error) {
	if s.db.engine().SendsContent() && !payload.IsAppend(s.ctx) { // a holder would cut it as an upload
		held := u.Hold()
		if held != nil {
			return held, nil
		}
	}
	return u.Detach(s.ctx)
}

// addFile adds a put of the content that store returns.
func (b *Batch) addFile(path string, options *PutOptions, store func() (*payload.Draft, error)) error {
	return b.add(verbPut, path, func() (commit.Edit, *payload.Draft, error) {
		file, err := b.tree.newFile(path, options)
		if err != nil {
			return file, nil, err
		}
		d, err := store()
		if err != nil {
			return file, nil, err
		}
		if payload.IsRewrite(b.tree.context()) {
			d.OfferRecords(b.tree.context())
		}
		engine.Bring(&file, d)
		return file, d, nil
	})
}

// addEdit adds an edit that brings no content.
func (b *Batch) addEdit(verb, path string, prepare func() (commit.Edit, error)) error {
	return b.add(verb, path, func() (commit.Edit, *payload.Draft, error) {
		edit, err := prepare()
		return edit, nil, err
	})
}

// PutPublished adds a [Tree.PutPublished], which copies a file without reading it. The content of
// this batch's earlier edits counts as published.
func (b *Batch) PutPublished(path string, digest Digest, options *PutOptions) error {
	return b.addEdit(verbPut, path, func() (commit.Edit, error) {
		file, err := b.tree.newFile(path, options)
		file.Digest, file.Copied = digest, true
		return file, err
	})
}

// Mkdir adds a [Tree.Mkdir].
func (b *Batch) Mkdir(path string, options *MkdirOptions) error {
	return b.addEdit(verbMkdir, path, func() (commit.Edit, error) { return b.tree.db.mkdirEdit(path, orZero(options)) })
}

// Rename adds a [Tree.Rename].
func (b *Batch) Rename(from, to string, options *RenameOptions) error {
	return b.addEdit(verbRename, from, func() (commit.Edit, error) { return renameEdit(from, to, orZero(options)) })
}

// Delete adds a [Tree.Delete].
func (b *Batch) Delete(path string, options *DeleteOptions) error {
	return b.addEdit(verbDelete, path, func() (commit.Edit, error) { return deleteEdit(path, orZero(options)) })
}

// Patch adds a [DB.Patch] of the attributes of the node at a path.
func (b *Batch) Patch(path string, patch *Document, expectedRevision int64) error {
	return b.addEdit(verbPatch, path, func() (commit.Edit, error) {
		at, badPath := splitTarget(path, expectedRevision, "patched")
		changes, err := b.tree.db.patchChanges(patch)
		return commit.Edit{Verb: commit.Patch, At: at, Expected: expectedRevision, Changes: changes}, cmp.Or(badPath, err)
	})
}

// Require adds an edit that changes nothing, but refuses the batch with CodeStaleRevision unless the
// node at a path has a revision. Use it for a file that was read outside the batch. Zero only requires that the
// node exists.
func (b *Batch) Require(path string, revision int64) error {
	return b.addEdit(verbRequire, path, func() (commit.Edit, error) {
		at, err := splitTarget(path, revision, "required")
		return commit.Edit{Verb: commit.Require, At: at, Expected: revision}, err
	})
}

// RequireFree is [Batch.Require] for a path that must not exist. It refuses with CodeNameTaken.
func (b *Batch) RequireFree(path string) error {
	return b.addEdit(verbRequire, path, func() (commit.Edit, error) {
		at, err := splitPath(path)
		return commit.Edit{Verb: commit.RequireFree, At: at}, err
	})
}
