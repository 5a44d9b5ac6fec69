package container

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
)

// PunchHole turns the whole pages within an unreferenced range into a hole, which returns their space to the file
// system. It reports false if the file system cannot do that. Until the range is written again, it reads as zeros
// or as its old content.
func (c *Container) PunchHole(off, n int64) (punched bool, err error) {
	if err := c.checkMayReuseSpace(); err != nil {
		return false, err
	}
	begin, end := align(off, PageSize), (off+n)/PageSize*PageSize
	if begin >= end {
		return true, nil
	}
	err = c.onEachDisk(func(d *disk) (err error) {
		punched, err = d.punchHole(begin, end-begin)
		return err
	})
	return punched, err
}

// Erase is like PunchHole, but also writes zeros over the parts of the range that did not become a hole.
func (c *Container) Erase(off, n int64) (punched bool, err error) {
	if punched, err = c.PunchHole(off, n); err != nil {
		return false, err
	}
	begin, end := align(off, PageSize), (off+n)/PageSize*PageSize
	if !punched || begin >= end {
		return punched, c.zero(off, off+n)
	}
	return true, cmp.Or(c.zero(off, begin), c.zero(end, off+n))
}

// zero overwrites the range [from, until) with zeros. It skips parts that are already zero, so that holes are not
// allocated again.
func (c *Container) zero(from, until int64) error {
	return c.onEachDisk(func(d *disk) error { return d.zero(from, until) })
}

func (d *disk) zero(from, until int64) error {
	const window = 256 << 10
	buffer := make([]byte, min(window, until-from))
	for ; from < until; from += window {
		n, err := d.readAt(buffer[:min(window, until-from)], from)
		if err != nil && !isEOF(err) {
			return err
		}
		dirty := bytes.TrimLeft(buffer[:n], "\x00")
		at := from + int64(n-len(dirty))
		if dirty = bytes.TrimRight(dirty, "\x00"); len(dirty) > 0 {
			clear(dirty)
			if err := d.write(at, dirty); err != nil {
				return err
			}
		}
	}
	return nil
}

// Sizes returns the file's size and its disk usage, in bytes.
func (c *Container) Sizes() (size, stored int64, err error) {
	info, err := c.disk.file.Stat()
	if err != nil {
		return 0, 0, err
	}
	return info.Size(), StoredBytes(info), nil
}

// TrimPages removes the extents after the end of SQLite's database, and returns the freed ranges. Only whole
// extents are removed, so that the list of extents never outgrows the superblock. The WAL must be fully
// checkpointed and empty, and nobody may write to the database meanwhile. Readers are not affected, since the
// remaining pages do not move.
func (c *Container) TrimPages() ([]Extent, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.checkMayChange(); err != nil {
		return nil, err
	}
	list := c.superblock.extents
	size, err := c.databaseSize(make([]byte, PageSize))
	if err != nil {
		return nil, err
	}
	n := 1
	for n < len(list) && list[:n].capacity() < size {
		n++
	}
	c.lostWriteDetector.truncate(size)
	if err := c.clearPagesAfter(size, list[:n].capacity()); err != nil {
		return nil, err
	}
	if n == len(list) {
		return nil, nil
	}
	gone := append(slices.Clone(list[n:]), Extent{c.superblock.trailerOffset, trailerSize})
	from := c.tail
	at, err := c.allocateAligned(trailerSize, PageSize)
	if err != nil {
		return nil, err
	}
	err = c.moveTrailer(slices.Clone(list[:n]), at, func() { c.undoAllocate(from) })
	if err != nil {
		return nil, err
	}
	c.addUnusedRange(from, at)
	c.logger.Debug("released space for SQLite pages", "path", c.path, "extents", len(gone)-1)
	return gone, nil
}

// clearPagesAfter leaves no old page after the first size bytes of SQLite's database. The extents will be cut to kept
// bytes. c.mu must be held.
//
// A page that stays backed becomes blank, so that a salvage cannot find old rows there if the first page is lost. All
// later pages lose their checksums, and do so before the superblock releases them. So a reader with an outdated
// list of extents fails a checksum and reloads the list, even after an interruption.
func (c *Container) clearPagesAfter(size, kept int64) error {
	list := c.superblock.extents
	backed := max(size, min(c.backedBytes.Load(), kept))
	c.backedBytes.Store(backed)
	for _, e := range list.ranges(size, backed) { // at most one, since size ends in the last extent that is kept
		if err := writeBlankPages(c.disk, c.pageChecksummer, e, size); err != nil {
			return err
		}
	}
	for _, e := range slices.Backward(list.ranges(backed, list.capacity())) { // findBackedPages looks at the last page
		if _, err := c.Erase(e.Offset, e.Size); err != nil {
			return err
		}
	}
	return nil
}

// PunchSparePages gives the pages after the end of SQLite's database back to the file system, if that punches holes.
// The WAL must be fully checkpointed and empty, and nobody may write to the database meanwhile.
func (c *Container) PunchSparePages() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	size, err := c.databaseSize(make([]byte, PageSize))
	if err != nil {
		return err
	}
	list := c.superblock.extents
	c.backedBytes.Store(min(size, list.capacity()))
	for _, e := range slices.Backward(list.ranges(size, list.capacity())) {
		if _, err := c.PunchHole(e.Offset, e.Size); err != nil {
			return err
		}
	}
	return nil
}

// TrailerSize is the size of the file's trailer, in bytes.
const TrailerSize = trailerSize

// TrailerOffsets returns the lowest offset to which the trailer could move, which is the end of the last extent, and
// the trailer's current offset.
func (c *Container) TrailerOffsets() (earliest, now int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	earliest = headSize
	for _, e := range c.superblock.extents {
		earliest = max(earliest, e.End())
	}
	return earliest, c.superblock.trailerOffset
}

// MoveTrailerDown moves the trailer to an unused range of TrailerSize bytes and returns
// the range that this frees.
func (c *Container) MoveTrailerDown(at int64) (Extent, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	old := Extent{c.superblock.trailerOffset, trailerSize}
	if err := c.checkMayChange(); err != nil {
		return old, err
	}
	for _, e := range c.superblock.extents {
		if at%PageSize != 0 || at < e.End() || at+trailerSize > c.tail {
			return old, fmt.Errorf("%s: invalid trailer offset %d", c.path, at)
		}
	}
	return old, c.moveTrailer(c.superblock.extents, at, func() {})
}

// EraseStrayTrailers durably overwrites the stray copies of the superblock, with their key slots, that interrupted
// trailer moves have left in the free ranges. Nothing may be written to those ranges meanwhile. It reads a few
// bytes of each free page.
func (c *Container) EraseStrayTrailers(free []Extent) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.checkMayChange(); err != nil {
		return err
	}
	if c.mayHaveStrayTrailer {
		return fmt.Errorf("a failed write may have left a copy of the keys in %s; close it, open it and try again", c.path)
	}
	// Recognize a copy by the trailer offset near its end, which equals the copy's own position. Records fill a
	// free range from the front, so the magic may be overwritten while the key slots are still there.
	var own [8]byte
	for _, e := range free {
		for page := e.Offset / PageSize * PageSize; page+sbKeyedSum <= e.End(); page += PageSize {
			n, err := c.disk.readAt(own[:], page+sbTrailer)
			if err != nil && !isEOF(err) {
				return err
			}
			if n < len(own) || int64(binary.LittleEndian.Uint64(own[:])) != page {
				continue
			}
			from := max(page, e.Offset)
			if err := c.disk.write(from, make([]byte, min(page+PageSize, e.End())-from)); err != nil {
				return err
			}
		}
	}
	return c.disk.sync(SyncErasedKeySlots) // also syncs the zeros that completed trailer moves have written
}
