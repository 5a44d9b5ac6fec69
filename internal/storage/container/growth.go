package container

import (
	"bytes"
	"fmt"

	"github.com/stardustdb/stardust/internal/base/status"
)

// Growing the room for SQLite's pages.
//
// The problem: SQLite commits to its WAL, and copies the pages into the file later, in a checkpoint. If the disk has
// no room for them by then, the WAL can never be emptied, and so not even a removal can be committed.
//
// Invariants:
//
//   - Before a commit takes effect, each of its pages lies in an extent and is backed: it has its space on the disk.
//   - The backed pages are the first ones. The others are holes, and lie beyond the end of SQLite's database.
//   - Extents grow geometrically however short space is, so that their list never outgrows the superblock.
//   - An attempt that fails gives back the space that it has taken.
//
// Steps, each taken only if the one before has found no room:
//
//  1. Add an extent of the usual size, if one is needed. Back the needed pages, and more as far as space is ample.
//  2. Back only the needed pages. A quota does not show in the free space.
//  3. Halve the new extent, for a file system without holes and for a limit on the file's size.

const (
	// Beyond the pages that it needs, the file takes at most 1/spareSpaceDivisor of the disk's free space.
	spareSpaceDivisor = 4
	// extentsKeptForUsualGrowth is how many places in the list of extents no shortened extent may take. They let the
	// tables grow a hundredfold.
	extentsKeptForUsualGrowth = 40
	// bytesBesidePages is the space that growing needs beside the pages: for a trailer, and to open the file again.
	bytesBesidePages = 128 << 10
)

// hasRoomForPages reports, without a system call, whether reservePages has nothing to do.
func (c *Container) hasRoomForPages(need int64) bool {
	return need <= c.backedBytes.Load() && !c.hasStraySuperblock.Load()
}

// reservePages makes sure that a checkpoint can write the first need bytes of SQLite's database.
func (c *Container) reservePages(need int64) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hasStraySuperblock.Load() { // readers and the next writer would follow its list of extents, and not ours
		if err := c.writeSuperblock(c.superblock.extents, c.superblock.tail); err != nil {
			return err
		}
	}
	if need <= c.backedBytes.Load() {
		return nil
	}
	have := c.superblock.extents.capacity()
	capacity := have
	if need > have {
		capacity += c.superblock.nextExtentSize(need)
	}
	spare := min(capacity-need, c.FreeSpace()/spareSpaceDivisor) / PageSize * PageSize
	if c.base != nil {
		spare = min(spare, c.base.mostSpare(need))
	}
	err := c.growPages(capacity, need+spare)
	if isNoSpace(err) && spare > 0 {
		err = c.growPages(capacity, need)
	}
	mayShorten := need > have && len(c.superblock.extents) < c.superblock.maxExtents()-extentsKeptForUsualGrowth
	for isNoSpace(err) && mayShorten && capacity > need {
		capacity = need + (capacity-need)/2/PageSize*PageSize
		err = c.growPages(capacity, need)
	}
	if isNoSpace(err) {
		missing := need - c.backedBytes.Load() + bytesBesidePages
		err = &status.RoomError{Need: fmt.Sprintf("the tables need %d bytes more to grow", missing), Err: err}
		c.lastShortage.Store(new(err))
	} else {
		c.lastShortage.Store(nil)
	}
	return err
}

// TakeShortage returns an error that says how many bytes the tables need, if they could not grow since the last call.
// Otherwise it returns nil. SQLite's own error says only that the disk is full.
func (c *Container) TakeShortage() error {
	if err := c.lastShortage.Swap(nil); err != nil {
		return *err
	}
	return nil
}

// growPages makes one attempt to give the extents capacity bytes in all, and to back the first backed bytes of them.
// c.mu must be held.
func (c *Container) growPages(capacity, backed int64) error {
	have := c.superblock.extents.capacity()
	filled, err := c.fillHoles(c.backedBytes.Load(), min(backed, have))
	switch {
	case err == nil && capacity > have:
		err = c.addExtent(capacity-have, backed-have)
	case err == nil && filled != nil:
		err = c.disk.sync(SyncExtent) // some file systems allocate only then
	}
	if err == nil {
		c.backedBytes.Store(backed)
		return nil
	}
	for _, e := range filled {
		_, _ = c.disk.punchHole(e.Offset, e.Size) // after a failure, the pages merely stay backed
	}
	return err
}

// fillHoles writes blank pages over the holes between two offsets of SQLite's database. It returns the ranges of the
// file that it has begun to write, even after an error. A checkpoint may have written some pages there already, so
// only a page of zeros counts as a hole.
func (c *Container) fillHoles(from, until int64) (filled []Extent, _ error) {
	for _, e := range c.superblock.extents.ranges(from, until) {
		for e.Size > 0 {
			hole, err := c.firstHole(e)
			if err == nil && hole.Size > 0 {
				filled = append(filled, hole)
				err = writeBlankPages(c.disk, c.pageChecksummer, hole, from+hole.Offset-e.Offset)
			}
			if err != nil {
				return filled, err
			}
			from += hole.End() - e.Offset
			e = Extent{hole.End(), e.End() - hole.End()}
		}
	}
	return filled, nil
}

// firstHole returns the first run of pages of zeros in a range of the file. Without one, it returns the empty range at
// the end of e.
func (c *Container) firstHole(e Extent) (Extent, error) {
	hole := Extent{Offset: e.Offset}
	page, zeros := make([]byte, PageSize), make([]byte, PageSize)
	for hole.End() < e.End() {
		if _, err := c.disk.readAt(page, hole.End()); err != nil {
			return hole, err
		}
		switch {
		case bytes.Equal(page, zeros):
			hole.Size += PageSize
		case hole.Size > 0:
			return hole, nil
		default:
			hole.Offset += PageSize
		}
	}
	return hole, nil
}

// findBackedPages sets c.backedBytes for a new writer. All pages are backed if the last one is. Otherwise only those of
// SQLite's database are known to be. After an error all count as backed, so that damage is never blanked.
func (c *Container) findBackedPages() {
	list := c.superblock.extents
	c.backedBytes.Store(list.capacity())
	hole, err := c.firstHole(Extent{list[len(list)-1].End() - PageSize, PageSize})
	if err != nil || hole.Size == 0 {
		return
	}
	size, err := c.databaseSize(make([]byte, PageSize))
	if err == nil {
		c.backedBytes.Store(min(size, list.capacity()))
	}
}

// addExtent adds an extent of size bytes, and backs the first backed bytes of it. Those pages are on the disk before
// the superblock references them, and the superblock is on the disk before SQLite uses them. c.mu must be held.
func (c *Container) addExtent(size, backed int64) error {
	from := c.tail
	off, err := c.allocateAligned(size+trailerSize, PageSize)
	if err != nil {
		return err
	}
	undo := func() { c.undoAllocate(from) }
	e, have := Extent{off, size}, c.superblock.extents.capacity()
	longer := c.superblock.extents.appended(e)
	if len(longer) > c.superblock.maxExtents() {
		undo()
		return fmt.Errorf("%s: SQLite's database needs %d bytes, more than the file's list of extents can name", c.path, have+backed)
	}
	if err := writeBlankPages(c.disk, c.pageChecksummer, Extent{off, backed}, have); err != nil {
		undo()
		return err
	}
	old := c.superblock.trailerOffset
	err = c.moveTrailer(longer, e.End(), undo)
	if c.superblock.trailerOffset != e.End() {
		return err
	}
	if err != nil { // the extent is in effect, but the other slot may still refer to the old trailer
		c.logger.Warn("cannot finish moving the trailer", "path", c.path, "error", err)
		return nil
	}
	if old != 0 {
		c.addUnusedRange(old, old+trailerSize)
	}
	c.addUnusedRange(from, off)
	c.logger.Debug("added space for SQLite pages", "path", c.path, "offset", off, "size", size)
	return nil
}

// undoAllocate resets the tail to from, and cuts off what was written after it. c.mu must have been held since the
// allocation.
func (c *Container) undoAllocate(from int64) {
	c.tail = from
	size, err := c.disk.size()
	if err == nil && size > from {
		_ = c.disk.truncate(from) // after a failure, closing the file cuts it
	}
}
