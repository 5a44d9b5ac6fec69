//go:build linux

package mount

import (
	"context"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/stardustdb/stardust"
)

// directory is a directory's node.
type directory struct {
	fs.Inode
	view   *view
	entity int64
}

var (
	_ fs.NodeLookuper       = (*directory)(nil)
	_ fs.NodeOpendirHandler = (*directory)(nil)
	_ fs.NodeGetattrer      = (*directory)(nil)
	_ fs.NodeStatfser       = (*directory)(nil)
)

// Lookup implements fs.NodeLookuper.
func (d *directory) Lookup(ctx context.Context, local string, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	name, errno := storedName(local)
	if errno != 0 {
		return nil, errno
	}
	if f := d.view.waiting(d.entity, name); f != nil {
		m := f.stat()
		return d.view.node(ctx, d.EmbeddedInode(), f.who, &m, out), 0
	}
	epoch := d.view.beginRead()
	record, err := d.view.tree.Lookup(d.entity, name)
	if errnoOf(err) == syscall.ENOENT && d.IsRoot() && name == pastName {
		p := &past{shared: d.view.shared}
		p.fill(&out.Attr)
		return d.NewInode(ctx, p, fs.StableAttr{Mode: syscall.S_IFDIR, Ino: pastNumber}), 0
	}
	if err != nil {
		d.view.refused.Delete(threadOf(ctx)) // no open follows
		return nil, errnoOf(err)
	}
	var m meta
	if f := d.view.current(record.Entity); f != nil {
		m = f.stat()
	} else if m, err = d.view.metaOf(&record); err != nil {
		return nil, errnoOf(err)
	}
	d.allowCaching(epoch, &record, out)
	return d.view.node(ctx, d.EmbeddedInode(), d.view.identityOf(record.Entity), &m, out), 0
}

// allowCaching lets the kernel cache an entry of the present tree that was read in an epoch, and reports whether it
// has. A file that is open is never cached, since its name may come to lead to another node without a commit.
func (d *directory) allowCaching(epoch int64, record *stardust.Record, out *fuse.EntryOut) bool {
	if d.view.openFile(record.Entity) != nil || !d.view.cache.admit(epoch, record.Entity, cachedName{d, record.Name}) {
		return false
	}
	out.SetEntryTimeout(cacheTime)
	if record.Kind == stardust.KindFile { // a directory's name is not dropped when its attributes change
		out.SetAttrTimeout(cacheTime)
	}
	return true
}

// Getattr implements fs.NodeGetattrer.
func (d *directory) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	errno := d.view.getattr(d.entity, out)
	if errno == syscall.ENOENT {
		// It was removed, and a program has it open or works in it.
		d.view.fill(d.entity, &meta{directory: true, removed: true, mode: 0o755, mtime: d.view.now()}, &out.Attr)
		errno = 0
	}
	return errno
}

// Statfs implements fs.NodeStatfser.
func (d *directory) Statfs(_ context.Context, out *fuse.StatfsOut) syscall.Errno {
	return d.view.statfs(out)
}

// OpendirHandle implements fs.NodeOpendirHandler.
func (d *directory) OpendirHandle(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return &listing{view: d.view, directory: d}, 0, 0
}
