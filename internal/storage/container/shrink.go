package container

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
)

// Punch gives the whole pages of an unreferenced range back to the file system. It
// reports false where that cannot be done. The range reads as zeros, or as what it
// held, until something is written to it.
func (c *Container) Punch(off, n int64) (bool, error) {
	if err := c.mayReuse(); err != nil {
		return false, err
	}
	begin, end := align(off, PageSize), (off+n)/PageSize*PageSize
	if begin >= end {
		return true, nil
	}
	return c.disk.punch(begin, end-begin)
}

// Erase is Punch, and also writes zeros over what is left of the range.
func (c *Container) Erase(off, n int64) (punched bool, err error) {
	if punched, err = c.Punch(off, n); err != nil {
		return false, err
	}
	begin, end := align(off, PageSize), (off+n)/PageSize*PageSize
	if !punched || begin >= end {
		return punched, c.zero(off, off+n)
	}
	return true, cmp.Or(c.zero(off, begin), c.zero(end, off+n))
}

// zero writes only where there are other bytes, so that no hole takes room again.
func (c *Container) zero(from, until int64) error {
	const window = 256 << 10
	buffer := make([]byte, min(window, until-from))
	for ; from < until; from += window {
		n, err := c.disk.readAt(buffer[:min(window, until-from)], from)
		if err != nil && !isEOF(err) {
			return err
		}
		dirty := bytes.TrimLeft(buffer[:n], "\x00")
		at := from + int64(n-len(dirty))
		if dirty = bytes.TrimRight(dirty, "\x00"); len(dirty) > 0 {
			clear(dirty)
			if err := c.disk.write(at, dirty); err != nil {
				return err
			}
		}
	}
	return nil
}

// Sizes returns the file's size, and how many bytes of the file system it takes.
func (c *Container) Sizes() (size, stored int64, err error) {
	info, err := c.disk.file.Stat()
	if err != nil {
		return 0, 0, err
	}
	return info.Size(), storedBytes(info), nil
}

// TrimPages removes extents after the end of SQLite's database, and returns the freed
// ranges. Only whole extents are removed, so that their list never outgrows its slot.
// All of the database must be in the file, with nothing in its log, and nobody may
// write to it meanwhile. Readers have the same pages at the same places.
func (c *Container) TrimPages() ([]Extent, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.mayChange(); err != nil {
		return nil, err
	}
	if err := c.upgrade(); err != nil {
		return nil, err
	}
	list := c.super.extents
	size, err := c.databaseSize(make([]byte, PageSize))
	if err != nil {
		return nil, err
	}
	n := 1
	for n < len(list) && list[:n].capacity() < size {
		n++
	}
	c.ledger.truncate(size)
	// Salvage must not find old rows there, should the first page be lost.
	unused := max(0, list[:n].capacity()-size)
	if err := writeBlankPages(c.disk, c.sums, Extent{list[n-1].End() - unused, unused}, size); err != nil {
		return nil, err
	}
	if n == len(list) {
		return nil, nil
	}
	gone := append(slices.Clone(list[n:]), Extent{c.super.trailer, trailerSize})
	from := c.tail
	at, err := c.take(trailerSize, PageSize)
	if err != nil {
		return nil, err
	}
	err = c.moveTrailer(slices.Clone(list[:n]), at, func() { c.untake(from, Extent{at, trailerSize}) })
	if err != nil {
		return nil, err
	}
	c.leaveOver(from, at)
	c.log.Debug("released space for SQLite pages", "path", c.path, "extents", len(gone)-1)
	return gone, nil
}

// TrailerSize is how many bytes a trailer takes.
const TrailerSize = trailerSize

// LowestTrailer returns the lowest possible offset of a trailer, and its current
// offset.
func (c *Container) LowestTrailer() (earliest, now int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	earliest = headSize
	for _, e := range c.super.extents {
		earliest = max(earliest, e.End())
	}
	return earliest, c.super.trailer
}

// LowerTrailer moves the trailer to an unused range of TrailerSize bytes and returns
// the range that this frees.
func (c *Container) LowerTrailer(at int64) (Extent, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	old := Extent{c.super.trailer, trailerSize}
	if err := c.mayChange(); err != nil {
		return old, err
	}
	for _, e := range c.super.extents {
		if c.isOld() || at%PageSize != 0 || at < e.End() || at+trailerSize > c.tail {
			return old, fmt.Errorf("%s: invalid trailer offset %d", c.path, at)
		}
	}
	return old, c.moveTrailer(c.super.extents, at, func() {})
}

// EraseStrayTrailers durably overwrites the copies of the superblock, and so of its key
// slots, that interrupted moves of the trailer have left in free ranges. Nothing may be
// written to these meanwhile. It reads a few bytes of each free page.
func (c *Container) EraseStrayTrailers(free []Extent) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.mayChange(); err != nil {
		return err
	}
	if c.strayed {
		return fmt.Errorf("a failed write may have left a copy of the keys in %s; close it, open it and try again", c.path)
	}
	// A copy is known by its own offset, near its end: records fill a free range from the
	// front, so the magic may be gone while the slots are still there.
	var own [8]byte
	for _, e := range free {
		for page := e.Offset / PageSize * PageSize; page+sbSum <= e.End(); page += PageSize {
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
	return c.disk.sync(SyncErased) // also for the zeros of a move that was not interrupted
}
