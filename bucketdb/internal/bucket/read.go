package bucket

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/objectstore"
)

// MaxReadGap is the largest gap between two chunks, in bytes, that one request reads across. Reading that much
// takes less time than another request.
const MaxReadGap = 256 << 10

// PackRead describes one ranged GET that reads some chunks from a pack.
type PackRead struct {
	Pack        bucketformat.PackRef
	Chunks      []bucketformat.Chunk // ascending by offset in the pack
	BatchNumber int64                // the batch that introduced the pack, or zero if unknown
	Data        []byte               // the pack's bytes, if they were already read with their batch
	Copy        io.ReaderAt          // a local copy of the pack, or nil. What it fails to deliver is read from the bucket.
}

// PackReads is a list of ranged GETs that together read a set of chunks.
type PackReads []PackRead

// add adds chunk c to the last read if c starts at most MaxReadGap after that read's end. Otherwise it starts a new
// read. It returns the read that has c.
func (all *PackReads) add(c bucketformat.Chunk, packSize int64) *PackRead {
	if n := len(*all); n > 0 {
		r := &(*all)[n-1]
		last := &r.Chunks[len(r.Chunks)-1]
		if gap := c.Offset - last.Offset - last.StoredSize; c.Pack == last.Pack && 0 <= gap && gap <= MaxReadGap {
			r.Chunks = append(r.Chunks, c)
			return r
		}
	}
	*all = append(*all, PackRead{Pack: bucketformat.PackRef{Name: c.Pack, Size: packSize}, Chunks: []bucketformat.Chunk{c}})
	return &(*all)[len(*all)-1]
}

// AddBatch adds reads for all chunks of batch l.
func (all *PackReads) AddBatch(l *batchlog.Batch) {
	for i := range l.Rows.Chunks {
		r := all.add(l.Chunk(i), l.Packs[l.Locations[i].Pack].Size)
		r.BatchNumber = l.Number
		if r.Pack.Name.IsEmbedded() {
			r.Data = l.EmbeddedPack
		}
	}
}

// PlanReads groups chunks into as few ranged GETs as MaxReadGap allows. It sorts chunks in place. sizes has the
// size of each pack.
func PlanReads(chunks []bucketformat.Chunk, sizes map[bucketformat.PackName]int64) (all PackReads) {
	sortByLocation(chunks)
	for _, c := range chunks {
		all.add(c, sizes[c.Pack])
	}
	return all
}

// ChunkFunc receives a chunk's bytes, both as stored and decompressed. The slices are valid only during the call.
// The function must verify data against the chunk's digest, and return an error that wraps replica.ErrMismatch if
// they differ.
type ChunkFunc func(c *bucketformat.Chunk, stored, data []byte) error

// ErrPackLost matches a damage error of Download that concerns a pack, as opposed to the log.
var ErrPackLost = errors.New("a pack is lost")

// packError wraps a damage error so that it also matches ErrPackLost.
type packError struct{ error }

func (e packError) Unwrap() error        { return e.error }
func (e packError) Is(target error) bool { return target == ErrPackLost }

// Download performs the reads, at most workers at a time. It calls onChunk concurrently.
func (b *Bucket) Download(ctx context.Context, all PackReads, workers int, onChunk ChunkFunc) error {
	if len(all) == 0 {
		return nil
	}
	compressor, err := bucketformat.NewCompressor()
	if err != nil {
		return err
	}
	defer compressor.Close()
	if err := b.prefetchEmbeddedPacks(ctx, all); err != nil {
		return err
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(workers)
	for _, r := range all {
		group.Go(func() error { return b.Read(ctx, &r, compressor, onChunk) })
	}
	err = group.Wait()
	if errors.Is(err, damage.Err) {
		return packError{err}
	}
	return err
}

// prefetchEmbeddedPacks fills in Data for the reads of embedded packs, if there are many of them in nearby batches.
// Reading that range of the log can use bundles, which takes fewer requests.
func (b *Bucket) prefetchEmbeddedPacks(ctx context.Context, all PackReads) error {
	wanted := make(map[int64][]*PackRead) // keyed by batch number
	first, last := int64(math.MaxInt64), int64(0)
	for i := range all {
		if n, ok := all[i].Pack.Name.EmbeddingBatch(); ok && all[i].Data == nil {
			wanted[n] = append(wanted[n], &all[i])
			first, last = min(first, n), max(last, n)
		}
	}
	if n := int64(len(wanted)); n <= batchlog.ReadAhead || last-first >= 4*n || damage.IsTolerated(ctx) {
		return nil
	}
	for l, err := range b.Log.Range(ctx, first, last) {
		if batchlog.IsExpired(err) {
			return nil // a GC has moved the chunks, which each single read will discover
		}
		if err != nil {
			return err
		}
		for _, r := range wanted[l.Number] {
			r.Data = l.EmbeddedPack
		}
	}
	return nil
}

// Read performs one ranged GET and passes each chunk to onChunk. It removes delivered chunks from r, so after an
// error r can be read again for the remaining chunks.
func (b *Bucket) Read(ctx context.Context, r *PackRead, compressor *bucketformat.Compressor, onChunk ChunkFunc) error {
	if r.Copy != nil && b.readChunks(r, io.NewSectionReader(r.Copy, r.Chunks[0].Offset, r.Bytes()), compressor, onChunk) == nil {
		return nil
	}
	if int64(len(r.Data)) == r.Pack.Size {
		err := b.readChunks(r, bytes.NewReader(r.Data[r.Chunks[0].Offset:]), compressor, onChunk)
		if !errors.Is(err, damage.Err) {
			return err
		}
		// r.Data came from a bundle, which may be damaged. The batch's own object is authoritative, so read that.
		b.ReportProblem(err)
	}
	path, last := PackPath(r.Pack.Name), &r.Chunks[len(r.Chunks)-1]
	result, err := b.Store.Get(ctx, path, &objectstore.GetOptions{Range: objectstore.Bounded(r.Chunks[0].Offset, last.Offset+last.StoredSize)})
	switch {
	case errors.Is(err, objectstore.ErrNotFound):
		return b.MissingPackError(r.Pack.Name, r.BatchNumber)
	case errors.Is(err, objectstore.ErrInvalidRange):
		return damage.ObjectErrorf("%q in %s is cut short", path, b.Store)
	case err != nil:
		return err
	}
	defer result.Body.Close()
	if err := b.CheckPackSize(r.Pack, result.Meta.Size); err != nil && !damage.IsTolerated(ctx) {
		return err
	}
	return b.readChunks(r, result.Body, compressor, onChunk)
}

// MissingPackError returns the damage error for a pack that does not exist. number is the batch that introduced the
// pack, or zero if unknown.
func (b *Bucket) MissingPackError(name bucketformat.PackName, number int64) error {
	if number == 0 || name.IsEmbedded() {
		return b.MissingError(PackPath(name))
	}
	return damage.ObjectErrorf("%q in %s is missing, although %q refers to it: somebody deleted it", PackPath(name), b.Store, batchlog.Path(number))
}

// CheckPackSize returns a damage error unless an object of size bytes can be pack p or, for an embedded pack, can
// contain it.
func (b *Bucket) CheckPackSize(p bucketformat.PackRef, size int64) error {
	switch {
	case p.Name.IsEmbedded() && size <= max(p.Size, bucketformat.TombstoneSize):
		return damage.ObjectErrorf("%q in %s no longer has its pack", PackPath(p.Name), b.Store)
	case !p.Name.IsEmbedded() && size != p.Size:
		return b.WrongSizeError(PackPath(p.Name), size, p.Size)
	}
	return nil
}

// chunkBuffers are the memory in which one request receives its chunks. Clearing new memory would take as long as filling it.
type chunkBuffers struct{ stored, plain []byte }

var chunkBufferPool = sync.Pool{New: func() any { return new(chunkBuffers) }}

// readChunks decompresses the chunks of r and passes them to onChunk. from must be positioned at the first chunk.
func (b *Bucket) readChunks(r *PackRead, from io.Reader, compressor *bucketformat.Compressor, onChunk ChunkFunc) error {
	path, in := PackPath(r.Pack.Name), bufio.NewReader(from)
	buffers := chunkBufferPool.Get().(*chunkBuffers)
	stored, plain := buffers.stored, buffers.plain
	defer func() {
		buffers.stored, buffers.plain = stored, plain
		chunkBufferPool.Put(buffers)
	}()
	for at := r.Chunks[0].Offset; len(r.Chunks) > 0; r.Chunks = r.Chunks[1:] {
		c := &r.Chunks[0]
		if _, err := in.Discard(int(c.Offset - at)); err != nil {
			return b.readError(path, err)
		}
		stored = slices.Grow(stored[:0], int(c.StoredSize))[:c.StoredSize]
		if _, err := io.ReadFull(in, stored); err != nil {
			return b.readError(path, err)
		}
		at = c.Offset + c.StoredSize
		data, err := compressor.Decompress(plain, stored, c.Codec, c.Size)
		if err != nil {
			return b.BadChunkError(c, err)
		}
		if c.Codec != bucketformat.Raw {
			plain = data
		}
		if err := onChunk(c, stored, data); errors.Is(err, replica.ErrMismatch) {
			return b.BadChunkError(c, replica.ErrMismatch)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// BadChunkError returns the damage error for a chunk whose bytes in its pack are wrong.
func (b *Bucket) BadChunkError(c *bucketformat.Chunk, cause error) error {
	return damage.ObjectErrorf("%q in %s: chunk %v: %w", PackPath(c.Pack), b.Store, c.Digest, cause)
}
