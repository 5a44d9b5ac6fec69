package bucket

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/objectstore"
)

// Nearby is how many bytes between two chunks are read along with them, which takes less time than
// another request.
const Nearby = 256 << 10

// Request is the chunks that one GET reads from a pack.
type Request struct {
	Pack   bucketformat.PackRef
	Chunks []bucketformat.Chunk // in the order in which they lie there
	Number int64                // of the batch that names the pack, or zero
	Data   []byte               // of the pack, if it came with its batch
}

// Requests are the GETs that read some chunks.
type Requests []Request

// add adds a chunk to the last request if it lies soon after that, and else begins another.
func (all *Requests) add(c bucketformat.Chunk, packSize int64) *Request {
	if n := len(*all); n > 0 {
		r := &(*all)[n-1]
		last := &r.Chunks[len(r.Chunks)-1]
		if gap := c.Offset - last.Offset - last.Stored; c.Pack == last.Pack && 0 <= gap && gap <= Nearby {
			r.Chunks = append(r.Chunks, c)
			return r
		}
	}
	*all = append(*all, Request{Pack: bucketformat.PackRef{Name: c.Pack, Size: packSize}, Chunks: []bucketformat.Chunk{c}})
	return &(*all)[len(*all)-1]
}

// AddBatch adds the chunks of a batch.
func (all *Requests) AddBatch(l *batchlog.Batch) {
	for i := range l.Rows.Chunks {
		r := all.add(l.Chunk(i), l.Packs[l.Locations[i].Pack].Size)
		r.Number = l.Number
		if r.Pack.Name.InLog() {
			r.Data = l.Pack
		}
	}
}

// RequestsFor returns what reads some chunks, which it sorts, from packs of known sizes.
func RequestsFor(chunks []bucketformat.Chunk, sizes map[bucketformat.Name]int64) (all Requests) {
	sortByPlace(chunks)
	for _, c := range chunks {
		all.add(c, sizes[c.Pack])
	}
	return all
}

// TakeFunc takes a chunk's bytes, as they are stored and decoded. They are valid within the call.
// It compares them with the digest, and returns an error that wraps replica.ErrMismatch if they
// differ.
type TakeFunc func(c *bucketformat.Chunk, stored, data []byte) error

// ErrPackLost is matched by the damage of a pack that Download reads, as opposed to that of the log.
var ErrPackLost = errors.New("a pack is lost")

type packError struct{ error }

func (e packError) Unwrap() error        { return e.error }
func (e packError) Is(target error) bool { return target == ErrPackLost }

// Download runs requests, some at a time. take is called concurrently.
func (b *Bucket) Download(ctx context.Context, all Requests, workers int, take TakeFunc) error {
	if len(all) == 0 {
		return nil
	}
	compressor, err := bucketformat.NewCompressor()
	if err != nil {
		return err
	}
	defer compressor.Close()
	if err := b.readEnclosed(ctx, all); err != nil {
		return err
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(workers)
	for _, r := range all {
		group.Go(func() error { return b.Read(ctx, &r, compressor, take) })
	}
	err = group.Wait()
	if errors.Is(err, damage.Err) {
		return packError{err}
	}
	return err
}

// readEnclosed reads the packs that lie in objects of the log, when there are many: bundles have
// them together.
func (b *Bucket) readEnclosed(ctx context.Context, all Requests) error {
	wanted := make(map[int64][]*Request) // by the batch's number
	first, last := int64(math.MaxInt64), int64(0)
	for i := range all {
		if n, ok := all[i].Pack.Name.LogNumber(); ok && all[i].Data == nil {
			wanted[n] = append(wanted[n], &all[i])
			first, last = min(first, n), max(last, n)
		}
	}
	if n := int64(len(wanted)); n <= batchlog.ReadAhead || last-first >= 4*n || damage.Tolerated(ctx) {
		return nil
	}
	for l, err := range b.Log.Range(ctx, first, last) {
		if batchlog.IsExpired(err) {
			return nil // each is then found to have moved
		}
		if err != nil {
			return err
		}
		for _, r := range wanted[l.Number] {
			r.Data = l.Pack
		}
	}
	return nil
}

// Read runs one request. Chunks that were taken leave it, so it can be run again after an error.
func (b *Bucket) Read(ctx context.Context, r *Request, compressor *bucketformat.Compressor, take TakeFunc) error {
	if int64(len(r.Data)) == r.Pack.Size {
		err := b.readChunks(r, bytes.NewReader(r.Data[r.Chunks[0].Offset:]), compressor, take)
		if !errors.Is(err, damage.Err) {
			return err
		}
		// It came with a bundle, which may be wrong: the log is authoritative.
		b.Tell(err)
	}
	path, last := PackPath(r.Pack.Name), &r.Chunks[len(r.Chunks)-1]
	result, err := b.Store.Get(ctx, path, &objectstore.GetOptions{Range: objectstore.Bounded(r.Chunks[0].Offset, last.Offset+last.Stored)})
	switch {
	case errors.Is(err, objectstore.ErrNotFound):
		return b.MissingPack(r.Pack.Name, r.Number)
	case errors.Is(err, objectstore.ErrInvalidRange):
		return damage.Objectf("%q in %s is cut short", path, b.Store)
	case err != nil:
		return err
	}
	defer result.Body.Close()
	if err := b.CheckPackSize(r.Pack, result.Meta.Size); err != nil && !damage.Tolerated(ctx) {
		return err
	}
	return b.readChunks(r, result.Body, compressor, take)
}

// MissingPack returns the damage of a pack that is not there. number is the batch that names it, or
// zero.
func (b *Bucket) MissingPack(name bucketformat.Name, number int64) error {
	if number == 0 || name.InLog() {
		return b.Missing(PackPath(name))
	}
	return damage.Objectf("%q in %s is missing, although %q refers to it: somebody deleted it", PackPath(name), b.Store, batchlog.Path(number))
}

// CheckPackSize returns damage unless an object of a size can be, or hold, a pack.
func (b *Bucket) CheckPackSize(p bucketformat.PackRef, size int64) error {
	switch {
	case p.Name.InLog() && size <= max(p.Size, bucketformat.TombstoneSize):
		return damage.Objectf("%q in %s no longer has its pack", PackPath(p.Name), b.Store)
	case !p.Name.InLog() && size != p.Size:
		return b.WrongSize(PackPath(p.Name), size, p.Size)
	}
	return nil
}

// readChunks hands over a request's chunks, from a reader that begins at the first.
func (b *Bucket) readChunks(r *Request, from io.Reader, compressor *bucketformat.Compressor, take TakeFunc) error {
	path, in := PackPath(r.Pack.Name), bufio.NewReader(from)
	var stored, plain []byte
	for at := r.Chunks[0].Offset; len(r.Chunks) > 0; r.Chunks = r.Chunks[1:] {
		c := &r.Chunks[0]
		if _, err := in.Discard(int(c.Offset - at)); err != nil {
			return b.readError(path, err)
		}
		stored = slices.Grow(stored[:0], int(c.Stored))[:c.Stored]
		if _, err := io.ReadFull(in, stored); err != nil {
			return b.readError(path, err)
		}
		at = c.Offset + c.Stored
		data, err := compressor.Open(plain, stored, c.Codec, c.Size)
		if err != nil {
			return b.BadChunk(c, err)
		}
		if c.Codec != bucketformat.Raw {
			plain = data
		}
		if err := take(c, stored, data); errors.Is(err, replica.ErrMismatch) {
			return b.BadChunk(c, replica.ErrMismatch)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// BadChunk returns the damage of a chunk in its pack.
func (b *Bucket) BadChunk(c *bucketformat.Chunk, cause error) error {
	return damage.Objectf("%q in %s: chunk %v: %w", PackPath(c.Pack), b.Store, c.Digest, cause)
}
