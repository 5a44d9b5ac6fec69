//go:build linux

package mount

import (
	"context"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

// regularFile is the FUSE node of a regular file.
type regularFile struct {
	fs.Inode
	view     *view
	identity *identity
}

// fileHandle is a file that a program opened.
type fileHandle struct {
	file   *file
	writes bool // a reader's close commits nothing and so can't fail
}

func newHandle(f *file, node *fs.Inode, flags uint32) *fileHandle {
	h := &fileHandle{f, flags&syscall.O_ACCMODE != syscall.O_RDONLY}
	if h.writes {
		f.writers.Add(1)
		f.node.Store(node)
	}
	return h
}

var (
	_ fs.NodeOpener    = (*regularFile)(nil)
	_ fs.NodeReader    = (*regularFile)(nil)
	_ fs.NodeWriter    = (*regularFile)(nil)
	_ fs.NodeFlusher   = (*regularFile)(nil)
	_ fs.NodeFsyncer   = (*regularFile)(nil)
	_ fs.NodeReleaser  = (*regularFile)(nil)
	_ fs.NodeGetattrer = (*regularFile)(nil)
	_ fs.NodeSetattrer = (*regularFile)(nil)
	_ fs.NodeStatfser  = (*regularFile)(nil)
)

// Open implements fs.NodeOpener.
func (r *regularFile) Open(ctx context.Context, flags uint32) (fs.FileHandle, uint32, syscall.Errno) {
	// After ESTALE the kernel looks the path up and repeats the request, but only once.
	_, repeated := r.view.retriedOpens.LoadAndDelete(threadOf(ctx))
	h, how, errno := r.open(ctx, flags, repeated)
	if errno == syscall.ESTALE && !repeated {
		r.view.retriedOpens.Store(threadOf(ctx), true)
	}
	return h, how, errno
}

func (r *regularFile) open(ctx context.Context, flags uint32, repeated bool) (fs.FileHandle, uint32, syscall.Errno) {
	reads, empties := flags&syscall.O_ACCMODE == syscall.O_RDONLY, flags&syscall.O_TRUNC != 0
	if (!reads || empties) && !r.view.writable {
		return nil, 0, syscall.EROFS
	}
	if !repeated {
		if errno := r.view.pullBeforeOpen(flags, r.identity.entity.Load()); errno != 0 {
			return nil, 0, errno
		}
		if (!reads || empties) && r.hasLeftCachedPath() {
			return nil, 0, syscall.ESTALE
		}
	}
	f, err := r.view.open(r.identity)
	if err != nil {
		return nil, 0, errnoOf(err)
	}
	// The kernel would cut new content at the old size. For reads it is enough to expire the attributes, but sendfile
	// needs another lookup.
	isNew := f.hasNewContent() && !empties
	if isNew || r.view.live && r.view.cache.mayHaveMissedCommit() {
		expireNodeAttributes(r.EmbeddedInode())
	}
	if isNew && !repeated {
		f.releaseWithoutWaiting()
		return nil, 0, syscall.ESTALE
	}
	if !reads || empties {
		f.recordPath()
		f.hasCommitted.Store(false) // the kernel may not have released the last descriptor yet
	}
	if empties {
		err := f.truncate(ctx, 0)
		if f.setWriter(threadOf(ctx)); err == nil && reads && !f.awaitsClose() {
			err = f.commit(ctx) // commit the truncation now, since closing a read-only file commits nothing
		}
		if err != nil {
			f.releaseWithoutWaiting()
			return nil, 0, errnoOf(err)
		}
	}
	var how uint32
	if !r.view.live {
		how = fuse.FOPEN_KEEP_CACHE
	}
	if reads {
		how |= fuse.FOPEN_NOFLUSH // there is nothing to commit
	}
	return newHandle(f, r.EmbeddedInode(), flags), how, 0
}

// Read implements fs.NodeReader.
func (r *regularFile) Read(_ context.Context, h fs.FileHandle, p []byte, offset int64) (fuse.ReadResult, syscall.Errno) {
	n, err := h.(*fileHandle).file.readAt(p, offset)
	if err != nil {
		return nil, errnoOf(err)
	}
	return fuse.ReadResultData(p[:n]), 0
}

// Write implements fs.NodeWriter.
func (r *regularFile) Write(ctx context.Context, h fs.FileHandle, p []byte, offset int64) (uint32, syscall.Errno) {
	r.view.bursts.noteWrite(threadOf(ctx))
	n, err := h.(*fileHandle).file.writeAt(ctx, p, offset)
	if n > 0 {
		return uint32(n), 0
	}
	return 0, errnoOf(err)
}

// Flush implements fs.NodeFlusher: it is what close waits for.
func (r *regularFile) Flush(ctx context.Context, h fs.FileHandle) syscall.Errno {
	opened := h.(*fileHandle)
	if !opened.writes {
		return 0
	}
	return opened.file.closeErrno(opened.file.flush(ctx))
}

// threadOf returns the number of the thread that made a request.
func threadOf(ctx context.Context) uint32 {
	if caller, ok := fuse.FromContext(ctx); ok {
		return caller.Pid
	}
	return 0
}

// Fsync implements fs.NodeFsyncer.
func (r *regularFile) Fsync(ctx context.Context, h fs.FileHandle, _ uint32) syscall.Errno {
	f := h.(*fileHandle).file
	return f.closeErrno(f.commit(ctx))
}

// Release implements fs.NodeReleaser.
func (r *regularFile) Release(_ context.Context, h fs.FileHandle) syscall.Errno {
	opened := h.(*fileHandle)
	if opened.writes {
		opened.file.writers.Add(-1)
	}
	opened.file.releaseWithoutWaiting()
	return 0
}

// Getattr implements fs.NodeGetattrer.
func (r *regularFile) Getattr(_ context.Context, h fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	var m meta
	if opened, ok := h.(*fileHandle); ok {
		m = opened.file.stat()
	} else {
		entity := r.identity.entity.Load()
		mayCache := r.view.beginRead() != noEpoch && r.view.openFile(entity) == nil && r.view.cache.has(entity)
		var err error
		if m, err = r.view.statFile(r.identity); err != nil {
			return errnoOf(err)
		}
		if mayCache { // the kernel discards this answer if the attributes are expired meanwhile
			out.SetTimeout(cacheTime)
		}
	}
	r.view.fillAttr(r.identity.number, &m, &out.Attr)
	return 0
}

// Setattr implements fs.NodeSetattrer.
func (r *regularFile) Setattr(ctx context.Context, h fs.FileHandle, in *fuse.SetAttrIn, out *fuse.AttrOut) syscall.Errno {
	if errno := r.view.checkSetattr(in); errno != 0 {
		return errno
	}
	var f *file
	if opened, ok := h.(*fileHandle); ok {
		f = opened.file
	} else {
		var err error
		if f, err = r.view.open(r.identity); err != nil {
			return errnoOf(err)
		}
		defer f.releaseWithoutWaiting()
		if !f.awaitsClose() {
			f.recordPath()
		}
	}
	if size, ok := in.GetSize(); ok {
		if err := f.truncate(ctx, int64(size)); err != nil {
			return errnoOf(err)
		}
	}
	if mode, ok := in.GetMode(); ok {
		f.setMode(mode & 0o7777)
	}
	if t, ok := requestedModTime(in); ok {
		if _, err := r.view.prepareToSetTime(ctx, r.identity.entity.Load(), t); err != nil {
			return errnoOf(err)
		}
		f.setTime(t)
	}
	if h == nil && !f.awaitsClose() {
		// No close follows a change made by path, so commit now.
		if err := f.commit(ctx); err != nil {
			return errnoOf(err)
		}
	}
	m := f.stat()
	r.view.fillAttr(r.identity.number, &m, &out.Attr)
	return 0
}

// Statfs implements fs.NodeStatfser.
func (r *regularFile) Statfs(_ context.Context, out *fuse.StatfsOut) syscall.Errno {
	return r.view.statfs(out)
}

// getattr fills in the attributes of a directory or link, which the kernel knows by a number.
func (v *view) getattr(entity, number int64, out *fuse.AttrOut) syscall.Errno {
	m, err := v.stat(entity)
	if err != nil {
		return errnoOf(err)
	}
	v.fillAttr(number, &m, &out.Attr)
	return 0
}

// checkSetattr refuses a change of attributes that the mount does not allow: any change in a past
// revision, and a change of owner.
func (v *view) checkSetattr(in *fuse.SetAttrIn) syscall.Errno {
	if !v.writable {
		return syscall.EROFS
	}
	if uid, ok := in.GetUID(); ok && uid != v.uid {
		return syscall.EPERM
	}
	if gid, ok := in.GetGID(); ok && gid != v.gid {
		return syscall.EPERM
	}
	return 0
}

// requestedModTime returns the modification time that a change sets.
func requestedModTime(in *fuse.SetAttrIn) (time.Time, bool) {
	t, ok := in.GetMTime()
	// Ignore times that the attribute cannot represent.
	return t, ok && t.UTC().Year() >= 0 && t.UTC().Year() <= 9999
}

// statfs describes the disk that the database is on, which fills up first.
func (s *mountState) statfs(out *fuse.StatfsOut) syscall.Errno {
	var disk syscall.Statfs_t
	if err := syscall.Statfs(s.path, &disk); err != nil {
		return errnoOf(err)
	}
	out.FromStatfsT(&disk)
	out.NameLen = maxName
	return 0
}
