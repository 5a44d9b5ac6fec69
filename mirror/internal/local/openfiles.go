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

// OpenFiles is a pool that keeps the files of local copies open between reads. Each open file is used by one read
// at a time, so that read may also move the file offset.
type OpenFiles struct {
	fs            vfs.FS
	Clock         Clock
	maxIdle       int
	verifiesReads bool      // load block checksums, and verify every read
	Buffers       sync.Pool // of *[]byte, each BlockSize long
	// cachedPieceBlocks counts the blocks, of all copies, whose piece checksums are cached in memory.
	cachedPieceBlocks atomic.Int64

	mu         sync.Mutex
	copies     map[*Entry]*openCopy
	oldestIdle *OpenFile // head of the list of idle files, in the order of their release
	newestIdle *OpenFile
	idleCount  int
	inUseCount int
	closed     bool
}

// Clock supplies the current time and cancelable sleeps, so that tests can simulate time.
type Clock interface {
	Now() time.Time
	Sleep(ctx context.Context, d time.Duration) error
}

// openCopy is the state that all open files of one local copy share. It exists while at least one of the files is
// open.
type openCopy struct {
	table *BlockTable // nil without verification
	// OpenFiles.mu guards openCount and firstIdle.
	openCount int
	firstIdle *OpenFile // head of the list of this copy's idle files
}

// OpenFile is an open file of a local copy.
type OpenFile struct {
	File  vfs.File
	Entry *Entry
	*openCopy

	nextIdle     *OpenFile // the next idle file of the same copy
	older, newer *OpenFile // neighbors in the list of all idle files
}

// When the process is out of file descriptors, an open is retried up to maxDescriptorWaits times, descriptorWait
// apart.
const (
	maxDescriptorWaits = 100
	descriptorWait     = 50 * time.Millisecond
)

// takeIdle removes an idle open file of e from the pool and returns it, or returns nil.
func (o *OpenFiles) takeIdle(e *Entry) *OpenFile {
	o.mu.Lock()
	defer o.mu.Unlock()
	c := o.copies[e]
	if c == nil || c.firstIdle == nil {
		return nil
	}
	f := c.firstIdle
	o.removeFromIdleLists(f)
	o.inUseCount++
	return f
}

// lacksBlockTable reports whether opening e's file now would need its block checksums to be loaded.
func (o *OpenFiles) lacksBlockTable(e *Entry) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.verifiesReads && o.copies[e] == nil
}

// open opens the object file of e at the full path name, and counts it as in use.
func (o *OpenFiles) open(ctx context.Context, e *Entry, name string) (*OpenFile, error) {
	var file vfs.File
	err := o.OpenWithRetry(ctx, func() (err error) {
		file, err = o.fs.Open(name)
		return err
	})
	if err != nil {
		return nil, err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.inUseCount++
	c := o.copies[e]
	if c == nil {
		c = &openCopy{}
		if o.verifiesReads {
			c.table = &BlockTable{cachedBlocksOfAllTables: &o.cachedPieceBlocks}
		}
		o.copies[e] = c
	}
	c.openCount++
	return &OpenFile{File: file, Entry: e, openCopy: c}, nil
}

// OpenWithRetry calls open, which opens a file. If the process is out of file descriptors, OpenWithRetry closes
// idle files and retries. When no idle file is left, it waits a limited time for other files to be closed, since a
// delay is better than a failure.
func (o *OpenFiles) OpenWithRetry(ctx context.Context, open func() error) error {
	return o.openWithMaxWaits(ctx, maxDescriptorWaits, open)
}

// openWithMaxWaits is like OpenWithRetry, but sleeps at most maxWaits times for a free descriptor.
func (o *OpenFiles) openWithMaxWaits(ctx context.Context, maxWaits int, open func() error) error {
	for waits := 0; ; {
		err := open()
		if !IsTooManyFiles(err) {
			return err
		}
		if o.CloseIdle(1) > 0 {
			continue
		}
		if waits++; waits > maxWaits {
			return err
		}
		if o.Clock.Sleep(ctx, descriptorWait) != nil {
			return errors.Join(ctx.Err(), err)
		}
	}
}

// IsTooManyFiles reports whether the process or the system has no descriptor left.
func IsTooManyFiles(err error) bool {
	return system.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// Release returns a file to the pool after a read. It closes the file instead if the copy is retired or the pool is
// closed. If the pool is over its limit, it closes the oldest idle file.
func (o *OpenFiles) Release(f *OpenFile) error {
	o.mu.Lock()
	o.inUseCount--
	if o.closed || f.Entry.isRetired || o.maxIdle <= 0 {
		o.recordClose(f)
		o.mu.Unlock()
		return f.File.Close()
	}
	f.nextIdle, f.firstIdle = f.firstIdle, f
	f.older, f.newer = o.newestIdle, nil
	if o.newestIdle != nil {
		o.newestIdle.newer = f
	} else {
		o.oldestIdle = f
	}
	o.newestIdle = f
	o.idleCount++
	var surplus *OpenFile
	if o.idleCount > o.maxIdle {
		surplus = o.oldestIdle
		o.removeFromIdleLists(surplus)
		o.recordClose(surplus)
	}
	o.mu.Unlock()
	if surplus != nil {
		return surplus.File.Close()
	}
	return nil
}

// Discard closes a file after a read, instead of returning it to the pool.
func (o *OpenFiles) Discard(f *OpenFile) error {
	o.mu.Lock()
	o.inUseCount--
	o.recordClose(f)
	o.mu.Unlock()
	return f.File.Close()
}

// recordClose decrements the open count of f's copy, and frees the copy's shared state with its last file. The
// caller closes f. o.mu is held.
func (o *OpenFiles) recordClose(f *OpenFile) {
	if f.openCount--; f.openCount > 0 {
		return
	}
	delete(o.copies, f.Entry)
	if f.table != nil {
		f.table.releaseBudget()
	}
}

// retire closes the idle files of an entry that was replaced or removed. Files of the entry that are in use are
// closed when their reads release them.
func (o *OpenFiles) retire(e *Entry) {
	o.mu.Lock()
	e.isRetired = true
	var closing []*OpenFile
	for c := o.copies[e]; c != nil && c.firstIdle != nil; {
		f := c.firstIdle
		closing = append(closing, f)
		o.removeFromIdleLists(f)
		o.recordClose(f)
	}
	o.mu.Unlock()
	closeFiles(closing)
}

// CloseIdle closes up to n idle files, longest idle first, and returns how many it closed.
func (o *OpenFiles) CloseIdle(n int) int {
	o.mu.Lock()
	var closing []*OpenFile
	for len(closing) < n && o.oldestIdle != nil {
		f := o.oldestIdle
		closing = append(closing, f)
		o.removeFromIdleLists(f)
		o.recordClose(f)
	}
	o.mu.Unlock()
	closeFiles(closing)
	return len(closing)
}

// removeFromIdleLists unlinks an idle file from the global idle list and from its copy's idle list. o.mu is held.
func (o *OpenFiles) removeFromIdleLists(f *OpenFile) {
	if f.older != nil {
		f.older.newer = f.newer
	} else {
		o.oldestIdle = f.newer
	}
	if f.newer != nil {
		f.newer.older = f.older
	} else {
		o.newestIdle = f.older
	}
	// A linear search is fine: a copy's idle list is no longer than its peak number of concurrent readers.
	for at := &f.firstIdle; *at != nil; at = &(*at).nextIdle {
		if *at == f {
			*at = f.nextIdle
			break
		}
	}
	f.older, f.newer, f.nextIdle = nil, nil, nil
	o.idleCount--
}

// Close closes all idle files. Files that are in use are closed when their reads release them.
func (o *OpenFiles) Close() {
	o.mu.Lock()
	o.closed = true
	idle := o.idleCount
	o.mu.Unlock()
	o.CloseIdle(idle)
}

// Count returns the number of open files.
func (o *OpenFiles) Count() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.idleCount + o.inUseCount
}

// closeFiles closes files and ignores errors. The files were only read, so a failed close loses no data.
func closeFiles(files []*OpenFile) {
	for _, f := range files {
		_ = f.File.Close()
	}
}

// ReadFile returns the contents of the named file. It fails if the file is longer than limit bytes.
func (o *OpenFiles) ReadFile(ctx context.Context, name string, limit int64) (data []byte, err error) {
	var file vfs.File
	err = o.OpenWithRetry(ctx, func() (err error) {
		file, err = o.fs.Open(name)
		return err
	})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	return readAllLimited(file, limit)
}
