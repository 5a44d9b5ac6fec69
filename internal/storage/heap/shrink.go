package heap

import (
	"cmp"
	"slices"

	"github.com/stardustdb/stardust/internal/storage/container"
)

// Reuse frees the records that were retired and are not needed, and reports whether any are left.
func (h *Heap) Reuse(needed func(Location) bool) (left bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	var kept []Location
	for _, loc := range h.retired {
		if needed(loc) {
			kept = append(kept, loc)
		} else {
			h.release(loc)
		}
	}
	h.retired = kept
	return kept != nil
}

// HasRetired reports whether there are records that Reuse has not freed yet.
func (h *Heap) HasRetired() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.retired) > 0
}

// Trailer is what must come after the other parts of a file. *container.Container has one.
type Trailer interface {
	// TrailerOffsets returns its lowest possible offset, and its present one.
	TrailerOffsets() (earliest, now int64)
	// MoveTrailerDown moves it to an unused range, and returns the range that this frees.
	MoveTrailerDown(at int64) (container.Extent, error)
}

// Shorten frees ranges that held something other than records, moves the trailer as far forward as it
// can, and does CutEnd. No record is placed meanwhile. One in those ranges would keep the file long, the
// next extents would come after it, and so every compaction would leave a longer file.
func (h *Heap) Shorten(t Trailer, unused ...container.Extent) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, e := range unused {
		h.free.add(e.Offset, e.Size)
	}
	earliest, now := t.TrailerOffsets()
	at, ok := h.takeLowest(container.TrailerSize, container.PageSize, earliest, now)
	if ok {
		old, err := t.MoveTrailerDown(at)
		if err != nil {
			return err // a slot may reference the allocated space; it is free at the next open
		}
		h.free.add(old.Offset, old.Size)
	}
	return h.cutEnd(true)
}

// takeLowest takes n bytes of free space between two offsets, at a multiple of
// unit, as near to the file's beginning as possible. It reports false when
// there are none. h.mu is held.
func (h *Heap) takeLowest(n, unit, from, until int64) (int64, bool) {
	best, found := int64(0), false
	var in int64 // the beginning of the range with the best place
	for off, size := range h.free.size {
		at := (max(off, from) + unit - 1) / unit * unit
		if at+n <= off+size && at+n <= until && (!found || at < best) {
			best, in, found = at, off, true
		}
	}
	if found {
		size := h.free.remove(in)
		h.free.add(in, best-in)
		h.free.add(best+n, in+size-best-n)
	}
	return best, found
}

// CutEnd gives the free space at the file's end back to the disk. It may be called at
// any time.
func (h *Heap) CutEnd() error { return h.giveBack(true) }

// Shrink is CutEnd without the space that other processes were promised: it syncs
// nothing.
func (h *Heap) Shrink() error { return h.giveBack(false) }

func (h *Heap) giveBack(all bool) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.cutEnd(all)
}

// cutEnd does the work of giveBack. h.mu is held.
func (h *Heap) cutEnd(all bool) error {
	end := h.file.Tail()
	from, ok := h.free.last(end)
	if !ok {
		return nil
	}
	cut, err := h.file.ReleaseTail(from, end, all)
	h.free.add(from, cut-from)
	return err
}

// Holes returns the free ranges, the last one first.
func (h *Heap) Holes() []container.Extent {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.holes()
}

// NewHoles is Holes without those that Punch has given back as they are now.
func (h *Heap) NewHoles() []container.Extent {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.DeleteFunc(h.holes(), func(hole container.Extent) bool { return h.free.punched[hole.Offset] })
}

// WithHoles calls fn with the free ranges, while none of them can be taken.
func (h *Heap) WithHoles(fn func([]container.Extent) error) error {
	if err := h.Learn(); err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	return fn(h.holes())
}

func (h *Heap) holes() []container.Extent {
	holes := make([]container.Extent, 0, len(h.free.size))
	for off, size := range h.free.size {
		holes = append(holes, container.Extent{Offset: off, Size: size})
	}
	slices.SortFunc(holes, func(a, b container.Extent) int { return cmp.Compare(b.Offset, a.Offset) })
	return holes
}

// Punch gives the still-free part of a range back to the file system, but keeps it for
// new records. It reports false where that cannot be done. With erase, what stays of the
// range is overwritten.
func (h *Heap) Punch(hole container.Extent, erase bool) (bool, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	punch := h.file.PunchHole
	if erase {
		punch = h.file.Erase
	}
	if h.free.size[hole.Offset] == hole.Size {
		can, err := punch(hole.Offset, hole.Size)
		h.free.punched[hole.Offset] = can && err == nil
		return can, err
	}
	// A record has taken a part of it since it was listed, or a neighbour has joined it.
	all := true
	for off, size := range h.free.size {
		if off >= hole.Offset+hole.Size || off+size <= hole.Offset {
			continue
		}
		can, err := punch(off, size)
		if err != nil {
			return false, err
		}
		all = all && can
	}
	return all, nil
}

// Vacate is Free for records that have been in the file for some time. It also gives
// their pages back to the file system, if they end the file or it supports holes. Others may still read what
// was there: they find that it is no longer their chunk.
func (h *Heap) Vacate(gone []Location) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, loc := range gone {
		h.release(loc)
	}
	if err := h.cutEnd(false); err != nil { // much faster than holes, for which a file system may first write the pages
		return err
	}
	for _, loc := range gone {
		if loc.Offset >= h.file.Tail() {
			continue
		}
		if can, err := h.file.PunchHole(loc.Offset, h.span(loc)); err != nil || !can {
			return err
		}
	}
	return nil
}

// EstimateUsed is [Heap.Used] without the cost of [Heap.Learn]. While that is put off, it estimates the result from the
// number of records and the stored size of their chunks.
func (h *Heap) EstimateUsed(records, storedBytes int64) (int64, error) {
	if !h.ignorant.Load() {
		return h.Used()
	}
	return storedBytes + records*h.span(Location{Size: 1, Stored: 1}), nil
}

// Used returns how many bytes of the file records take, including those not yet
// referenced. It returns an error when that cannot be known.
func (h *Heap) Used() (int64, error) {
	if err := h.Learn(); err != nil {
		return 0, err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	used := h.file.Tail() - h.free.total
	for _, e := range h.file.ReservedRanges() {
		used -= e.Size
	}
	for _, loc := range h.retired {
		used -= h.span(loc)
	}
	return used, nil
}
