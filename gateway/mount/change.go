//go:build linux

package mount

import (
	"cmp"
	"context"
	"errors"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/localname"
)

var (
	_ fs.NodeCreater   = (*directory)(nil)
	_ fs.NodeMkdirer   = (*directory)(nil)
	_ fs.NodeMknoder   = (*directory)(nil)
	_ fs.NodeSymlinker = (*directory)(nil)
	_ fs.NodeLinker    = (*directory)(nil)
	_ fs.NodeUnlinker  = (*directory)(nil)
	_ fs.NodeRmdirer   = (*directory)(nil)
	_ fs.NodeRenamer   = (*directory)(nil)
	_ fs.NodeSetattrer = (*directory)(nil)
)

// newName returns the stored name of a new node, or refuses it.
func (d *directory) newName(local string) (string, syscall.Errno) {
	if !d.view.writable {
		return "", syscall.EROFS
	}
	name, errno := storedName(local)
	if errno == 0 && d.view.waiting(d.entity, name) != nil {
		errno = syscall.EEXIST
	}
	return name, errno
}

// make makes a node that is whole from the start.
func (d *directory) make(name string, digest *stardust.Digest, m *meta) (*stardust.Record, syscall.Errno) {
	made, err := d.view.tree.Create(stardust.NewNode{Name: name, Parent: d.entity, Digest: digest, File: m.kept()})
	if err != nil {
		return nil, errnoOf(err)
	}
	d.view.touch(d.entity)
	m.revision = made[0].Revision
	return &made[0], 0
}

// Create implements fs.NodeCreater. The file is in the database once it is closed.
func (d *directory) Create(ctx context.Context, name string, flags, mode uint32, out *fuse.EntryOut) (*fs.Inode, fs.FileHandle, uint32, syscall.Errno) {
	if d.view.catchUp(flags, d.entity) {
		return nil, nil, 0, syscall.ESTALE
	}
	f, errno := d.createFile(name, mode)
	if errno == syscall.EEXIST && flags&syscall.O_EXCL == 0 { // another writer's, which the kernel opens instead
		d.view.refused.Store(threadOf(ctx), true)
		errno = syscall.ESTALE
	}
	if errno != 0 {
		return nil, nil, 0, errno
	}
	f.setWriter(threadOf(ctx))
	m := f.stat()
	node := d.view.node(ctx, d.EmbeddedInode(), f.who, &m, out)
	return node, newHandle(f, node, flags), 0, 0
}

// createFile makes an empty file and opens it. The kernel serializes creates within a
// directory.
func (d *directory) createFile(local string, mode uint32) (*file, syscall.Errno) {
	name, errno := d.newName(local)
	if errno != 0 {
		return nil, errno
	}
	if _, err := d.view.tree.Lookup(d.entity, name); err == nil {
		return nil, syscall.EEXIST
	} else if errno := errnoOf(err); errno != syscall.ENOENT {
		return nil, errno
	}
	now := d.view.now()
	d.view.touch(d.entity)
	return d.view.conceive(d.entity, name, mode&0o7777, now), 0
}

// Mknod implements fs.NodeMknoder, for regular files. Nothing closes them, so they
// are in the database at once.
func (d *directory) Mknod(ctx context.Context, name string, mode, _ uint32, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	if kind := mode & syscall.S_IFMT; kind != syscall.S_IFREG && kind != 0 {
		return nil, syscall.EPERM
	}
	f, errno := d.createFile(name, mode)
	if errno != 0 {
		return nil, errno
	}
	defer f.release()
	if err := f.commit(ctx); err != nil {
		f.giveUp()
		return nil, errnoOf(err)
	}
	m := f.stat()
	return d.view.node(ctx, d.EmbeddedInode(), f.who, &m, out), 0
}

// Mkdir implements fs.NodeMkdirer.
func (d *directory) Mkdir(ctx context.Context, local string, mode uint32, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	name, errno := d.newName(local)
	if errno != 0 {
		return nil, errno
	}
	m := meta{directory: true, mode: mode & 0o7777, mtime: d.view.now()}
	record, errno := d.make(name, nil, &m)
	if errno != 0 {
		return nil, errno
	}
	return d.view.node(ctx, d.EmbeddedInode(), newIdentity(record.Entity), &m, out), 0
}

// Symlink implements fs.NodeSymlinker.
func (d *directory) Symlink(ctx context.Context, target, local string, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	name, errno := d.newName(local)
	if errno != 0 {
		return nil, errno
	}
	if target == "" || len(target) > maxTarget {
		return nil, syscall.ENAMETOOLONG
	}
	published, err := publish(d.view.tree, []byte(target))
	if err != nil {
		return nil, errnoOf(err)
	}
	m := meta{symlink: true, size: published.Size, mode: 0o777, mtime: d.view.now()}
	record, errno := d.make(name, &published.Digest, &m)
	if errno != 0 {
		return nil, errno
	}
	return d.view.node(ctx, d.EmbeddedInode(), newIdentity(record.Entity), &m, out), 0
}

// Link implements fs.NodeLinker: it refuses, since a file has one name.
func (d *directory) Link(context.Context, fs.InodeEmbedder, string, *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	return nil, syscall.EPERM
}

// Unlink implements fs.NodeUnlinker. Programs that have the file open can keep using
// it.
func (d *directory) Unlink(_ context.Context, name string) syscall.Errno {
	return d.remove(name, false)
}

// Rmdir implements fs.NodeRmdirer.
func (d *directory) Rmdir(_ context.Context, name string) syscall.Errno {
	return d.remove(name, true)
}

func (d *directory) remove(local string, isDirectory bool) syscall.Errno {
	if !d.view.writable {
		return syscall.EROFS
	}
	name, errno := storedName(local)
	if errno != 0 {
		return errno
	}
	if f := d.view.waiting(d.entity, name); f != nil {
		if isDirectory {
			return syscall.ENOTDIR
		}
		if f.unbornRemoved() {
			d.view.touch(d.entity)
			return 0
		}
	}
	record, err := d.view.tree.Lookup(d.entity, name)
	if err != nil {
		return errnoOf(err)
	}
	switch kind := record.Kind == stardust.KindDirectory; {
	case isDirectory && !kind:
		return syscall.ENOTDIR
	case !isDirectory && kind:
		return syscall.EISDIR
	case kind && len(d.view.allWaiting(record.Entity)) > 0:
		return syscall.ENOTEMPTY
	}
	undo := d.unlinking(&record)
	remove := func(path string, revision int64) error {
		return d.view.tree.Delete(path, &stardust.DeleteOptions{ExpectedRevision: revision, ExpectedEntity: record.Entity})
	}
	whileNamed := func() error {
		d.view.renaming.RLock()
		defer d.view.renaming.RUnlock()
		return d.view.whileNamed(record, remove)
	}
	err = whileNamed()
	if errnoOf(err) == syscall.ENOSPC && d.view.discard(record.Entity) {
		// The file's own draft may be what fills the disk.
		err = whileNamed()
	}
	if err != nil {
		undo()
		return errnoOf(err)
	}
	d.view.gone(&record)
	d.view.touch(d.entity)
	return 0
}

// whileNamed changes a node unless it has lost its path, which another writer may have done since
// the lookup. change must go by the path, and expect the revision. v.renaming is held.
func (v *view) whileNamed(record stardust.Record, change func(path string, revision int64) error) error {
	directory, err := v.pathOf(record.Parent)
	if err != nil {
		return err
	}
	path := directory + "/" + record.Name
	for {
		err := change(path, record.Revision)
		if !isStale(err) {
			return err
		}
		now, gone := v.tree.Resolve(path)
		if gone != nil || now.Entity != record.Entity {
			return cmp.Or(gone, errConflict)
		}
		record = now
	}
}

// move gives a node another directory and name, and has the open files follow.
func (v *view) move(record stardust.Record, parent int64, name string, replace bool) error {
	v.renaming.Lock()
	defer v.renaming.Unlock()
	directory, err := v.pathOf(parent)
	if err != nil {
		return err
	}
	target := directory + "/" + name
	return v.whileNamed(record, func(path string, revision int64) error {
		_, err := v.tree.Rename(path, target, &stardust.RenameOptions{New: !replace, ExpectedRevision: revision})
		if err == nil {
			v.followRename(path, target)
		}
		return err
	})
}

// gone notes that a node no longer has a name.
func (v *view) gone(record *stardust.Record) {
	if record.Kind == stardust.KindDirectory {
		v.untouch(record.Entity)
		return
	}
	v.forget(record.Entity)
}

// unlinking prepares a node for losing its name: an open file's mode and time are read before the
// database forgets them, and a commit that misses the file is no conflict. undo is for when it
// keeps its name after all.
func (d *directory) unlinking(record *stardust.Record) (undo func()) {
	if f := d.view.openFile(record.Entity); f != nil {
		f.stat()
	}
	if child := d.GetChild(localname.Unescape(record.Name)); child != nil {
		if r, ok := child.Operations().(*regular); ok && r.who.entity.Load() == record.Entity {
			r.who.unlinked.Store(true)
			return func() { r.who.unlinked.Store(false) }
		}
	}
	return func() {}
}

// discard drops the uncommittable changes of a file that nobody has open, and reports
// whether there were any.
func (v *view) discard(entity int64) bool {
	f := v.openFile(entity)
	return f != nil && f.giveUp()
}

// forget notes that a file, which may be open, no longer has a name.
func (v *view) forget(entity int64) {
	if f := v.openFile(entity); f != nil {
		f.remove()
		f.end()
	}
}

// drafted returns the file of a name if the database lacks it or its latest content, or nil.
func (v *view) drafted(parent int64, name string) *file {
	f := v.waiting(parent, name)
	if f != nil {
		return f
	}
	record, err := v.tree.Lookup(parent, name)
	if err != nil {
		return nil
	}
	f = v.openFile(record.Entity)
	if f == nil {
		return nil
	}
	f.mu.RLock()
	defer f.mu.RUnlock()
	if !f.written {
		return nil
	}
	return f
}

// Rename implements fs.NodeRenamer.
func (d *directory) Rename(ctx context.Context, local string, newParent fs.InodeEmbedder, newLocal string, flags uint32) syscall.Errno {
	to, ok := newParent.(*directory)
	if !ok || !d.view.writable || !to.view.writable {
		return syscall.EROFS
	}
	if flags&^unix.RENAME_NOREPLACE != 0 {
		return syscall.EINVAL // exchanging two takes more than one commit
	}
	name, errno := storedName(local)
	if errno != 0 {
		return errno
	}
	newName, errno := storedName(newLocal)
	if errno != 0 {
		return errno
	}
	if f := d.view.drafted(d.entity, name); f != nil {
		// Commit it under its original name first, then rename it.
		commit := f.commit // what replaces a file is whole, also after a crash
		if _, err := d.view.tree.Lookup(to.entity, newName); errnoOf(err) == syscall.ENOENT {
			commit = f.commitName
		}
		if err := commit(ctx); errors.Is(err, errConflict) {
			return syscall.EEXIST // after ESTALE the kernel would rename the other writer's file
		} else if err != nil {
			return errnoOf(err)
		}
	}
	record, err := d.view.tree.Lookup(d.entity, name)
	if err != nil {
		return errnoOf(err)
	}
	over, unlock := to.view.held(to.entity, newName)
	defer unlock()
	replaced, err := d.view.tree.Lookup(to.entity, newName)
	there := err == nil || over != nil
	switch {
	case there && flags&unix.RENAME_NOREPLACE != 0:
		return syscall.EEXIST
	case err == nil && replaced.Kind != record.Kind && replaced.Kind == stardust.KindDirectory:
		return syscall.EISDIR
	case there && record.Kind == stardust.KindDirectory && (err != nil || replaced.Kind != record.Kind):
		return syscall.ENOTDIR
	case err == nil && replaced.Kind == stardust.KindDirectory && len(d.view.allWaiting(replaced.Entity)) > 0:
		return syscall.ENOTEMPTY
	}
	undo := func() {}
	if err == nil && replaced.Entity != record.Entity {
		undo = to.unlinking(&replaced)
	}
	d.view.cache.willRename(record.Entity, cachedName{to, newName})
	if err := d.view.move(record, to.entity, newName, flags&unix.RENAME_NOREPLACE == 0); err != nil {
		undo()
		return errnoOf(err)
	}
	d.view.touch(d.entity)
	d.view.touch(to.entity)
	if f := d.view.openFile(record.Entity); f != nil {
		f.renamed()
	}
	switch {
	case over != nil:
		over.bury()
	case err == nil && replaced.Entity != record.Entity:
		d.view.gone(&replaced)
	}
	return 0
}

// Setattr implements fs.NodeSetattrer. The root has no attributes, so another mode is refused.
func (d *directory) Setattr(_ context.Context, _ fs.FileHandle, in *fuse.SetAttrIn, out *fuse.AttrOut) syscall.Errno {
	if errno := d.view.mayChange(in); errno != 0 {
		return errno
	}
	var c change
	if mode, ok := in.GetMode(); ok {
		mode &= 0o7777
		if d.entity == 0 && mode != rootMode {
			return syscall.EPERM
		}
		c.mode = &mode
	}
	if t, ok := timeOf(in); ok {
		c.mtime = &t
	}
	if d.entity != 0 && c != (change{}) {
		if err := d.view.apply(d.entity, &c); err != nil {
			return errnoOf(err)
		}
		if c.mtime != nil {
			d.view.untouch(d.entity)
		}
	}
	return d.view.getattr(d.entity, out)
}
