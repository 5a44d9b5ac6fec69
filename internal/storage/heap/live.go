package heap

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"
)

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
