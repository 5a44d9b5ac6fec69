//go:build linux

package mount

import (
	"context"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/gateway/internal/fusemount"
	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/storage/rewrite"
)

// file is the state of a file that is open or not committed yet, shared by all
// who have it open.
type file struct {
	view *view
	who  *identity
	// parent and name are where an unborn file will be created.
	parent int64
	name   string

	opens   int // guarded by shared.mu
	writers atomic.Int32
	// aside says that its commits go to another name, after a conflict.
	aside atomic.Bool
	// path is where the mount saw it when a program last began to change it, or nil.
	path atomic.Pointer[string]
	// node is the kernel's, once a program has opened it for writing.
	node atomic.Pointer[fs.Inode]

	// turn is held to change the content or to commit it, and taken before mu.
	turn turn
	// frozen is meta while mu is held for a write of the database.
	frozen atomic.Pointer[meta]

	mu      sync.RWMutex // reads share it
	meta    meta         // with what is not committed yet
	base    *stardust.Reader
	draft   *rewrite.File // nil until something is written
	written bool          // the content is not committed
	emptied bool          // since the last commit, so that the draft builds on nothing
	// described says that meta has the mode and the time that are kept.
	described bool
	pending   change // other uncommitted changes: mode and mtime
	edited    bool   // written to since the last commit, not only opened
	writer    uint32 // the thread that did it last, or made or emptied the file
	failed    error  // of the last commit, until there is something new
	looks     int    // of writeBack, since the last commit
	untold    error  // of a commit that no program asked for
	// interrupted says that the last commit was, until there is something new.
	interrupted bool
	stopCommit  context.CancelFunc // not nil while a commit reads the content
}

// newFile returns the state of a file that is open once.
func newFile(v *view, who *identity) *file {
	return &file{view: v, who: who, opens: 1, turn: make(turn, 1)}
}

// open returns the state of a file, which release ends.
func (v *view) open(who *identity) (*file, error) {
	if !v.live {
		f := newFile(v, who)
		return f, f.load()
	}
	v.current(who.entity.Load())
	v.mu.Lock()
	defer v.mu.Unlock()
	if now := v.made[who.entity.Load()]; who.stale || now != nil && now.number != who.number {
		return nil, syscall.ESTALE // the kernel looks the name up again
	}
	if f := v.stateOf(who); f != nil {
		f.opens++
		return f, nil
	}
	f := newFile(v, who)
	if err := f.load(); err != nil {
		return nil, err
	}
	v.files[who.entity.Load()] = f
	return f, nil
}

// stateOf returns the state of a file that has one, or nil. The caller holds
// shared.mu.
func (v *view) stateOf(who *identity) *file {
	if entity := who.entity.Load(); entity != 0 {
		return v.files[entity]
	}
	return v.files[who.number]
}

// unlist forgets the state of a file. The caller holds shared.mu.
func (v *view) unlist(f *file) {
	delete(v.detached, f)
	for _, key := range []int64{f.who.number, f.who.entity.Load()} {
		if v.files[key] == f {
			delete(v.files, key)
		}
	}
}

func (f *file) load() error {
	entity := f.who.entity.Load()
	if entity == 0 {
		return syscall.ESTALE // it was made, removed and closed
	}
	record, err := f.view.tree.Get(entity)
	f.meta = f.view.metaWith(&record, &stardust.FileAttributes{ModTime: f.view.started}) // until describe
	if errnoOf(err) == syscall.ENOENT {
		f.meta, err = f.view.statRemoved(f.who)
		f.described = true
	}
	if err == nil && f.meta.size > 0 {
		f.base, err = f.view.tree.Open(f.meta.digest)
	}
	return err
}

// close frees what the file holds. The caller holds mu.
func (f *file) close() {
	if f.draft != nil {
		f.draft.Close()
		f.draft = nil
	}
	if f.base != nil {
		_ = f.base.Close() // it was read only
		f.base = nil
	}
}

// unsaved says that there is something to commit. The caller holds mu.
func (f *file) unsaved() bool {
	return !f.meta.removed && (f.written || f.pending != change{} || f.who.entity.Load() == 0)
}

// awaitsClose reports whether a program that has the file open will commit this
// change, and more, when it closes the file.
func (f *file) awaitsClose() bool {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.writers.Load() > 0 && (f.written || f.who.entity.Load() == 0)
}

// what names the file in messages.
func (f *file) what() string {
	if entity := f.who.entity.Load(); entity != 0 {
		return fmt.Sprintf("entity %d", entity)
	}
	return fmt.Sprintf("%q in directory %d", f.name, f.parent)
}

func (f *file) stat() meta {
	if m := f.frozen.Load(); m != nil {
		return *m
	}
	f.mu.RLock()
	m, described := f.meta, f.described
	f.mu.RUnlock()
	if described {
		return m
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.describe()
	return f.meta
}

// describe reads the mode and the time that are kept, which most readers never
// ask for. The caller holds mu.
func (f *file) describe() {
	if f.described {
		return
	}
	kept, err := f.view.tree.FileAttributes(f.who.entity.Load())
	if err != nil {
		f.view.log.Warn("cannot read file attributes", "file", f.what(), "error", err)
		return
	}
	f.described = true
	if kept.HasMode && f.pending.mode == nil {
		f.meta.mode = attributes.ModeBits(kept.Mode)
	}
	if f.pending.mtime == nil {
		f.meta.mtime = f.view.modTime(&kept, f.meta.revision)
	}
}

func (f *file) readAt(p []byte, offset int64) (n int, err error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	switch {
	case f.draft != nil:
		n, err = f.draft.ReadAt(p, offset)
	case f.base != nil:
		n, err = f.base.ReadAt(p, offset)
	}
	if err == io.EOF {
		err = nil
	}
	return n, err
}

// writeAt writes to the draft; at its end with fusemount.Append.
func (f *file) writeAt(request context.Context, p []byte, offset int64) (int, error) {
	if err := f.turn.take(request); err != nil {
		return 0, err
	}
	defer f.turn.end()
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.edit(); err != nil {
		return 0, err
	}
	if offset == fusemount.Append {
		offset = f.meta.size
	}
	if offset > maxSize-int64(len(p)) {
		return 0, syscall.EFBIG
	}
	f.edited, f.writer = true, threadOf(request)
	n, err := f.draft.WriteAt(p, offset)
	f.meta.size = f.draft.Size()
	return n, err
}

// maxSize is the maximum file size, as on ext4. A commit reads all of it, zeros too:
// with no limit, a slip in a program's arithmetic would keep it busy for years.
const maxSize = 16 << 40

func (f *file) truncate(request context.Context, size int64) error {
	if err := f.turn.take(request); err != nil {
		return err
	}
	defer f.turn.end()
	f.mu.Lock()
	defer f.mu.Unlock()
	if size > maxSize {
		return syscall.EFBIG
	}
	f.emptied = f.emptied || size == 0
	if size == f.meta.size && f.draft == nil {
		f.touch(f.view.now())
		return nil
	}
	if err := f.edit(); err != nil {
		return err
	}
	f.draft.Truncate(size)
	f.meta.size = size
	return nil
}

// edit makes the draft. The caller holds mu.
func (f *file) edit() error {
	if f.draft == nil {
		d, err := rewrite.New(f.view.drafts, f.view.db.Sealing().TempFileCipher(), f.stored(), f.meta.size)
		if err != nil {
			return err
		}
		f.draft = d
	}
	f.written = true
	f.touch(f.view.now())
	return nil
}

// willChange prepares for something new to commit. The caller holds mu.
func (f *file) willChange() {
	f.describe()
	f.failed, f.interrupted = nil, false
	f.meta.changed = f.view.now()
}

// renamed moves the change time of a file that is open.
func (f *file) renamed() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.meta.changed = f.view.now(); !f.unsaved() {
		f.refreshRevision()
	}
}

// touch sets the time of the content. The caller holds mu.
func (f *file) touch(t time.Time) {
	f.willChange()
	f.meta.mtime = t
	f.pending.mtime = &t
}

// setMode and setTime change what the next commit brings.
func (f *file) setMode(mode uint32) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.willChange()
	f.meta.mode = mode
	f.pending.mode = &mode
}

func (f *file) setTime(t time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.touch(t)
}

// setWriter says which thread made or emptied the file.
func (f *file) setWriter(thread uint32) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.writer = thread
}

// remove makes the file nameless: it lasts until it is closed.
func (f *file) remove() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.meta.removed = true
	f.stop()
}
