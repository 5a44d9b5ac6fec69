//go:build linux

package storemount

import (
	"context"
	"sync"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/stardustdb/stardust/internal/gateway/fusemount"
	"github.com/stardustdb/stardust/internal/store/storeop"
)

// maxHidden is how many keys that are not valid paths one listing logs.
const maxHidden = 20

// listing is a directory that a program reads. An offset is how many entries come
// before it.
type listing struct {
	directory *directory

	mu     sync.Mutex
	dots   uint64             // how many of the entries . and .. were read
	at     uint64             // how many other entries were read
	last   dirEntry           // what Lookup is asked for next
	hidden int                // the number of unshowable keys so far
	skip   uint64             // entries that a list which began again has yet to pass
	next   <-chan listResult  // nil when no list is under way
	cancel context.CancelFunc // ends that list
	// answered is the context of the latest request whose answer has an entry. It is only compared.
	answered any
}

// listResult is one result of listing a directory: an entry or an error.
type listResult struct {
	entry dirEntry
	err   error
}

var (
	_ fs.FileReaddirenter = (*listing)(nil)
	_ fs.FileLookuper     = (*listing)(nil)
	_ fs.FileFsyncdirer   = (*listing)(nil)
	_ fs.FileSeekdirer    = (*listing)(nil)
	_ fs.FileReleasedirer = (*listing)(nil)
)

// Readdirent implements fs.FileReaddirenter.
func (l *listing) Readdirent(ctx context.Context) (*fuse.DirEntry, syscall.Errno) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.dots < fusemount.Dots {
		l.dots++
		l.answered = ctx
		return &fusemount.DotEntries(&l.directory.Inode)[l.dots-1], 0
	}
	if l.at == 0 && l.answered == ctx {
		return nil, 0 // the dots are an answer of their own, so that a failing store is not asked twice
	}
	ok, errno := l.nextEntry(ctx)
	if errno != 0 && l.answered == ctx {
		// go-fuse would remember an error within an answer, and give it in place of later entries.
		// So the answer ends here, and the next request tries again.
		return nil, 0
	}
	if !ok {
		return nil, errno
	}
	l.answered = ctx
	kind := uint32(syscall.S_IFREG)
	if l.last.directory {
		kind = syscall.S_IFDIR
	}
	return &fuse.DirEntry{Name: l.last.name, Mode: kind, Ino: stableAttrOf(l.directory.prefix+l.last.name, kind).Ino, Off: l.dots + l.at}, 0
}

// begin starts a list in a goroutine of its own, so that it outlasts a request that a signal interrupts.
func (l *listing) begin(request context.Context) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(request))
	next := make(chan listResult)
	l.next, l.cancel = next, cancel
	l.skip, l.hidden = l.at, 0
	go func() {
		defer close(next)
		for e, err := range listLevel(ctx, l.directory.bucket.store, l.directory.prefix) {
			next <- listResult{e, err}
			if ctx.Err() != nil {
				return
			}
		}
	}()
}

// nextEntry goes to the next entry. After an error of the store the next step begins the list again
// and goes on where this one failed.
func (l *listing) nextEntry(request context.Context) (ok bool, errno syscall.Errno) {
	if l.next == nil {
		l.begin(request)
	}
	for {
		var got listResult
		select {
		case got, ok = <-l.next:
		case <-request.Done():
			return false, syscall.EINTR
		}
		e := got.entry
		switch {
		case got.err != nil:
			l.close()
			return false, l.directory.bucket.logFailure(storeop.List, l.directory.prefix, got.err)
		case !ok:
			if l.hidden > maxHidden {
				l.directory.bucket.log.Warn("more keys are not valid paths", "prefix", l.directory.prefix, "keys", l.hidden-maxHidden)
			}
			l.hidden = 0
			return false, 0
		case e.hidden == "" && l.skip > 0:
			l.skip--
			continue
		case e.hidden == "":
			l.at++
			l.last = e
			return true, 0
		}
		if l.hidden++; l.hidden <= maxHidden {
			key := l.directory.prefix + e.name
			if e.directory {
				key += "/"
			}
			l.directory.bucket.log.Warn("skipping key that is not a valid path", "key", key, "why", e.hidden)
		}
	}
}

// maxDescribed is how many entries of a listing come with their attributes. Each takes a
// node, which stays in memory until the kernel forgets it; each of the others may cost a request.
const maxDescribed = 100_000

// Lookup implements fs.FileLookuper: it answers from the listed entry, without a request.
func (l *listing) Lookup(ctx context.Context, name string, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.answered = ctx
	if l.last.name != name {
		// After a signal or a full buffer the kernel asks again for entries of the last answer,
		// whose attributes it has kept. A lookup would cost a request and a node for each.
		return nil, syscall.ENODATA
	}
	if b := l.directory.bucket; l.at > b.described {
		b.recent.add(l.directory.prefix+name, l.last, b.now().Add(min(keepRecent, b.refresh)))
		return nil, syscall.ENODATA // the name is still listed, and looked up when needed
	}
	return l.directory.child(ctx, &l.last, out), 0
}

// Fsyncdir implements fs.FileFsyncdirer: there is nothing to write.
func (l *listing) Fsyncdir(context.Context, uint32) syscall.Errno { return 0 }

// Seekdir implements fs.FileSeekdirer.
func (l *listing) Seekdir(ctx context.Context, offset uint64) syscall.Errno {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dots = min(offset, fusemount.Dots)
	offset -= l.dots
	if offset < l.at || offset == 0 {
		l.close()
		l.at = 0
	}
	for l.at < offset {
		if ok, errno := l.nextEntry(ctx); !ok || errno != 0 {
			return errno
		}
	}
	return 0
}

// Releasedir implements fs.FileReleasedirer.
func (l *listing) Releasedir(context.Context, uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.close()
}

func (l *listing) close() {
	if l.next == nil {
		return
	}
	l.cancel()
	for open := true; open; {
		_, open = <-l.next
	}
	l.next, l.cancel = nil, nil
}
