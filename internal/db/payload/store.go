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

// Store stores and reads the payloads of one database. All methods may be called concurrently.
type Store struct {
	catalog *catalog.Catalog
	heap    *heap.Heap
	log     *slog.Logger

	memory          *memoryBudget
	cpuLimiter      *cpuLimiter
	cache           *cache[*buffer] // verified chunks by row id, and single blocks by blockKey
	blockHashes     *cache[*blockHashes]
	firstReads      firstReadFilter
	hashSeed        uint64    // seeds the hashes in blockHashes
	blockBuffers    sync.Pool // of *[blockSize]byte, for reading one block
	reclaimable     reclaimableFetches
	loads           pendingLoads
	adjustPinCount  func(payload int64, change int)
	recordRefs      recordRefs
	upstream        atomic.Pointer[upstreamRef]
	spiller         atomic.Pointer[spiller]
	uploader        atomic.Pointer[Uploader]
	holder          Holder        // stores the drafts if this process is a guest; otherwise nil
	lastDraftNumber atomic.Uint64 // the number of the most recently created draft

	// These fields serve uploads and readers that wait for memory; see waiting.go.
	streamingSlots, drainingSlots slotSemaphore
	spoolBuffers                  sync.Pool    // of *[spoolReadSize]byte, for reading into a spool
	copyBuffers                   sync.Pool    // of *[largeCopySize]byte, for copying to a writer
	copyBuffersInUse              atomic.Int32 // how many buffers of copyBuffers are in use

	flushers      sync.Map // the keys are the registered Flushers
	sharedRecords sync.Map // maps a chunk's digest to its *sharedRecord; see Draft.ShareRecords
}

// New returns a store that keeps its rows in c and its chunk records in h. The caller remains responsible for
// closing c and h. Uploads, reads and the caches together use at most memory bytes.
func New(c *catalog.Catalog, h *heap.Heap, memory int64, log *slog.Logger) *Store {
	s := &Store{
		catalog: c, heap: h, log: log, hashSeed: rand.Uint64(), cpuLimiter: newCPULimiter(),
		cache:          newCache((*buffer).size, func(b *buffer) { b.refs.Add(1) }),
		blockHashes:    newCache((*blockHashes).cost, func(*blockHashes) {}),
		adjustPinCount: func(int64, int) {},
		loads:          pendingLoads{doneByRow: make(map[int64]chan struct{})},
	}
	s.loads.budget = semaphore.NewWeighted(max(memory/2, chunk.Max))
	s.blockBuffers.New = func() any { return new([blockSize]byte) }
	s.spoolBuffers.New = func() any { return new([spoolReadSize]byte) }
	s.copyBuffers.New = func() any { return new([largeCopySize]byte) }
	s.streamingSlots, s.drainingSlots = newSlots(memory)
	s.memory = newMemoryBudget(memory, func() bool {
		return s.evictChunk() || s.evictBlockHashes() || c.DropCache() || s.reclaimable.reclaim(s)
	})
	c.SetBudget(s.memory)
	return s
}

// MaxParallelUploads returns how many large uploads can run in parallel at full speed within the memory budget.
func (s *Store) MaxParallelUploads() int64 {
	return s.memory.limit / (pipelineBuffers * largeBufferSize)
}

// MemoryInUse returns how many bytes of the memory budget are in use, not counting the caches and idle buffers.
func (s *Store) MemoryInUse() int64 { return s.memory.inUse() }

// cachedChunk returns the cached bytes of a verified chunk. The caller must pass the buffer to releaseBuffer. The
// buffer is nil if the chunk is not cached, or is cached only for whole-payload reads.
func (s *Store) cachedChunk(at chunkSpan) (*buffer, error) {
	b, ok := s.cache.get(at.row)
	if !ok {
		return nil, nil
	}
	if b.isForWholeReads {
		s.releaseBuffer(b)
		return nil, nil
	}
	if size := int64(len(b.data)); size != at.size {
		s.releaseBuffer(b)
		return nil, at.wrongSizeError(size)
	}
	return b, nil
}

// readCached fills p from the cache entry with the given key, starting at offset. It reports false if the entry is
// missing or is not size bytes long.
func (s *Store) readCached(key, size int64, p []byte, offset int64) bool {
	b, ok := s.cache.get(key)
	if !ok {
		return false
	}
	defer s.releaseBuffer(b)
	return int64(len(b.data)) == size && copy(p, b.data[offset:]) == len(p)
}

// addToCache puts a buffer with verified bytes into the cache, under the key row.
func (s *Store) addToCache(row int64, b *buffer) {
	b.refs.Add(1)
	s.memory.addCacheBytes(b.size())
	if old, replaced := s.cache.put(row, b); replaced {
		s.releaseEvicted(old)
	}
	s.memory.wakeWaiters()
}

// evictChunk evicts the least recently used entry from the chunk cache. It reports false if the cache is empty.
func (s *Store) evictChunk() bool {
	b, ok := s.cache.evict()
	if ok {
		s.releaseEvicted(b)
	}
	return ok
}

// Uncache removes deleted chunks from the caches, where they would only waste memory.
func (s *Store) Uncache(chunks []catalog.Chunk) {
	for i := range chunks {
		if b, ok := s.cache.take(chunks[i].ID); ok {
			s.releaseEvicted(b)
		}
		for begin := int64(0); begin < chunks[i].Size; begin += blockSize {
			b, ok := s.cache.take(blockKey(chunks[i].ID, begin))
			if ok {
				s.releaseEvicted(b)
			}
		}
		if v, ok := s.blockHashes.take(chunks[i].ID); ok {
			s.memory.releaseCacheBytes(v.cost())
		}
	}
}

// DropCaches empties the store's and the catalog's caches, to free the memory of a store that is no longer used
// much.
func (s *Store) DropCaches() {
	for s.evictChunk() || s.evictBlockHashes() || s.catalog.DropCache() {
	}
}

// CachedBytes returns how many bytes of memory the chunk cache and the block hashes use.
func (s *Store) CachedBytes() int64 { return s.cache.size() + s.blockHashes.size() }

// releaseEvicted releases the cache's reference to a buffer that was just removed from the cache.
func (s *Store) releaseEvicted(b *buffer) {
	s.memory.addCacheBytes(-b.size())
	s.releaseBuffer(b)
}

// releaseBuffer releases one reference to a buffer. The last release returns the buffer to the memory budget.
func (s *Store) releaseBuffer(b *buffer) {
	if b.refs.Add(-1) == 0 {
		s.memory.put(b)
	}
}

// The sentinels that this package's errors wrap. The message of the wrapping error has the details.
var (
	// ErrDamaged means that stored bytes or rows are corrupt. See [IsDamage].
	ErrDamaged = errors.New("stored payload is damaged")
	// ErrNoMemory means that the memory budget is exhausted.
	ErrNoMemory = errors.New("the memory budget has no room")
	// ErrClosed means that the upload has finished or was closed, or that the reader was closed.
	ErrClosed = errors.New("the stream is closed")
	// ErrGone means that an upload deduplicated against a stored chunk, and that chunk has since been deleted.
	ErrGone = errors.New("a stored chunk is gone")
	// ErrForgotten means that the payload was deleted by a forget after it was opened.
	ErrForgotten = errors.New("the payload was forgotten")
	// ErrNotLocal means that the chunk is only in a bucket, and not in the database file.
	ErrNotLocal = errors.New("the content is not in the file")
	// ErrArgument means that an argument, such as an offset or whence, is invalid.
	ErrArgument = errors.New("invalid argument")
)

// IsDamage reports whether an error means that stored bytes or rows are damaged.
func IsDamage(err error) bool {
	return errors.Is(err, ErrDamaged) || errors.Is(err, heap.ErrCorrupt) || errors.Is(err, catalog.ErrCorrupt)
}

// kindError wraps a sentinel error, kind, but leaves the sentinel's text out of its own message.
type kindError struct {
	kind error
	text string
}

func (p *kindError) Error() string { return p.text }
func (p *kindError) Unwrap() error { return p.kind }

func newError(kind error, format string, args ...any) error {
	return &kindError{kind, fmt.Sprintf(format, args...)}
}

// Compression may permanently take 1/compressionBudgetDivisor of the memory budget.
const compressionBudgetDivisor = 8

// Compress makes the store compress new chunks. It permanently reserves up to an eighth of the memory budget, and
// compresses as many chunks in parallel as that memory and the processors allow. If the eighth is too small for a
// large chunk, large chunks are stored uncompressed. If the eighth is below 2 MiB, all chunks are stored
// uncompressed. Call Compress before the first upload.
func (s *Store) Compress() error {
	share := s.memory.limit / compressionBudgetDivisor
	if share < 2*heap.PackerMemory {
		return nil
	}
	packers := max(1, min(int64(runtime.GOMAXPROCS(0)), share/(heap.PackerMemory+chunk.Max)))
	scratch := min(share/packers-heap.PackerMemory, chunk.Max)
	if err := s.heap.Compress(int(packers), scratch); err != nil {
		return err
	}
	s.memory.reservePermanently(packers * (heap.PackerMemory + scratch))
	return nil
}

// existingChunk is the result of looking up whether the database already has a chunk.
type existingChunk struct {
	row   catalog.Chunk // zero if state is chunkAbsent
	state chunkState
	// readUpstream is the result of [CachingUpstream.Retain], or nil. If it is set, the row never gets a new record.
	readUpstream func(context.Context, []byte) error
}

type chunkState int

const (
	chunkAbsent  chunkState = iota
	chunkIntact             // the stored bytes were compared with the new bytes, and are equal
	chunkDamaged            // the record is corrupt or not in the database file; a new record must replace it
)

// findExistingChunk looks up a chunk's row by digest, and compares the stored bytes with data, which is cheaper
// than hashing them. If the chunk has a record in the database file, rely is called before that record can be freed
// and reused.
func (s *Store) findExistingChunk(ctx context.Context, d digest.Digest, data []byte, rely func(*catalog.Chunk)) (out existingChunk, err error) {
	if s.catalog.LacksDigest(d) {
		return existingChunk{}, nil
	}
	found := false
	s.recordRefs.lookupMu.RLock()
	err = s.catalog.ReadFewRows(ctx, catalog.LatestRevision, func(v *catalog.View) (err error) {
		out.row, found, err = v.ChunkByDigest(d)
		return err
	})
	if err == nil && found && out.row.IsLocal() {
		rely(&out.row)
	}
	s.recordRefs.lookupMu.RUnlock()
	if err != nil || !found {
		return existingChunk{}, err
	}
	if cached, ok := s.retainUpstream(ctx, out.row); ok {
		return cached, nil
	}
	if !out.row.IsLocal() {
		out.state = chunkDamaged // storing the uploaded bytes saves a later request to the bucket
		return out, nil
	}
	same, err := s.heap.Equal(RecordLocation(&out.row), data)
	if err != nil && !IsDamage(err) {
		return existingChunk{}, err
	}
	out.state = chunkIntact
	if !same {
		out.state = chunkDamaged
		s.log.Warn("stored chunk is damaged; replacing it with the uploaded copy",
			"chunk", d.String(), "offset", out.row.Offset)
	}
	return out, nil
}

// SegmentChunks returns the chunks of the manifest segment that begins at an offset of payload p. end is the payload offset
// at which the segment ends.
func SegmentChunks(v *catalog.View, p *catalog.Payload, offset int64) (chunks []catalog.Chunk, end int64, err error) {
	segment, err := v.Segment(p, offset)
	if err != nil {
		return nil, 0, err
	}
	if segment.Start != offset {
		return nil, 0, newError(ErrDamaged, "manifest of payload %v: runs overlap at byte %d", p.Digest, offset)
	}
	chunks = make([]catalog.Chunk, len(segment.Entries))
	for i, e := range segment.Entries {
		if chunks[i], err = v.Chunk(e.Chunk); err != nil {
			return nil, 0, err
		}
		if chunks[i].Size != e.Size {
			return nil, 0, chunkSpan{row: e.Chunk, size: e.Size}.wrongSizeError(chunks[i].Size)
		}
	}
	return chunks, segment.End(), nil
}

// eachChunk calls fn with each chunk of a payload in order, and with the chunk's offset in the payload. No
// transaction is open while fn runs.
func (s *Store) eachChunk(ctx context.Context, p *catalog.Payload, fn func(c *catalog.Chunk, start int64) error) error {
	for at := int64(0); at < p.Size; {
		var chunks []catalog.Chunk
		err := s.catalog.Read(ctx, catalog.LatestRevision, func(v *catalog.View) (err error) {
			chunks, _, err = SegmentChunks(v, p, at)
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

// SetPinCounter sets the function that counts a payload's open readers. count gets the payload's row id, with 1
// when a reader opens and with -1 when a reader closes. Call SetPinCounter before the first reader is opened.
func (s *Store) SetPinCounter(count func(payload int64, change int)) { s.adjustPinCount = count }

// findSegment returns the manifest segment that contains an offset of payload p. If a forget has deleted the
// payload, findSegment falls back on the retained rows, the copies that are kept for open readers.
func findSegment(v *catalog.View, p *catalog.Payload, offset int64) (*catalog.Segment, error) {
	segment, missing := v.Segment(p, offset)
	if !IsDamage(missing) {
		return segment, missing
	}
	departed, err := v.RetainedManifest(p.ID)
	for i := range departed {
		if departed[i].Start <= offset && offset < departed[i].End() {
			return &departed[i], nil
		}
	}
	return nil, cmp.Or(err, missing)
}

// findChunk returns the chunk with a row id. If a forget has deleted the chunk, findChunk falls back on the
// retained row, the copy that is kept for open readers.
func findChunk(v *catalog.View, row int64) (catalog.Chunk, error) {
	c, missing := v.Chunk(row)
	if !IsDamage(missing) {
		return c, missing
	}
	c, found, err := v.RetainedChunk(row)
	if !found {
		return c, cmp.Or(err, missing)
	}
	return c, nil
}
