package heap

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"math"
	"math/bits"
	"slices"

	"github.com/stardustdb/stardust/internal/base/invariants"
)

// free are the ranges that records may be written to. Ranges that touch are
// one range. It is not safe for concurrent use.
type free struct {
	size  map[int64]int64 // by where a range begins
	begin map[int64]int64 // by where a range ends
	// punched has the ranges, by where they begin, whose pages the file system has got back.
	punched map[int64]bool
	// classes lists where ranges begin by the binary logarithm of their size. Stale
	// entries are skipped when encountered.
	classes [63][]int64
	listed  int // at least the number of entries in classes
	total   int64
}

func newFree() *free {
	return &free{size: make(map[int64]int64), begin: make(map[int64]int64), punched: make(map[int64]bool)}
}

func class(n int64) int { return bits.Len64(uint64(n)) - 1 }

// add makes a range free, and returns it joined with its free neighbours. It must not overlap one that is free.
func (f *free) add(off, n int64) span {
	if n <= 0 {
		return span{}
	}
	_, twice := f.size[off]
	invariants.Check(!twice, "the range at %d was freed twice", off)
	if from, ok := f.begin[off]; ok {
		n += f.remove(from)
		off = from
	}
	if _, ok := f.size[off+n]; ok {
		n += f.remove(off + n)
	}
	f.size[off], f.begin[off+n] = n, off
	f.classes[class(n)] = append(f.classes[class(n)], off)
	f.total += n
	f.listed++
	if f.listed > 4*len(f.size)+1024 {
		f.dropStale()
	}
	return span{off, off + n}
}

// dropStale leaves one entry for each range in classes. take never comes across most of the stale ones.
func (f *free) dropStale() {
	seen := make(map[int64]bool, len(f.size))
	for c, list := range f.classes {
		f.classes[c] = slices.DeleteFunc(list, func(off int64) bool {
			size, ok := f.size[off]
			if !ok || class(size) != c || seen[off] {
				return true
			}
			seen[off] = true
			return false
		})
	}
	f.listed = len(f.size)
}

// last takes the range that ends at end, if there is one, and returns where it
// begins.
func (f *free) last(end int64) (int64, bool) {
	from, ok := f.begin[end]
	if ok {
		f.remove(from)
	}
	return from, ok
}

func (f *free) remove(off int64) int64 {
	n := f.size[off]
	delete(f.size, off)
	delete(f.punched, off)
	delete(f.begin, off+n)
	f.total -= n
	return n
}

// take finds a range of n bytes, and reports false when there is none.
func (f *free) take(n int64) (int64, bool) {
	for c := class(n); c < len(f.classes); c++ {
		list := f.classes[c]
		for i := len(list) - 1; i >= 0 && i >= len(list)-8; i-- {
			off := list[i]
			size, ok := f.size[off]
			if !ok || class(size) != c { // removed, or now a different range
				list[i] = list[len(list)-1]
				list = list[:len(list)-1]
				continue
			}
			if size < n {
				continue // only in the lowest class
			}
			list[i] = list[len(list)-1]
			f.classes[c] = list[:len(list)-1]
			if f.punched[off] && size > n {
				f.punched[off+n] = true
			}
			f.remove(off)
			f.add(off+n, size-n)
			return off, true
		}
		f.classes[c] = list
	}
	return 0, false
}

// span is a range of the file that is in use.
type span struct{ begin, end int64 }

// SetLive gives the heap, before anything is appended, every record that the catalog
// references, in any order. The space between them is free for new records, and
// everything after them, that is, records of uploads that were never published, is cut
// off. It takes 16 bytes of memory for each.
//
// The error is that of live, wraps ErrCorrupt when records overlap each other or other parts
// of the file, or is the file's own when it ends before they do. Nothing is changed then.
func (h *Heap) SetLive(live iter.Seq2[Location, error]) error {
	gaps, end, err := h.gapsBefore(math.MaxInt64, live)
	if err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.file.SetTail(end); err != nil {
		return err
	}
	h.free = gaps
	h.retireWithheld()
	clear(h.fresh) // appended but unreferenced records are gone
	clear(h.suspect)
	return nil
}

// smallChunk is the size of the largest chunk that does not wait for the live records, in bytes.
const smallChunk = 256 << 10

// SetLiveLater is SetLive for a file that reaches as far as its records do. It cuts nothing off.
//
// Listing the records takes time in proportion to their number, so the first patience bytes are
// appended at the file's end without it. The Append that exceeds them has live listed. A large chunk
// waits for that, and so does one that fails at the end. Small chunks go on to the file's end
// meanwhile, unless patience is zero. While live fails, nothing more can be appended.
//
// live may run in the background, and Close waits for it.
func (h *Heap) SetLiveLater(live iter.Seq2[Location, error], patience int64) {
	h.live = live
	h.unknown = h.file.Tail()
	h.patience.Store(patience)
	h.overtake.Store(patience > 0)
	h.ignorant.Store(true)
}

// admit returns when a chunk of a size may be written. SetLiveLater has the rules.
func (h *Heap) admit(size int64) error {
	if !h.ignorant.Load() || size <= h.patience.Load() {
		return nil
	}
	if size > smallChunk || !h.overtake.Load() {
		h.patience.Store(0)
		return h.learnFor(size)
	}
	h.background.Do(func() {
		h.work.Go(func() { _ = h.Learn() }) // the next Append tries again, and gets the error
	})
	return nil
}

// learnFor is Learn for the Append of a chunk of a size.
func (h *Heap) learnFor(size int64) error {
	err := h.Learn()
	if err != nil {
		return fmt.Errorf("append a chunk of %d bytes: %w", size, err)
	}
	return nil
}

// Pace waits for the live records if the patience of SetLiveLater is used up. A caller with very
// many small chunks calls it between them, or they would all go to the file's end.
func (h *Heap) Pace() {
	if h.patience.Load() < 0 {
		_ = h.Learn() // the next Append gets the error
	}
}

// Learn asks for the live records, if SetLiveLater has postponed that.
func (h *Heap) Learn() error {
	if !h.ignorant.Load() {
		return nil
	}
	h.learning.Lock()
	defer h.learning.Unlock()
	if !h.ignorant.Load() {
		return nil
	}
	gaps, end, err := h.gapsBefore(h.unknown, h.live)
	if err != nil {
		h.overtake.Store(false)
		return err
	}
	gaps.add(end, h.unknown-end)
	h.mu.Lock()
	defer h.mu.Unlock()
	for off, size := range h.free.size { // of records that were appended and freed meanwhile
		gaps.add(off, size)
	}
	h.free = gaps
	h.retireWithheld()
	clear(h.leaving)
	h.ignorant.Store(false)
	return nil
}

// gapsBefore returns the unused ranges between those in use that begin before an offset,
// and where the last of these ends.
func (h *Heap) gapsBefore(limit int64, live iter.Seq2[Location, error]) (gaps *free, end int64, err error) {
	used, err := h.usedSpans(live)
	if err != nil {
		return nil, 0, err
	}
	gaps = newFree()
	for _, s := range used {
		if s.begin >= limit {
			break
		}
		if s.begin < end {
			return nil, 0, fmt.Errorf("%w: two ranges of the file, the later one at offset %d, overlap", ErrCorrupt, s.begin)
		}
		gaps.add(end, s.begin-end)
		end = s.end
	}
	return gaps, end, nil
}

// Leave is called before a commit that takes records out of the catalog. If the heap learns the
// live records only after that commit, these still count among them, until they are retired and reused.
func (h *Heap) Leave(going []Location) {
	if !h.ignorant.Load() {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, loc := range going {
		h.leaving[loc.Offset] = span{loc.Offset, loc.Offset + h.span(loc)}
	}
}

// Retire notes records that no catalog references any more. Their bytes stay in place,
// since other readers of the file may still use them. They are free when the file is
// next opened, or after Reuse.
func (h *Heap) Retire(gone []Location) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.retired = append(h.retired, gone...)
}

// usedSpans returns all ranges in use, in order, and checks that the file
// reaches as far as the records do.
func (h *Heap) usedSpans(live iter.Seq2[Location, error]) ([]span, error) {
	var used []span
	last := int64(0)
	for _, e := range h.file.ReservedRanges() {
		used = append(used, span{e.Offset, e.End()})
	}
	for loc, err := range live {
		if err != nil {
			return nil, err
		}
		if !loc.valid() || loc.Offset != h.aligned(loc.Offset) {
			return nil, at(loc, fmt.Errorf("%w: invalid record location", ErrCorrupt))
		}
		last = max(last, h.End(loc))
		used = append(used, span{loc.Offset, loc.Offset + h.span(loc)})
	}
	if err := h.file.CheckMinSize(last); err != nil {
		return nil, err
	}
	used = h.withLeaving(used)
	slices.SortFunc(used, func(a, b span) int { return cmp.Compare(a.begin, b.begin) })
	return h.withWithheld(used), nil
}

// withLeaving adds the records that Leave was told of, unless the catalog still had them.
func (h *Heap) withLeaving(used []span) []span {
	h.mu.Lock()
	leaving := maps.Clone(h.leaving) // appends must not wait for a pass over all records
	h.mu.Unlock()
	used = slices.DeleteFunc(used, func(s span) bool { return leaving[s.begin] == s })
	return slices.AppendSeq(used, maps.Values(leaving))
}

// Withhold is called before SetLive or SetLiveLater, with records that an earlier writer retired
// and that somebody still reads. They count as retired again, instead of being free.
func (h *Heap) Withhold(records []Location) {
	tail := h.file.Tail()
	h.withheld = slices.DeleteFunc(slices.Clone(records), func(loc Location) bool {
		return !loc.valid() || loc.Offset != h.aligned(loc.Offset) || h.End(loc) > tail
	})
	slices.SortFunc(h.withheld, func(a, b Location) int { return cmp.Compare(a.Offset, b.Offset) })
}

// withWithheld adds the withheld records to the ranges in use, which are in order. It gives up
// those that overlap anything: a writer of an older release may have reused their space.
func (h *Heap) withWithheld(used []span) []span {
	if len(h.withheld) == 0 {
		return used
	}
	var all []span
	var intact []Location
	for _, loc := range h.withheld {
		s := span{loc.Offset, loc.Offset + h.span(loc)}
		for len(used) > 0 && used[0].begin < s.end {
			all = append(all, used[0])
			used = used[1:]
		}
		if len(all) == 0 || all[len(all)-1].end <= s.begin {
			all = append(all, s)
			intact = append(intact, loc)
		}
	}
	h.withheld = intact
	return append(all, used...)
}

// retireWithheld is called with h.mu held, once the free space is known.
func (h *Heap) retireWithheld() {
	h.retired = append(h.retired, h.withheld...)
	h.withheld = nil
}
