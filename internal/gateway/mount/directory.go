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
	"github.com/stardustdb/stardust/internal/gateway/fusemount"
	"github.com/stardustdb/stardust/internal/nodes"
)

// directory is the FUSE node of a directory.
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
	if f := d.view.pendingFile(d.entity, name); f != nil {
		m := f.stat()
		return d.view.kernelNode(ctx, d.EmbeddedInode(), f.identity, &m, out), 0
	}
	epoch := d.view.beginRead()
	record, err := d.view.lookUpLatest(d.entity, name)
	if errnoOf(err) == syscall.ENOENT && d.IsRoot() && name == revisionsDirectoryName {
		p := &revisionsDirectory{shared: d.view.mountState}
		p.fillAttr(&out.Attr)
		return d.NewInode(ctx, p, fs.StableAttr{Mode: syscall.S_IFDIR, Ino: pastNumber}), 0
	}
	if err != nil {
		d.view.retriedOpens.Delete(threadOf(ctx)) // no open follows
		return nil, errnoOf(err)
	}
	var m meta
	if f := d.view.currentFile(record.Entity); f != nil {
		m = f.stat()
	} else if m, err = d.view.metaOf(&record); err != nil {
		return nil, errnoOf(err)
	}
	d.allowCaching(epoch, &record, out)
	return d.view.kernelNode(ctx, d.EmbeddedInode(), d.view.identityOf(record.Entity), &m, out), 0
}

// allowCaching lets the kernel cache an entry of the present tree, unless a commit may have changed
// the entry since it was read in the given epoch. It reports whether the entry may be cached. A
// file that is open is never cached, since its name may come to lead to another node without a
// commit.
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
	d.view.cache.willShowDirectory(d.entity, d.EmbeddedInode())
	errno := d.view.getattr(d.entity, d.entity, out)
	if errno == syscall.ENOENT {
		// The directory was removed, but a program has it open or as its working directory.
		d.view.fillAttr(d.entity, &meta{directory: true, removed: true, mode: 0o755, mtime: d.view.now()}, &out.Attr)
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
	if errno := d.view.pullBeforeOpen(syscall.O_RDONLY, d.entity); errno != 0 {
		return nil, 0, errno
	}
	return &listing{view: d.view, directory: d}, 0, 0
}

// listing reads a directory, one page of the tree after another. An offset is
// how many entries come before it.
type listing struct {
	view      *view
	directory *directory

	mu sync.Mutex
	at uint64
	// epoch is the name cache's epoch when the listing began.
	epoch int64
	// made are the files that were not in the database when the list began: they
	// come first, and not again if they came into the database since.
	made    map[string]bool
	waiting []*file
	next    func() (nodes.Described, error, bool)
	stop    func()
	failed  syscall.Errno // why next has ended early
	// last is the entry just listed, which the kernel looks up next. It is nil for a file that is not in the database
	// yet.
	last *nodes.Described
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
	return l.nextEntry()
}

func (l *listing) nextEntry() (*fuse.DirEntry, syscall.Errno) {
	if l.next == nil {
		l.begin()
	}
	if l.at < fusemount.Dots {
		l.at++
		return &fusemount.DotEntries(&l.directory.Inode)[l.at-1], 0
	}
	if len(l.waiting) > 0 {
		f := l.waiting[0]
		l.waiting = l.waiting[1:]
		l.at++
		l.last = nil
		return &fuse.DirEntry{Name: localname.Unescape(f.name), Mode: syscall.S_IFREG, Ino: inodeNumber(f.identity.number, 0), Off: l.at}, 0
	}
	record, err, ok := l.next()
	for ok && err == nil && l.made[record.Name] {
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
	name := localname.Unescape(record.Name)
	if len(name) > maxName { // it is listed, so that a program fails at it and does not overlook it
		l.last, name = nil, name[:min(len(name), maxListedName)]
	}
	return &fuse.DirEntry{Name: name, Mode: mode, Ino: inodeNumber(l.view.kernelNumberOf(record.Entity), l.view.revision), Off: l.at}, 0
}

func (l *listing) begin() {
	l.epoch = l.view.beginRead()
	l.made, l.waiting = make(map[string]bool), nil
	for name, f := range l.view.pendingFilesIn(l.directory.entity) {
		l.made[name] = true
		l.waiting = append(l.waiting, f)
	}
	l.next, l.stop = iter.Pull2(nodes.DatedChildren(l.view.tree, l.view.contentTimes, l.directory.entity))
}

// maxEntriesWithAttributes is how many entries of a listing come with their attributes. Each takes a
// node, which stays in memory until the kernel forgets it.
const maxEntriesWithAttributes = 4096

// Lookup implements fs.FileLookuper. An entry of the present comes with its attributes only if the kernel may cache it.
func (l *listing) Lookup(ctx context.Context, name string, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	l.mu.Lock()
	defer l.mu.Unlock()
	isLast := l.last != nil && localname.Unescape(l.last.Name) == name
	switch {
	case l.at > fusemount.Dots+maxEntriesWithAttributes, l.view.live && !(isLast && l.directory.allowCaching(l.epoch, &l.last.Record, out)):
		return nil, syscall.ENODATA // the name is still listed, and looked up when needed
	case !isLast:
		return l.directory.Lookup(ctx, name, out)
	}
	m := l.view.metaFromAttributes(&l.last.Record, &l.last.File)
	return l.view.kernelNode(ctx, l.directory.EmbeddedInode(), l.view.identityOf(l.last.Entity), &m, out), 0
}

// Fsyncdir implements fs.FileFsyncdirer: the names of files that are still open come
// into the database, too.
func (l *listing) Fsyncdir(ctx context.Context, _ uint32) syscall.Errno {
	for _, f := range l.view.pendingFilesIn(l.directory.entity) {
		if err := f.commitAtLeastName(ctx); err != nil {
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
		if entry, errno := l.nextEntry(); errno != 0 || entry == nil {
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
