package container

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
)

// Extent is a range of the file, in bytes.
type Extent struct{ Offset, Size int64 }

// End returns the offset of the first byte after the extent.
func (e Extent) End() int64 { return e.Offset + e.Size }

// extents lists the file ranges that hold SQLite's main database, in page order. A list that others may be reading
// is never modified; it is replaced.
type extents []Extent

// capacity returns the total size of the extents, in bytes.
func (x extents) capacity() (n int64) {
	for _, e := range x {
		n += e.Size
	}
	return n
}

// locate converts an offset in SQLite's database to an offset in the file. It reports false when the offset lies
// beyond the extents.
func (x extents) locate(off int64) (int64, bool) {
	if off < 0 {
		return 0, false
	}
	for _, e := range x {
		if off < e.Size {
			return e.Offset + off, true
		}
		off -= e.Size
	}
	return 0, false
}

// ranges returns the ranges of the file that hold SQLite's database between two of its offsets, in page order.
func (x extents) ranges(from, until int64) (parts []Extent) {
	for _, e := range x {
		begin, end := max(from, 0), min(until, e.Size)
		if begin < end {
			parts = append(parts, Extent{e.Offset + begin, end - begin})
		}
		from, until = from-e.Size, until-e.Size
	}
	return parts
}

// appended returns a copy of the list with e added at the end. If e directly follows the last extent, the two are
// merged.
func (x extents) appended(e Extent) extents {
	longer := slices.Clone(x)
	if last := len(longer) - 1; last >= 0 && longer[last].End() == e.Offset {
		longer[last].Size += e.Size
		return longer
	}
	return append(longer, e)
}

// check returns an error unless the extents are page-aligned, do not overlap, and lie between the file's head and
// the given tail.
func (x extents) check(tail int64) error {
	if tail < headSize {
		return fmt.Errorf("the tail %d lies within the head", tail)
	}
	sorted := slices.SortedFunc(slices.Values(x), func(a, b Extent) int {
		return cmp.Compare(a.Offset, b.Offset)
	})
	free := int64(headSize)
	for _, e := range sorted {
		switch {
		case e.Offset%PageSize != 0 || e.Size%PageSize != 0 || e.Size <= 0:
			return fmt.Errorf("the extent %d+%d is not made of pages", e.Offset, e.Size)
		case e.Offset < free:
			return fmt.Errorf("the extent %d+%d overlaps what lies before it", e.Offset, e.Size)
		case e.Size > tail || e.Offset > tail-e.Size:
			return fmt.Errorf("the extent %d+%d lies beyond the tail %d", e.Offset, e.Size, tail)
		}
		free = e.End()
	}
	return nil
}

// Keeping a reader's list of extents current.
//
// The problem: the writer may release an extent, and later add another one elsewhere for the same pages. A checksum
// does not tell the released page from its successor, so a reader with the old list would mix two states.
//
// Invariant: a list that was read during a snapshot is right for each page of that snapshot. The writer releases only
// pages beyond the end of the database, and only while no reader is in an earlier state. Extents are added before the
// commit that needs them.
//
// SQLite reads the first page before any other whenever a read transaction finds that the database has changed. So
// that read checks the list, and a transaction that finds no change costs nothing.

// confirmExtents reloads the list of extents if a slot of the superblock has a later generation than the list. It
// does nothing in a writer.
func (c *Container) confirmExtents() error {
	if !c.readOnly {
		return nil
	}
	var both [PageSize + 8]byte // from the first slot's generation through the second's
	if _, err := c.disk.readAt(both[:], sbGeneration); err != nil {
		return fmt.Errorf("read the superblock: %w", err)
	}
	latest := max(binary.LittleEndian.Uint64(both[:]), binary.LittleEndian.Uint64(both[PageSize:]))
	c.mu.Lock()
	isCurrent := latest <= c.superblock.generation
	c.mu.Unlock()
	if isCurrent {
		return nil
	}
	return c.reloadPages()
}

// reloadPages reads the superblock again, to pick up the writer's changes to the extents. It does nothing in a
// writer, which always has the current superblock.
func (c *Container) reloadPages() error {
	if !c.readOnly {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	s, slot, _, err := readSuperblock(c.disk.readAt, c.keys)
	if err != nil {
		return err
	}
	if s.identity != c.identity {
		return fmt.Errorf("%w: another file took the place of %s", ErrDamagedPage, c.path)
	}
	if s.generation > c.superblock.generation {
		c.superblock, c.intactSlot = *s, slot
		c.pageExtents.Store(&s.extents)
	}
	return nil
}
