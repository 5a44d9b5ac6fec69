package local

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/mirror/vfs"
)

// OpenFiles keeps files open between reads. Each open file belongs to one read
// at a time, so that its offset does too.
type OpenFiles struct {
	fs      vfs.FS
	Clock   Waiter
	maxIdle int
	verify  bool      // keep block tables
	Buffers sync.Pool // of *[]byte, of a block
	// fineBlocks counts the blocks whose pieces have checksums in memory.
	fineBlocks atomic.Int64

	mu     sync.Mutex
	copies map[*Entry]*openCopy
	oldest *OpenFile // of the idle ones, in the order of their release
	newest *OpenFile
	idle   int
	used   int
	closed bool
}

// Waiter is the clock of waits.
type Waiter interface {
	Now() time.Time
	Sleep(ctx context.Context, d time.Duration) error
}

// openCopy is what the open files of one local copy share, while there are any.
type openCopy struct {
	table *BlockTable // nil without verification
	// The mutex of OpenFiles guards these.
	opens int
	idle  *OpenFile // the first of those that no read uses
}

// OpenFile is an open file of a local copy.
type OpenFile struct {
	File  vfs.File
	Entry *Entry
	*openCopy

	below        *OpenFile // the next idle one of the same entry
	older, newer *OpenFile // the neighbors among all idle ones
}

// A process that has too many files open gets this long to close some.
const (
	fileWaits = 100
	fileWait  = 50 * time.Millisecond
)

// take returns an idle open file of e, or nil.
func (o *OpenFiles) take(e *Entry) *OpenFile {
	o.mu.Lock()
	defer o.mu.Unlock()
	c := o.copies[e]
	if c == nil || c.idle == nil {
		return nil
	}
	f := c.idle
	o.unlink(f)
	o.used++
	return f
}

// open opens the file of e, which has the given name.
func (o *OpenFiles) open(ctx context.Context, e *Entry, name string) (*OpenFile, error) {
	var file vfs.File
	err := o.OpenEvicting(ctx, func() (err error) {
		file, err = o.fs.Open(name)
		return err
	})
	if err != nil {
		return nil, err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.used++
	c := o.copies[e]
	if c == nil {
		c = &openCopy{}
		if o.verify {
			c.table = &BlockTable{budget: &o.fineBlocks}
		}
		o.copies[e] = c
	}
	c.opens++
	return &OpenFile{File: file, Entry: e, openCopy: c}, nil
}

// OpenEvicting calls open, which opens a file. When the process has too many open, it
// closes idle ones and tries again, and then waits for a while for others to
// be closed: slower is better than failing.
func (o *OpenFiles) OpenEvicting(ctx context.Context, open func() error) error {
	return o.spare(ctx, fileWaits, open)
}

func (o *OpenFiles) spare(ctx context.Context, maxWaits int, open func() error) error {
	for waits := 0; ; {
		err := open()
		if !IsTooManyFiles(err) {
			return err
		}
		if o.Shrink(1) > 0 {
			continue
		}
		if waits++; waits > maxWaits {
			return err
		}
		if o.Clock.Sleep(ctx, fileWait) != nil {
			return errors.Join(ctx.Err(), err)
		}
	}
}

// IsTooManyFiles reports whether the process or the system has no descriptor left.
func IsTooManyFiles(err error) bool {
	return system.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// Release gives a file back after its read.
func (o *OpenFiles) Release(f *OpenFile) error {
	o.mu.Lock()
	o.used--
	if o.closed || f.Entry.retired || o.maxIdle <= 0 {
		o.closing(f)
		o.mu.Unlock()
		return f.File.Close()
	}
	f.below, f.idle = f.idle, f
	f.older, f.newer = o.newest, nil
	if o.newest != nil {
		o.newest.newer = f
	} else {
		o.oldest = f
	}
	o.newest = f
	o.idle++
	var surplus *OpenFile
	if o.idle > o.maxIdle {
		surplus = o.oldest
		o.unlink(surplus)
		o.closing(surplus)
	}
	o.mu.Unlock()
	if surplus != nil {
		return surplus.File.Close()
	}
	return nil
}

// Discard closes a file after its read.
func (o *OpenFiles) Discard(f *OpenFile) error {
	o.mu.Lock()
	o.used--
	o.closing(f)
	o.mu.Unlock()
	return f.File.Close()
}

// closing notes that a file is about to be closed. o.mu is held.
func (o *OpenFiles) closing(f *OpenFile) {
	if f.opens--; f.opens > 0 {
		return
	}
	delete(o.copies, f.Entry)
	if f.table != nil {
		f.table.drop()
	}
}

// retire closes the idle files of an entry that was replaced or removed; those
// in use are closed when their reads are.
func (o *OpenFiles) retire(e *Entry) {
	o.mu.Lock()
	e.retired = true
	var closing []*OpenFile
	for c := o.copies[e]; c != nil && c.idle != nil; {
		f := c.idle
		closing = append(closing, f)
		o.unlink(f)
		o.closing(f)
	}
	o.mu.Unlock()
	closeFiles(closing)
}

// Shrink closes up to n idle files, those idle longest first, and returns how
// many.
func (o *OpenFiles) Shrink(n int) int {
	o.mu.Lock()
	var closing []*OpenFile
	for len(closing) < n && o.oldest != nil {
		f := o.oldest
		closing = append(closing, f)
		o.unlink(f)
		o.closing(f)
	}
	o.mu.Unlock()
	closeFiles(closing)
	return len(closing)
}

// unlink takes an idle file out of its lists. o.mu is held.
func (o *OpenFiles) unlink(f *OpenFile) {
	if f.older != nil {
		f.older.newer = f.newer
	} else {
		o.oldest = f.newer
	}
	if f.newer != nil {
		f.newer.older = f.older
	} else {
		o.newest = f.older
	}
	// An entry's list is short: no longer than its peak number of concurrent readers.
	for at := &f.idle; *at != nil; at = &(*at).below {
		if *at == f {
			*at = f.below
			break
		}
	}
	f.older, f.newer, f.below = nil, nil, nil
	o.idle--
}

// Close closes all idle files, and has those in use closed by their reads.
func (o *OpenFiles) Close() {
	o.mu.Lock()
	o.closed = true
	idle := o.idle
	o.mu.Unlock()
	o.Shrink(idle)
}

// Count returns the number of open files.
func (o *OpenFiles) Count() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.idle + o.used
}

// closeFiles closes files that were only read, whose close can lose nothing.
func closeFiles(files []*OpenFile) {
	for _, f := range files {
		_ = f.File.Close()
	}
}

// ReadFile returns the bytes of a file of at most limit bytes.
func (o *OpenFiles) ReadFile(ctx context.Context, name string, limit int64) (data []byte, err error) {
	var file vfs.File
	err = o.OpenEvicting(ctx, func() (err error) {
		file, err = o.fs.Open(name)
		return err
	})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	return readFrom(file, limit)
}
