//go:build linux

package mount

import (
	"context"
	"iter"
	"sync"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/localname"
)

// listing reads a directory, one page of the tree after another. An offset is
// how many entries come before it.
type listing struct {
	view      *view
	directory *directory

	mu sync.Mutex
	at uint64
	// epoch is that in which the list began.
	epoch int64
	// made are the files that were not in the database when the list began: they
	// come first, and not again if they came into the database since.
	made    map[string]bool
	waiting []*file
	next    func() (stardust.Described, error, bool)
	stop    func()
	failed  syscall.Errno // why next has ended early
	// last is what Lookup is asked for next, if it is of the database.
	last *stardust.Described
}

var (
	_ fs.FileReaddirenter = (*listing)(nil)
	_ fs.FileLookuper     = (*listing)(nil)
	_ fs.FileFsyncdirer   = (*listing)(nil)
	_ fs.FileSeekdirer    = (*listing)(nil)
	_ fs.FileReleasedirer = (*listing)(nil)
)

// Readdirent implements fs.FileReaddirenter.
func (l *listing) Readdirent(context.Context) (*fuse.DirEntry, syscall.Errno) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.step()
}

func (l *listing) step() (*fuse.DirEntry, syscall.Errno) {
	if l.next == nil {
		l.begin()
	}
	if len(l.waiting) > 0 {
		f := l.waiting[0]
		l.waiting = l.waiting[1:]
		l.at++
		l.last = nil
		return &fuse.DirEntry{Name: localname.Unescape(f.name), Mode: syscall.S_IFREG, Ino: number(f.who.number, 0), Off: l.at}, 0
	}
	record, err, ok := l.next()
	for ok && err == nil && (tooLong(record.Name) || l.made[record.Name]) {
		if tooLong(record.Name) {
			l.view.log.Warn("name too long for the mount", "entity", record.Entity, "directory", l.directory.entity)
		}
		record, err, ok = l.next()
	}
	if err != nil {
		l.failed = errnoOf(err)
	}
	if !ok || err != nil {
		return nil, l.failed
	}
	l.at++
	mode := uint32(syscall.S_IFREG)
	if record.Kind == stardust.KindDirectory {
		mode = syscall.S_IFDIR
	} else if record.File.Symlink {
		mode = syscall.S_IFLNK
	}
	l.last = &record
	return &fuse.DirEntry{Name: localname.Unescape(record.Name), Mode: mode, Ino: number(l.view.numberOf(record.Entity), l.view.revision), Off: l.at}, 0
}

// tooLong reports whether the kernel would refuse a listing with a stored name.
func tooLong(stored string) bool { return len(localname.Unescape(stored)) > maxName }

func (l *listing) begin() {
	l.epoch = l.view.beginRead()
	l.made, l.waiting = make(map[string]bool), nil
	for name, f := range l.view.allWaiting(l.directory.entity) {
		l.made[name] = true
		l.waiting = append(l.waiting, f)
	}
	l.next, l.stop = iter.Pull2(l.view.tree.DescribedChildren(l.directory.entity))
}

// maxDescribed is how many entries of a listing come with their attributes. Each takes a
// node, which stays in memory until the kernel forgets it.
const maxDescribed = 4096

// Lookup implements fs.FileLookuper. An entry of the present comes with its attributes only if the kernel may cache it.
func (l *listing) Lookup(ctx context.Context, name string, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	l.mu.Lock()
	defer l.mu.Unlock()
	isLast := l.last != nil && localname.Unescape(l.last.Name) == name
	switch {
	case l.at > maxDescribed, l.view.live && !(isLast && l.directory.allowCaching(l.epoch, &l.last.Record, out)):
		return nil, syscall.ENODATA // the name is still listed, and looked up when needed
	case !isLast:
		return l.directory.Lookup(ctx, name, out)
	}
	m := l.view.metaWith(&l.last.Record, &l.last.File)
	return l.view.node(ctx, l.directory.EmbeddedInode(), l.view.identityOf(l.last.Entity), &m, out), 0
}

// Fsyncdir implements fs.FileFsyncdirer: the names of files that are still open come
// into the database, too.
func (l *listing) Fsyncdir(ctx context.Context, _ uint32) syscall.Errno {
	for _, f := range l.view.allWaiting(l.directory.entity) {
		if err := f.commitName(ctx); err != nil {
			return errnoOf(err)
		}
	}
	return 0
}

// Seekdir implements fs.FileSeekdirer.
func (l *listing) Seekdir(_ context.Context, offset uint64) syscall.Errno {
	l.mu.Lock()
	defer l.mu.Unlock()
	if offset < l.at || offset == 0 {
		l.end()
		l.at = 0
	}
	for l.at < offset {
		if entry, errno := l.step(); errno != 0 || entry == nil {
			return errno
		}
	}
	return 0
}

// Releasedir implements fs.FileReleasedirer.
func (l *listing) Releasedir(context.Context, uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.end()
}

func (l *listing) end() {
	if l.stop != nil {
		l.stop()
	}
	l.next, l.stop, l.failed = nil, nil, 0
}
