//go:build linux

package storemount

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"syscall"
	"unicode/utf8"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/stardustdb/stardust/internal/gateway/fusemount"
	"github.com/stardustdb/stardust/objectstore"
)

// directory is the node of a prefix.
type directory struct {
	fs.Inode
	bucket *bucket
	prefix string // the prefix of the directory's keys: empty, or ending in "/"
}

var (
	_ fs.NodeLookuper       = (*directory)(nil)
	_ fs.NodeOpendirHandler = (*directory)(nil)
	_ fs.NodeGetattrer      = (*directory)(nil)
	_ fs.NodeStatfser       = (*directory)(nil)
)

// Lookup implements fs.NodeLookuper.
func (d *directory) Lookup(ctx context.Context, name string, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	switch {
	case len(name) > maxName:
		return nil, syscall.ENAMETOOLONG
	case !utf8.ValidString(name) || len(d.prefix)+len(name) > objectstore.MaxPathLength:
		return nil, syscall.ENOENT // no key can have this name
	}
	if listed, ok := d.bucket.recent.take(d.prefix+name, d.bucket.now()); ok {
		return d.child(ctx, &listed, out), 0
	}
	found, ok, err := findWithFallback(ctx, d.bucket.store, d.bucket.copies, d.prefix, name)
	switch {
	case err != nil:
		return nil, d.bucket.logFailure("look up", d.prefix+name, err)
	case !ok:
		return nil, syscall.ENOENT
	}
	return d.child(ctx, &found, out), 0
}

// child returns the kernel's node of an entry.
func (d *directory) child(ctx context.Context, e *dirEntry, out *fuse.EntryOut) *fs.Inode {
	key := d.prefix + e.name
	if e.directory {
		d.bucket.fillDirectoryAttr(&out.Attr)
		return d.NewInode(ctx, &directory{bucket: d.bucket, prefix: key + "/"}, stableAttrOf(key, syscall.S_IFDIR))
	}
	d.bucket.fillObjectAttr(&e.object, &out.Attr)
	if known := d.GetChild(e.name); known != nil {
		if o, ok := known.Operations().(*object); ok && o.update(&e.object) {
			return known
		}
	}
	stable := stableAttrOf(key, syscall.S_IFREG)
	stable.Gen += d.bucket.nodes.Add(1) // a node of another version may still be open
	return d.NewInode(ctx, &object{bucket: d.bucket, key: objectstore.Path(key), meta: e.object, known: d.bucket.now()}, stable)
}

// stableAttrOf is the identity of a node. Inode number and generation together hold enough
// bits of a digest that no two keys share them.
func stableAttrOf(key string, kind uint32) fs.StableAttr {
	sum := sha256.Sum256([]byte(key))
	ino := binary.LittleEndian.Uint64(sum[:])%fusemount.InodeLimit | 2 // not the root's, nor zero
	return fs.StableAttr{Mode: kind, Ino: ino, Gen: binary.LittleEndian.Uint64(sum[8:])}
}

// Getattr implements fs.NodeGetattrer.
func (d *directory) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	d.bucket.fillDirectoryAttr(&out.Attr)
	return 0
}

// Statfs implements fs.NodeStatfser. A store has no size.
func (d *directory) Statfs(_ context.Context, out *fuse.StatfsOut) syscall.Errno {
	return d.bucket.statfs(out)
}

// OpendirHandle implements fs.NodeOpendirHandler.
func (d *directory) OpendirHandle(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return &listing{directory: d}, 0, 0
}

func (b *bucket) statfs(out *fuse.StatfsOut) syscall.Errno {
	out.Bsize, out.Frsize, out.NameLen = 1<<17, 1<<17, maxName
	return 0
}

// logFailure logs an error, of which the program sees only the errno.
func (b *bucket) logFailure(did, key string, err error) syscall.Errno {
	errno := errnoOf(err)
	if errno == syscall.EIO || errno == syscall.EACCES || errno == syscall.ETIMEDOUT {
		b.log.Error("file system call failed", "did", did, "key", key, "error", err)
	}
	return errno
}
