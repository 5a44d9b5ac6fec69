package container

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/stardustdb/stardust/internal/base/system"
)

// HasUnpaddedRecords reports whether the file's chunk records use the dense layout: no padding, and short headers for
// small chunks. The layout of a file never changes.
func (c *Container) HasUnpaddedRecords() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.superblock.hasUnpaddedRecords()
}

// Allocate allocates n bytes at the tail of the file and returns their offset, aligned for a chunk record. Nothing is
// written: the caller fills the range. After a crash, unreferenced ranges are free again.
func (c *Container) Allocate(n int64) (int64, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	from := c.tail
	off, err := c.allocateAligned(n, c.superblock.recordAlignment())
	if err != nil || c.base == nil {
		return off, err
	}
	if err := c.disk.truncate(c.tail); err != nil { // the next open takes the tail from this file's size
		c.tail = from
		return 0, err
	}
	return off, nil
}

// allocateAligned reserves n bytes at the tail, aligned to unit, and returns their offset. c.mu must be held.
func (c *Container) allocateAligned(n, unit int64) (int64, error) {
	if err := c.checkMayChange(); err != nil {
		return 0, err
	}
	off := align(c.tail, unit)
	if n < 0 || off+n < off {
		return 0, fmt.Errorf("take %d bytes of the file %s: out of range", n, c.path)
	}
	c.tail = off + n
	return off, nil
}

// Tail returns the end of the used part of the file. After Open that is the end of the file, until SetTail reports
// where the last chunk record ends.
func (c *Container) Tail() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.tail
}

// SetTail declares that nothing after end is in use, and truncates the file there. Nothing may be allocated at the
// tail, or written after end, meanwhile.
func (c *Container) SetTail(end int64) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return ErrClosed
	}
	end = max(end, c.superblock.reservedRangesEnd())
	if end-c.tail > 0 && end-c.tail < c.superblock.recordAlignment() && !c.readOnly {
		c.tail = end // the last record's padding may extend beyond the end of the file
	}
	if end > c.tail && !c.readOnly {
		return fmt.Errorf("%w: records reach to %d, the file ends at %d", ErrTruncated, end, c.tail)
	}
	if c.readOnly || end == c.tail {
		return nil
	}
	if !c.changesAllowed.Load() { // the file is truncated once changes are allowed
		c.tail = end
		return nil
	}
	return c.truncateTo(end)
}

// EndsAt reports whether the file already has the size that SetTail(end) would give it. Call it before any change.
func (c *Container) EndsAt(end int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.tail == max(align(end, c.superblock.recordAlignment()), c.superblock.reservedRangesEnd())
}

// ReleaseTail truncates the file to from, given that the range [from, end) is unused. It does nothing if the tail is
// no longer at end, because space was allocated meanwhile. Unless all is set, it keeps the minimum size that the
// superblock records for other processes. It returns the new end, or end if nothing was truncated.
func (c *Container) ReleaseTail(from, end int64, all bool) (int64, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.checkMayChange(); err != nil {
		return end, err
	}
	if from = max(from, c.superblock.reservedRangesEnd()); !all {
		from = max(from, c.superblock.tail)
	}
	if c.tail != end || from >= end {
		return end, nil
	}
	if err := c.truncateTo(from); err != nil {
		return end, err
	}
	return from, nil
}

// checkMayChange returns an error if the file must not be changed now. c.mu must be held.
func (c *Container) checkMayChange() error {
	if c.closed {
		return ErrClosed
	}
	return c.checkMayReuseSpace()
}

// checkMayReuseSpace returns an error if free space must not be written or released now: before Begin, or while a
// failed commit cannot be erased from the WAL.
func (c *Container) checkMayReuseSpace() error {
	if !c.changesAllowed.Load() {
		return ErrReadOnly
	}
	return c.finishPendingErase()
}

// truncateTo sets the file's size, and the tail, to end. c.mu must be held.
func (c *Container) truncateTo(end int64) error {
	if end < c.superblock.tail { // lower the superblock's minimum size before truncating
		if err := c.writeSuperblock(c.superblock.extents, end); err != nil {
			return err
		}
	}
	if err := c.onEachDisk(func(d *disk) error { return d.truncate(end) }); err != nil {
		return err
	}
	c.tail = end
	return nil
}

// CheckMinSize returns ErrTruncated when the file is shorter than end. Call it with the end
// of the last record that the catalog references before anything is written.
func (c *Container) CheckMinSize(end int64) error {
	size, err := c.disk.size()
	if err != nil {
		return err
	}
	if max(size, c.extendToSize) < end {
		return &TruncatedError{end, fmt.Sprintf("%s has %d bytes, its records reach to %d", c.path, size, end)}
	}
	return nil
}

// ExtendOnBegin makes Begin lengthen the file to end, if the file is shorter. Until Begin, the file is treated as
// having that length. Call ExtendOnBegin before the Container is used concurrently.
func (c *Container) ExtendOnBegin(end int64) {
	c.extendToSize = max(c.extendToSize, end)
	c.tail = max(c.tail, end)
}

// ReservedRanges returns the ranges that chunk records must not use, sorted by offset: the head of the file, the
// extents of SQLite's pages, the trailer, and the ranges that TakeUnusedRanges has not handed out yet.
func (c *Container) ReservedRanges() []Extent {
	c.mu.Lock()
	defer c.mu.Unlock()
	ranges := append(c.superblock.reservedRanges(), c.unusedRanges...)
	slices.SortFunc(ranges, func(a, b Extent) int { return cmp.Compare(a.Offset, b.Offset) })
	return ranges
}

// WriteAt writes the pieces consecutively, starting at off, with one vectored system call where the platform has
// one. The range must have been allocated. A failed write may have written a part of the data.
func (c *Container) WriteAt(off int64, pieces ...[]byte) error {
	if err := cmp.Or(c.checkMayReuseSpace(), c.diskReserve.check()); err != nil {
		return err
	}
	return c.recordDisk().write(off, pieces...)
}

// Rewrite writes an existing chunk record again at its current offset. Unlike WriteAt, it works while the disk
// reserve is released; see ReleaseDiskReserve.
func (c *Container) Rewrite(off int64, record []byte) error {
	if err := c.checkMayReuseSpace(); err != nil {
		return err
	}
	return c.recordDisk().write(off, record)
}

// ReadAt reads len(p) bytes at off. It returns io.EOF when the file ends too early.
func (c *Container) ReadAt(p []byte, off int64) (int, error) {
	return c.recordDisk().readAt(p, off)
}

// ReadPieces fills the pieces with the bytes at off, one after the other. It returns
// io.EOF when the file ends too early.
func (c *Container) ReadPieces(off int64, pieces ...[]byte) error {
	return readPieces(c.recordDisk().file, off, pieces)
}

// Sync makes all earlier writes durable. After an error, anything written since the last successful Sync may be
// lost, even if a later Sync succeeds. It does nothing for a sparse file.
func (c *Container) Sync() error {
	if c.base != nil {
		return nil
	}
	return c.disk.sync(SyncRecords)
}

// FreeSpace returns how many bytes may still be written on the file's volume, or math.MaxInt64 if that is unknown.
func (c *Container) FreeSpace() int64 {
	bytes, known := system.FreeSpace(c.dir())
	if !known {
		return math.MaxInt64
	}
	return int64(min(bytes, math.MaxInt64))
}

// addUnusedRange records the unused range [from, until) for TakeUnusedRanges. c.mu must be held.
func (c *Container) addUnusedRange(from, until int64) {
	from = align(from, c.superblock.recordAlignment())
	if from < until {
		c.unusedRanges = append(c.unusedRanges, Extent{from, until - from})
	}
}

// TakeUnusedRanges hands over the ranges that adding and trimming extents have left unused since the last call: former
// trailers, and alignment gaps. These ranges lie between the extents, so the file cannot be truncated below them
// until the caller frees them.
func (c *Container) TakeUnusedRanges() []Extent {
	c.mu.Lock()
	defer c.mu.Unlock()
	ranges := c.unusedRanges
	c.unusedRanges = nil
	return ranges
}

// writeSuperblock durably writes a superblock with the given extents and tail, and makes it current. c.mu must be held,
// unless nobody else has the Container yet.
func (c *Container) writeSuperblock(list extents, tail int64) error {
	next := c.superblock
	next.extents, next.tail = list, tail
	return c.replaceSuperblock(next)
}

// replaceSuperblock durably writes next as the new superblock, and makes it current. The slot that is known to be
// intact is overwritten last, once the other slot is synced.
func (c *Container) replaceSuperblock(next superblock) error {
	next.generation = c.superblock.generation + 1
	if !c.slotIsDurable {
		// A slot found at open may have been written by a process just before it died,
		// and exist only in the kernel's cache.
		if err := c.disk.sync(SyncSuperblock); err != nil {
			return err
		}
		c.slotIsDurable = true
	}
	p := c.encodeSuperblock(&next)
	other := superblockSlots - 1 - c.intactSlot
	c.superblock.generation++ // never reuse a generation, even if this write fails partway
	c.hasStraySuperblock.Store(true)
	if err := c.disk.write(int64(other)*PageSize, p); err != nil {
		return err
	}
	if err := c.disk.sync(SyncSuperblock); err != nil {
		return err
	}
	c.hasStraySuperblock.Store(false)
	whole := c.intactSlot
	c.superblock, c.intactSlot = next, other
	c.pageExtents.Store(&next.extents)
	// The second slot becomes durable with the next sync. Until then the slot just synced is enough.
	return c.disk.write(int64(whole)*PageSize, p)
}
