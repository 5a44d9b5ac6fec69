//go:build linux

package storemount

import (
	"context"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/stardustdb/stardust/objectstore"
)

// object is the node of an object. The kernel has one size and one set of pages for it, so
// while it is open it stands for one version, and another version gets a node of its own.
type object struct {
	fs.Inode
	bucket *bucket
	key    objectstore.Path

	mu    sync.Mutex
	meta  objectstore.ObjectMeta // the object's latest known metadata
	known time.Time              // when meta was fetched
	pages objectstore.ObjectMeta // the version that the kernel may have pages of
	opens int
	stale bool // another node takes its place
}

var (
	_ fs.NodeOpener    = (*object)(nil)
	_ fs.NodeReader    = (*object)(nil)
	_ fs.NodeReleaser  = (*object)(nil)
	_ fs.NodeGetattrer = (*object)(nil)
	_ fs.NodeStatfser  = (*object)(nil)
)

// update records an object's metadata, and reports whether this node can stand for that version.
func (o *object) update(meta *objectstore.ObjectMeta) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.updateLocked(meta)
}

// updateLocked records an object's metadata, and reports whether this node can stand for that version. The caller holds mu.
func (o *object) updateLocked(meta *objectstore.ObjectMeta) bool {
	if o.stale = o.stale || o.opens > 0 && !isSameVersion(&o.pages, meta); !o.stale {
		o.meta, o.known = *meta, o.bucket.now()
	}
	return !o.stale
}

// Getattr implements fs.NodeGetattrer.
func (o *object) Getattr(ctx context.Context, h fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	if r, ok := h.(*objectReader); ok {
		o.bucket.fillObjectAttr(&r.meta, &out.Attr)
		return 0
	}
	o.mu.Lock()
	meta, known := o.meta, o.known
	o.mu.Unlock()
	if o.bucket.now().Sub(known) >= o.bucket.refresh {
		var err error
		if meta, err = objectstore.Head(ctx, o.bucket.store, o.key); err != nil {
			return o.bucket.logFailure("stat", string(o.key), err)
		}
		if !o.update(&meta) {
			return syscall.ESTALE
		}
	}
	o.bucket.fillObjectAttr(&meta, &out.Attr)
	return 0
}

// Statfs implements fs.NodeStatfser.
func (o *object) Statfs(_ context.Context, out *fuse.StatfsOut) syscall.Errno {
	return o.bucket.statfs(out)
}

// Open implements fs.NodeOpener. All reads see one version, and the kernel keeps its
// cached pages of that version.
func (o *object) Open(ctx context.Context, flags uint32) (fs.FileHandle, uint32, syscall.Errno) {
	if flags&syscall.O_ACCMODE != syscall.O_RDONLY {
		return nil, 0, syscall.EROFS
	}
	open := openReader
	if copies := o.bucket.copies; copies != nil && !copies.Contains(o.key) {
		open = openRangeReader
	}
	r, err := open(ctx, o.bucket.store, o.key)
	if err != nil {
		return nil, 0, o.bucket.logFailure("open", string(o.key), err)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	listed := o.meta
	if !o.updateLocked(&r.meta) {
		r.close()
		return nil, 0, syscall.ESTALE // the kernel looks the name up again
	}
	if !isSameVersion(&listed, &r.meta) || o.pages.Path != "" && !isSameVersion(&o.pages, &r.meta) {
		// The kernel has another version's size or pages, unless it never heard of the node.
		_ = o.NotifyContent(0, 0)
	}
	var keep uint32
	if isSameVersion(&o.pages, &r.meta) {
		keep = fuse.FOPEN_KEEP_CACHE
	}
	o.pages = r.meta
	o.opens++
	return r, keep, 0
}

// Read implements fs.NodeReader.
func (o *object) Read(ctx context.Context, h fs.FileHandle, p []byte, offset int64) (fuse.ReadResult, syscall.Errno) {
	n, err := h.(*objectReader).readAt(ctx, p, offset)
	if err != nil {
		return nil, o.bucket.logFailure("read", string(o.key), err)
	}
	return fuse.ReadResultData(p[:n]), 0
}

// Release implements fs.NodeReleaser.
func (o *object) Release(_ context.Context, h fs.FileHandle) syscall.Errno {
	h.(*objectReader).close()
	o.mu.Lock()
	defer o.mu.Unlock()
	o.opens--
	return 0
}
