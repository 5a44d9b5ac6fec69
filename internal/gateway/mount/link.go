//go:build linux

package mount

import (
	"context"
	"io"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

// symlinkNode is the node of a symbolic link, whose target is its content.
type symlinkNode struct {
	fs.Inode
	view   *view
	entity int64
	number int64 // see [identity]; another writer can turn a file of this mount into a link
}

var (
	_ fs.NodeReadlinker = (*symlinkNode)(nil)
	_ fs.NodeGetattrer  = (*symlinkNode)(nil)
	_ fs.NodeSetattrer  = (*symlinkNode)(nil)
)

// maxSymlinkTarget is the longest target that Linux takes.
const maxSymlinkTarget = 4095

// Readlink implements fs.NodeReadlinker.
func (l *symlinkNode) Readlink(context.Context) ([]byte, syscall.Errno) {
	record, err := l.view.tree.Get(l.entity)
	if err != nil {
		return nil, staleIfGone(errnoOf(err))
	}
	if record.Size > maxSymlinkTarget {
		return nil, syscall.EIO
	}
	reader, err := l.view.tree.Open(record.Digest)
	if err != nil {
		return nil, errnoOf(err)
	}
	defer reader.Close()
	target, err := io.ReadAll(reader)
	return target, errnoOf(err)
}

// Getattr implements fs.NodeGetattrer.
func (l *symlinkNode) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	return staleIfGone(l.view.getattr(l.entity, l.number, out))
}

// staleIfGone has the kernel look a link's name up again if the link is gone, since another may have replaced it.
func staleIfGone(errno syscall.Errno) syscall.Errno {
	if errno == syscall.ENOENT {
		return syscall.ESTALE
	}
	return errno
}

// Setattr implements fs.NodeSetattrer.
func (l *symlinkNode) Setattr(ctx context.Context, _ fs.FileHandle, in *fuse.SetAttrIn, out *fuse.AttrOut) syscall.Errno {
	if errno := l.view.checkSetattr(in); errno != 0 {
		return errno
	}
	if t, ok := requestedModTime(in); ok {
		_, err := l.view.prepareToSetTime(ctx, l.entity, t)
		if err == nil {
			err = l.view.commitChange(ctx, l.entity, &change{mtime: &t})
		}
		if err != nil {
			return errnoOf(err)
		}
	}
	return l.view.getattr(l.entity, l.number, out)
}
