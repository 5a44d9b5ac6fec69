package payload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/chunk"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/storage/heap"
)

// Store stores payloads. All methods may be called concurrently.
type Store struct {
	catalog *catalog.Catalog
	heap    *heap.Heap
	log     *slog.Logger

	memory     *memory
	processors *processors
	cache      *cache[*buffer] // the bytes of verified chunks by their rows, and of blocks by blockKey
	vouched    *cache[*vouched]
	seen       seen
	seed       uint64    // of the hashes of vouched blocks
	scratch    sync.Pool // of *[blockSize]byte
	aheads     aheads
	loads      loads
	countPin   func(payload int64, change int)
	relied     relied
	upstream   atomic.Pointer[attached]
	spiller    atomic.Pointer[spiller]
	uploader   atomic.Pointer[Uploader]
	holder     Holder        // nil unless this process is a guest
	drafts     atomic.Uint64 // the last one's number

	// Of waiting uploads and readers.
	streaming, draining slots
	pieces              sync.Pool    // of *[spoolPiece]byte
	copies              sync.Pool    // of *[largeCopy]byte
	largeCopies         atomic.Int32 // how many of those are in use

	flushers sync.Map // a set of Flusher
	offered  sync.Map // of *sharedRecord, by digest
}

// New returns the store in a catalog and a heap, which stay the caller's to
// close. Uploads, reads and the caches take at most memory bytes together.
func New(c *catalog.Catalog, h *heap.Heap, memory int64, log *slog.Logger) *Store {
	s := &Store{
		catalog: c, heap: h, log: log, seed: rand.Uint64(), processors: newProcessors(),
		cache:    newCache((*buffer).size, func(b *buffer) { b.refs.Add(1) }),
		vouched:  newCache((*vouched).cost, func(*vouched) {}),
		countPin: func(int64, int) {},
		loads:    loads{ended: make(map[int64]chan struct{})},
	}
	s.loads.bytes = semaphore.NewWeighted(max(memory/2, chunk.Max))
	s.scratch.New = func() any { return new([blockSize]byte) }
	s.pieces.New = func() any { return new([spoolPiece]byte) }
	s.copies.New = func() any { return new([largeCopy]byte) }
	s.streaming, s.draining = newSlots(memory)
	s.memory = newMemory(memory, func() bool { return s.uncache() || s.forgetVouched() || c.DropCache() || s.aheads.reclaim(s) })
	c.SetBudget(s.memory)
	return s
}

// Uploads returns how many large uploads the memory has room for in parallel, each at
// full speed.
func (s *Store) Uploads() int64 { return s.memory.limit / (pipelineBuffers * workingBuffer) }

// Held returns how many bytes of memory are in use other than by the caches.
func (s *Store) Held() int64 { return s.memory.held() }

// cachedChunk returns the bytes of a verified chunk, which the caller drops, or
// nil when the cache does not have them for a stream.
func (s *Store) cachedChunk(at span) (*buffer, error) {
	b, ok := s.cache.get(at.row)
	if !ok {
		return nil, nil
	}
	if b.repeated {
		s.drop(b)
		return nil, nil
	}
	if size := int64(len(b.data)); size != at.size {
		s.drop(b)
		return nil, at.wrongSize(size)
	}
	return b, nil
}

// readCached fills p from an offset of an entry of the cache, which must have a size, and reports whether that is there.
func (s *Store) readCached(key, size int64, p []byte, offset int64) bool {
	b, ok := s.cache.get(key)
	if !ok {
		return false
	}
	defer s.drop(b)
	return int64(len(b.data)) == size && copy(p, b.data[offset:]) == len(p)
}

// keepChunk puts the bytes of a verified chunk into the cache.
func (s *Store) keepChunk(row int64, b *buffer) {
	b.refs.Add(1)
	s.memory.keep(b.size())
	if old, replaced := s.cache.put(row, b); replaced {
		s.uncached(old)
	}
	s.memory.offer()
}

// uncache drops the least recently used chunk from the cache.
func (s *Store) uncache() bool {
	b, ok := s.cache.evict()
	if ok {
		s.uncached(b)
	}
	return ok
}

// Uncache drops chunks that were forgotten from the caches, which would otherwise fill with them.
func (s *Store) Uncache(chunks []catalog.Chunk) {
	for i := range chunks {
		if b, ok := s.cache.take(chunks[i].ID); ok {
			s.uncached(b)
		}
		for begin := int64(0); begin < chunks[i].Size; begin += blockSize {
			b, ok := s.cache.take(blockKey(chunks[i].ID, begin))
			if ok {
				s.uncached(b)
			}
		}
		if v, ok := s.vouched.take(chunks[i].ID); ok {
			s.memory.evicted(v.cost())
		}
	}
}

// DropCaches gives back the memory of a store that has little left to do.
func (s *Store) DropCaches() {
	for s.uncache() || s.forgetVouched() || s.catalog.DropCache() {
	}
}

// Cached returns how many bytes of memory the caches have.
func (s *Store) Cached() int64 { return s.cache.size() + s.vouched.size() }

func (s *Store) uncached(b *buffer) {
	s.memory.keep(-b.size())
	s.drop(b)
}

// drop ends a use of a buffer. The last use gives it back.
func (s *Store) drop(b *buffer) {
	if b.refs.Add(-1) == 0 {
		s.memory.put(b)
	}
}

// The kinds of errors in this package. Error messages say what happened to what.
var (
	// ErrDamaged: stored bytes are not what they must be. See [IsDamage].
	ErrDamaged = errors.New("stored payload is damaged")
	// ErrNoMemory: the memory budget has no room.
	ErrNoMemory = errors.New("the memory budget has no room")
	// ErrClosed: the upload has finished or was closed, or the reader was closed.
	ErrClosed = errors.New("the stream is closed")
	// ErrGone: a chunk that an upload relied on is no longer stored.
	ErrGone = errors.New("a stored chunk is gone")
	// ErrForgotten: the payload was forgotten after it was opened.
	ErrForgotten = errors.New("the payload was forgotten")
	// ErrNotLocal: the file lacks the chunk, which is in a bucket.
	ErrNotLocal = errors.New("the content is not in the file")
	// ErrArgument: a position or whence makes no sense.
	ErrArgument = errors.New("invalid argument")
)

// IsDamage reports whether an error says that stored bytes or rows are damaged.
func IsDamage(err error) bool {
	return errors.Is(err, ErrDamaged) || errors.Is(err, heap.ErrCorrupt) || errors.Is(err, catalog.ErrCorrupt)
}

// problemError is an error that wraps its kind but prints only its own text.
type problemError struct {
	kind error
	text string
}

func (p *problemError) Error() string { return p.text }
func (p *problemError) Unwrap() error { return p.kind }

func fail(kind error, format string, args ...any) error {
	return &problemError{kind, fmt.Sprintf(format, args...)}
}

// compressShare is the fraction of the memory budget that compression may take
// permanently.
const compressShare = 8

// Compress makes the store compress chunks, as many in parallel as there are processors
// and an eighth of the memory budget allows: that much of it is taken. Where the eighth
// is too little for a large chunk, large ones are stored as they are; below 2 MiB all
// are. Call it before the first upload.
func (s *Store) Compress() error {
	share := s.memory.limit / compressShare
	if share < 2*heap.PackerMemory {
		return nil
	}
	packers := max(1, min(int64(runtime.GOMAXPROCS(0)), share/(heap.PackerMemory+chunk.Max)))
	scratch := min(share/packers-heap.PackerMemory, chunk.Max)
	if err := s.heap.Compress(int(packers), scratch); err != nil {
		return err
	}
	s.memory.takeForGood(packers * (heap.PackerMemory + scratch))
	return nil
}

// stored says whether a chunk is in the file already.
type stored struct {
	row   catalog.Chunk // unless absent
	state storedState
}

type storedState int

const (
	absent  storedState = iota
	intact              // the bytes were compared
	damaged             // or not in the file: a new record must heal the row
)

// lookUp finds a chunk's row and compares the stored bytes, which costs less than
// a hash. It tells rely of a record before that can be reused.
func (s *Store) lookUp(ctx context.Context, d digest.Digest, data []byte, rely func(*catalog.Chunk)) (out stored, err error) {
	if s.catalog.Lacks(d) {
		return stored{}, nil
	}
	found := false
	s.relied.finding.RLock()
	err = s.catalog.ReadFew(ctx, catalog.Live, func(v *catalog.View) (err error) {
		out.row, found, err = v.ChunkByDigest(d)
		return err
	})
	if err == nil && found && out.row.Local() {
		rely(&out.row)
	}
	s.relied.finding.RUnlock()
	if err != nil || !found {
		return stored{}, err
	}
	if !out.row.Local() {
		out.state = damaged // the bytes are at hand, and cost no request
		return out, nil
	}
	same, err := s.heap.Equal(RecordLocation(&out.row), data)
	if err != nil && !IsDamage(err) {
		return stored{}, err
	}
	out.state = intact
	if !same {
		out.state = damaged
		s.log.Warn("stored chunk is damaged; replacing it with the uploaded copy",
			"chunk", d.String(), "offset", out.row.Offset)
	}
	return out, nil
}

// Run returns the chunks of the run of a payload's manifest that begins at an
// offset, and where it ends in the payload.
func Run(v *catalog.View, p *catalog.Payload, offset int64) (chunks []catalog.Chunk, end int64, err error) {
	segment, err := v.Segment(p, offset)
	if err != nil {
		return nil, 0, err
	}
	if segment.Start != offset {
		return nil, 0, fail(ErrDamaged, "manifest of payload %v: runs overlap at byte %d", p.Digest, offset)
	}
	chunks = make([]catalog.Chunk, len(segment.Entries))
	for i, e := range segment.Entries {
		if chunks[i], err = v.Chunk(e.Chunk); err != nil {
			return nil, 0, err
		}
		if chunks[i].Size != e.Size {
			return nil, 0, span{row: e.Chunk, size: e.Size}.wrongSize(chunks[i].Size)
		}
	}
	return chunks, segment.End(), nil
}

// eachChunk calls fn with the chunks of a payload in order, and where each begins. It holds
// no transaction meanwhile.
func (s *Store) eachChunk(ctx context.Context, p *catalog.Payload, fn func(c *catalog.Chunk, start int64) error) error {
	for at := int64(0); at < p.Size; {
		var chunks []catalog.Chunk
		err := s.catalog.Read(ctx, catalog.Live, func(v *catalog.View) (err error) {
			chunks, _, err = Run(v, p, at)
			return err
		})
		for i := 0; i < len(chunks) && err == nil; i++ {
			if err = CheckSize(&chunks[i]); err == nil {
				err = fn(&chunks[i], at)
			}
			at += chunks[i].Size
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// SetPins has count called with a payload's row and 1 when a reader opens it, and with -1 when that
// reader closes. Call it before the first reader is opened.
func (s *Store) SetPins(count func(payload int64, change int)) { s.countPin = count }

// findSegment is View.Segment that also finds those of a payload that was forgotten.
func findSegment(v *catalog.View, p *catalog.Payload, offset int64) (*catalog.Segment, error) {
	segment, missing := v.Segment(p, offset)
	if !IsDamage(missing) {
		return segment, missing
	}
	departed, err := v.DepartedManifest(p.ID)
	for i := range departed {
		if departed[i].Start <= offset && offset < departed[i].End() {
			return &departed[i], nil
		}
	}
	return nil, cmp.Or(err, missing)
}

// findChunk is View.Chunk that also finds a chunk that was forgotten.
func findChunk(v *catalog.View, row int64) (catalog.Chunk, error) {
	c, missing := v.Chunk(row)
	if !IsDamage(missing) {
		return c, missing
	}
	c, found, err := v.DepartedChunk(row)
	if !found {
		return c, cmp.Or(err, missing)
	}
	return c, nil
}
