package heap

import (
	"errors"
	"iter"
	"sync"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/storage/seal"
)

// File is what the heap needs of its file. *container.Container is one.
type File interface {
	// HasUnpaddedRecords reports whether records begin at any offset, and those of small chunks are short.
	// Otherwise they begin at multiples of container.RecordAlignment.
	HasUnpaddedRecords() bool
	// Allocate takes n bytes from the end of what is in use, where a record may begin.
	Allocate(n int64) (int64, error)
	// Tail returns the end of what is in use.
	Tail() int64
	// SetTail says that nothing follows end, and cuts the file there.
	SetTail(end int64) error
	// ReleaseTail truncates the file to from, after which nothing is in use, unless space
	// was taken since the file ended at end; it returns the new end. The size promised
	// to other processes is kept unless all is set.
	ReleaseTail(from, end int64, all bool) (int64, error)
	// CheckMinSize fails when the file is shorter than end.
	CheckMinSize(end int64) error
	// PunchHole gives the whole pages of a range back to the file system, and reports
	// whether that can be done.
	PunchHole(off, n int64) (bool, error)
	// Erase is PunchHole, and writes zeros over what is left of the range.
	Erase(off, n int64) (bool, error)
	// ReservedRanges returns the ranges in use by others.
	ReservedRanges() []container.Extent
	// WriteAt writes the pieces one after the other.
	WriteAt(off int64, pieces ...[]byte) error
	// Rewrite writes a record again at the place that it has.
	Rewrite(off int64, record []byte) error
	// ReadAt reads len(p) bytes or returns an error.
	ReadAt(p []byte, off int64) (int, error)
	// ReadPieces fills the pieces from consecutive bytes.
	ReadPieces(off int64, pieces ...[]byte) error
	// Sync makes what was written before durable.
	Sync() error
	// Keys returns what the file's records are encrypted with, nil for a plain file.
	Keys() *seal.Keys
}

// ErrLost is wrapped by the error of a Sync that found records, written before a
// failed one, no longer readable, so that it could not write them again.
var ErrLost = errors.New("chunks were lost by a failed sync")

// syncAhead is how many bytes are appended before they are synced in the
// background, so that the Sync at the end has little left to do. Of 32 to 256
// MiB this was the fastest: 1.5 times the rate of one sync at the end.
const syncAhead = 64 << 20

// Heap appends and reads records. All methods but Close may be called
// concurrently. The file is the caller's, who closes it after the Heap.
type Heap struct {
	file     File
	dense    bool
	packers  chan *packer // idle packers; nil when nothing is compressed
	unpacker *unpacker
	sealer   *sealer // nil in a plain file

	mu   sync.Mutex
	free *free
	// Records that are no longer referenced, and not free yet.
	retired  []Location
	leaving  map[int64]span // by offset; see Leave
	withheld []Location     // by offset, until the free space is known; see Withhold
	// What was written since the last good sync, by offset. A failed sync moves
	// it to suspect: the kernel may have dropped it.
	fresh   map[int64]record
	syncing map[int64]record // what the sync under way covers
	suspect map[int64]record
	failed  uint64 // number of failed syncs
	bytes   int64  // appended since the last sync began
	ahead   bool   // a sync ahead is under way

	work sync.WaitGroup // the sync ahead, and Learn in the background

	syncs syncGroup

	// See SetLiveLater.
	live       iter.Seq2[Location, error]
	learning   sync.Mutex   // held while live is listed
	background sync.Once    // starts to list it
	ignorant   atomic.Bool  // live was not listed yet
	unknown    int64        // while ignorant, nothing before this offset counts as free
	patience   atomic.Int64 // how many more bytes may be appended before live is listed
	overtake   atomic.Bool  // small chunks need not wait for live
}

// record holds the information needed to rewrite a record.
type record struct {
	location Location
	digest   digest.Digest
}

// New returns the heap in a file. Until SetLive or SetLiveLater only the file's
// end is used for new records.
func New(file File) *Heap {
	return &Heap{
		file: file, dense: file.HasUnpaddedRecords(), unpacker: newUnpacker(), sealer: newSealer(file.Keys()), free: newFree(),
		fresh: make(map[int64]record), suspect: make(map[int64]record), leaving: make(map[int64]span),
	}
}

// runAhead syncs ahead. An error is not lost: the records are suspect then, and the
// next Sync writes them again.
func (h *Heap) runAhead() {
	_ = h.Sync()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ahead = false
}

// Close waits for what the heap does in the background. It makes nothing
// durable. Nothing may be appended afterwards.
func (h *Heap) Close() { h.work.Wait() }

// untrack removes a record from those that a sync must make durable. h.mu is held.
func (h *Heap) untrack(loc Location) {
	delete(h.fresh, loc.Offset)
	delete(h.syncing, loc.Offset)
	delete(h.suspect, loc.Offset)
}

// release makes a record's range free, and returns the free range that it has joined. h.mu is held.
func (h *Heap) release(loc Location) span {
	h.untrack(loc)
	if h.ignorant.Load() && loc.Offset < h.unknown {
		return span{} // Learn will find it
	}
	return h.free.add(loc.Offset, h.span(loc))
}

// discard releases a record that no commit has used, and gives its pages back to the file system. A refused write may
// have filled the holes that a compaction has made, and SQLite's WAL cannot use free space within the file. h.mu is held.
func (h *Heap) discard(loc Location) {
	const page = container.PageSize
	free := h.release(loc)
	begin := max(free.begin, loc.Offset/page*page)
	end := min(free.end, (loc.Offset+h.span(loc)+page-1)/page*page)
	if end-begin >= page {
		_, _ = h.file.PunchHole(begin, end-begin) // after a failure, the next compaction punches it
	}
}

// Free gives back the space of a record referenced neither by a catalog nor by a commit
// that may yet succeed. Its bytes may be overwritten at once.
func (h *Heap) Free(loc Location) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.discard(loc)
}

// Erase is Free, and leaves no byte of the record. The space is free even after an error.
func (h *Heap) Erase(loc Location) error {
	_, err := h.file.Erase(loc.Offset, h.span(loc))
	h.Free(loc)
	return err
}

// FreeBytes returns how many bytes of the file are free for new records, as far as
// that can be known.
func (h *Heap) FreeBytes() int64 {
	_ = h.Learn() // on failure, less free space is known
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.free.total
}
