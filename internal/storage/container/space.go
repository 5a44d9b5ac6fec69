package container

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/stardustdb/stardust/internal/base/system"
)

// Dense reports whether the file's records are dense: they have no padding, and those of small
// chunks have short headers. That never changes.
func (c *Container) Dense() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.super.dense()
}

// Take takes n bytes from the tail and returns where they begin, aligned for a record.
// Nothing is written: the caller fills the range. After a crash, unreferenced ranges
// are free again.
func (c *Container) Take(n int64) (int64, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.take(n, c.super.recordUnit())
}

func (c *Container) take(n, unit int64) (int64, error) {
	if err := c.mayChange(); err != nil {
		return 0, err
	}
	off := align(c.tail, unit)
	if n < 0 || off+n < off {
		return 0, fmt.Errorf("take %d bytes of the file %s: out of range", n, c.path)
	}
	c.tail = off + n
	return off, nil
}

// Tail returns the end of what is in use. After Open that is the end of the
// file, until SetTail says where the last record ends.
func (c *Container) Tail() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.tail
}

// SetTail says that nothing after end is in use. The file is cut there. Nothing
// may be taken from the tail or written after end meanwhile.
func (c *Container) SetTail(end int64) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return ErrClosed
	}
	end = max(end, c.super.fixedEnd())
	if end-c.tail > 0 && end-c.tail < c.super.recordUnit() && !c.readOnly {
		c.tail = end // a record is padded to where the next one may begin
	}
	if end > c.tail && !c.readOnly {
		return fmt.Errorf("%w: records reach to %d, the file ends at %d", ErrTruncated, end, c.tail)
	}
	if c.readOnly || end == c.tail {
		return nil
	}
	if !c.begun.Load() { // the file is truncated once changes are allowed
		c.tail = end
		return nil
	}
	return c.cut(end)
}

// EndsAt reports whether the file has the size that SetTail would give it. Call it before any change.
func (c *Container) EndsAt(end int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.tail == max(align(end, c.super.recordUnit()), c.super.fixedEnd())
}

// GiveBack truncates the file to from, after which nothing is in use, unless space was
// taken since the file ended at end. The size promised to other processes is kept
// unless all is set. It returns the new end, or end if nothing was truncated.
func (c *Container) GiveBack(from, end int64, all bool) (int64, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.mayChange(); err != nil {
		return end, err
	}
	if from = max(from, c.super.fixedEnd()); !all {
		from = max(from, c.super.tail)
	}
	if c.tail != end || from >= end {
		return end, nil
	}
	if err := c.cut(from); err != nil {
		return end, err
	}
	return from, nil
}

// mayChange returns why nothing in the file may be changed, if so. c.mu is held.
func (c *Container) mayChange() error {
	if c.closed {
		return ErrClosed
	}
	return c.mayReuse()
}

// mayReuse returns why free space may not be changed, if so.
func (c *Container) mayReuse() error {
	if !c.begun.Load() {
		return ErrReadOnly
	}
	return c.reconciled()
}

// cut makes the file end at end. c.mu is held.
func (c *Container) cut(end int64) error {
	if end < c.super.tail { // a promise that must be lowered first
		if err := c.writeSuper(c.super.extents, end); err != nil {
			return err
		}
	}
	if err := c.disk.truncate(end); err != nil {
		return err
	}
	c.tail = end
	return nil
}

// CheckEnd returns ErrTruncated when the file is shorter than end. Call it with the end
// of the last record that the catalog references before anything is written.
func (c *Container) CheckEnd(end int64) error {
	size, err := c.disk.size()
	if err != nil {
		return err
	}
	if max(size, c.extended) < end {
		return &ShortError{end, fmt.Sprintf("%s has %d bytes, its records reach to %d", c.path, size, end)}
	}
	return nil
}

// Extend has Begin lengthen the file to end, if it is shorter. Until then it counts as that long.
// Call it before the Container is used concurrently.
func (c *Container) Extend(end int64) {
	c.extended = max(c.extended, end)
	c.tail = max(c.tail, end)
}

// Reserved returns the ranges that are not records: the head of the file, the
// extents of SQLite's pages, the trailer, and the leftovers that nobody has taken yet, in order.
func (c *Container) Reserved() []Extent {
	c.mu.Lock()
	defer c.mu.Unlock()
	ranges := append(c.super.reserved(), c.leftovers...)
	slices.SortFunc(ranges, func(a, b Extent) int { return cmp.Compare(a.Offset, b.Offset) })
	return ranges
}

// WriteAt writes the pieces one after the other, beginning at off, with one
// system call where there is one for it. The range must have been taken. A
// failed write may have written a part.
func (c *Container) WriteAt(off int64, pieces ...[]byte) error {
	if err := cmp.Or(c.mayReuse(), c.reserve.check()); err != nil {
		return err
	}
	return c.disk.write(off, pieces...)
}

// Rewrite writes a record again at the place that it has. It works while the reserve is lent.
func (c *Container) Rewrite(off int64, record []byte) error {
	if err := c.mayReuse(); err != nil {
		return err
	}
	return c.disk.write(off, record)
}

// ReadAt reads len(p) bytes at off. It returns io.EOF when the file ends too early.
func (c *Container) ReadAt(p []byte, off int64) (int, error) {
	return c.disk.readAt(p, off)
}

// ReadPieces fills the pieces with the bytes at off, one after the other. It returns
// io.EOF when the file ends too early.
func (c *Container) ReadPieces(off int64, pieces ...[]byte) error {
	return readPieces(c.disk.file, off, pieces)
}

// Sync makes durable what was written before. After an error, what was written
// since the last good Sync may be lost, even when a later Sync succeeds.
func (c *Container) Sync() error { return c.disk.sync(SyncRecords) }

// growPages adds room for SQLite's database up to need bytes. The new pages are on the
// disk before the superblock references them, and the superblock is on the disk before
// SQLite uses them.
func (c *Container) growPages(need int64) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	have := c.super.extents.capacity()
	if need <= have {
		return nil
	}
	size := c.super.growth(need)
	from := c.tail
	off, err := c.take(size+trailerSize, PageSize)
	if err != nil {
		return err
	}
	e, taken := Extent{off, size}, Extent{off, size + trailerSize}
	longer := c.super.extents.with(e)
	if len(longer) > c.super.maxExtents() {
		return fmt.Errorf("%s: SQLite's database needs %d bytes, more than the file's list of extents can name", c.path, need)
	}
	if err := writeBlankPages(c.disk, c.sums, e, have); err != nil {
		c.untake(from, taken)
		return err
	}
	old := c.super.trailer
	if err := c.moveTrailer(longer, e.End(), func() { c.untake(from, taken) }); err != nil {
		return err
	}
	if old != 0 {
		c.leaveOver(old, old+trailerSize)
	}
	c.leaveOver(from, off)
	c.log.Debug("added space for SQLite pages", "path", c.path, "offset", off, "size", size)
	return nil
}

// leaveOver notes a range for Leftovers. c.mu is held.
func (c *Container) leaveOver(from, until int64) {
	from = align(from, c.super.recordUnit())
	if from < until {
		c.leftovers = append(c.leftovers, Extent{from, until - from})
	}
}

// Leftovers hands over the ranges that growing and trimming the pages have left unused since the
// last call: former trailers, and the gaps before ranges that begin at a page. They lie between the
// extents, so the file cannot be truncated below them until the caller frees them.
func (c *Container) Leftovers() []Extent {
	c.mu.Lock()
	defer c.mu.Unlock()
	ranges := c.leftovers
	c.leftovers = nil
	return ranges
}

// untake gives a range back when it is still the last one that was taken.
func (c *Container) untake(from int64, e Extent) {
	if c.tail == e.End() {
		c.tail = from
	}
}

// writeSuper makes a new superblock durable and then makes it current. The slot known
// to be intact is written last, as a copy, once the other one is safe. c.mu is held or
// nobody else has the Container yet.
func (c *Container) writeSuper(list extents, tail int64) error {
	next := c.super
	next.extents, next.tail = list, tail
	return c.replaceSuper(next)
}

// replaceSuper does the work of writeSuper.
func (c *Container) replaceSuper(next superblock) error {
	next.generation = c.super.generation + 1
	if !c.durable {
		// A slot found at open may have been written by a process just before it died,
		// and exist only in the kernel's cache.
		if err := c.disk.sync(SyncSuperblock); err != nil {
			return err
		}
		c.durable = true
	}
	p := c.encodeSuper(&next)
	other := slots - 1 - c.slot
	c.super.generation++ // never used twice, even if this fails half way
	if err := c.disk.write(int64(other)*PageSize, p); err != nil {
		return err
	}
	if err := c.disk.sync(SyncSuperblock); err != nil {
		return err
	}
	whole := c.slot
	c.super, c.slot = next, other
	c.pages.Store(&next.extents)
	// Durable with the next sync; until then the slot just written is enough.
	return c.disk.write(int64(whole)*PageSize, p)
}

// reloadPages learns of extents that the writer added since. Only a read-only
// Container has anything to learn.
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
		return fmt.Errorf("%w: another file took the place of %s", ErrPage, c.path)
	}
	if s.generation > c.super.generation {
		c.super, c.slot = *s, slot
		c.pages.Store(&s.extents)
	}
	return nil
}

// Extent is a range of the file, in bytes.
type Extent struct{ Offset, Size int64 }

// End returns the offset of the first byte after the extent.
func (e Extent) End() int64 { return e.Offset + e.Size }

// extents are the ranges that hold SQLite's main database, in its order. The
// list only grows, and a list that others read is never changed.
type extents []Extent

// capacity returns how many bytes of SQLite's database there is room for.
func (x extents) capacity() (n int64) {
	for _, e := range x {
		n += e.Size
	}
	return n
}

// locate returns where in the file a page of SQLite's database is stored, given its
// offset there. It reports false when the offset lies beyond the extents.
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

// with returns a list that has e at its end, joined to the last when they touch.
func (x extents) with(e Extent) extents {
	longer := slices.Clone(x)
	if last := len(longer) - 1; last >= 0 && longer[last].End() == e.Offset {
		longer[last].Size += e.Size
		return longer
	}
	return append(longer, e)
}

// check reports whether the list can be right for a file with the given tail.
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

// Removing files and forgetting them are commits, and so need room before they make any. A server
// whose clients have filled its volume has nobody to free that room. So it keeps a reserve: a file
// without a name beside the database, which it gives up for the length of such a commit.

// reserveBytes is the size of the reserve. It holds the log of some hundred removals.
const reserveBytes = 4 << 20

// reserve is the room that a holder keeps.
type reserve struct {
	mu    sync.Mutex
	file  *os.File // nil while none is kept
	size  int64
	users int // of its room, which the file lacks meanwhile
	// lent says that there are users. Records are refused then, or uploads would take the room.
	lent atomic.Bool
}

// KeepReserve keeps a reserve until DropReserve or Close, and takes what that lacks as far as the volume
// has room. If its file cannot be made, there is none.
func (c *Container) KeepReserve() {
	r := &c.reserve
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.file == nil {
		r.file, _ = system.CreateNameless(filepath.Dir(c.path), ".stardust-reserve-")
	}
	r.fill()
}

// DropReserve gives up the reserve, if there is one.
func (c *Container) DropReserve() {
	r := &c.reserve
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.file != nil {
		_, _ = r.file.Truncate(0), r.file.Close() // nothing in it matters
	}
	r.file, r.size = nil, 0
}

func (r *reserve) fill() {
	if r.file == nil || r.users > 0 || r.size >= reserveBytes {
		return
	}
	piece := make([]byte, 64<<10)
	for r.size < reserveBytes {
		_, _ = rand.Read(piece) // zeros might take no room
		n, err := r.file.WriteAt(piece, r.size)
		r.size += int64(n)
		if err != nil {
			return
		}
	}
}

// LendReserve frees the reserve's room until takeBack is called, and reports whether there is a
// reserve. Meanwhile no record can be written.
func (c *Container) LendReserve() (takeBack func(), ok bool) {
	r := &c.reserve
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.file == nil {
		return nil, false
	}
	r.users++
	r.lent.Store(true)
	if r.file.Truncate(0) == nil {
		r.size = 0
	}
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.users--
		r.fill()
		r.lent.Store(r.users > 0)
	}, true
}

// check refuses a record while the reserve is lent.
func (r *reserve) check() error {
	if r.lent.Load() {
		return fmt.Errorf("the last room is being used to free space: %w", syscall.ENOSPC)
	}
	return nil
}
