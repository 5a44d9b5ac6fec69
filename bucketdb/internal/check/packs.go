package check

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/objectstore"
)

// maxWorkers is how many packs are held in memory at a time, unless the options say so.
const maxWorkers = 4

// packs looks for the packs that the state needs. They are listed after the log, so a push that
// comes in between has its packs among them.
func (c *checker) packs(ctx context.Context) error {
	listed, err := c.Bucket.Sizes(ctx, bucket.PackPrefix)
	if err != nil {
		return err
	}
	if err := c.findMoved(ctx, listed); err != nil {
		return err
	}
	compressor, err := bucketformat.NewCompressor()
	if err != nil {
		return err
	}
	defer compressor.Close()
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(c.options.Workers)
	for _, p := range c.State.PackUses() {
		if len(p.Rows) == 0 {
			continue
		}
		size, there := listed[bucket.PackPath(p.Name)]
		delete(listed, bucket.PackPath(p.Name))
		chunks := slices.DeleteFunc(c.State.ChunksIn(p), func(c bucketformat.Chunk) bool { return c.Forgotten })
		if len(chunks) == 0 && !there {
			continue
		}
		group.Go(func() error {
			missing := c.pack(p.PackRef, size, there)
			lost, err := chunks, missing
			if c.options.Read { // which may find chunks in a pack that is cut short, or in a broken batch
				lost, err = c.read(ctx, p.PackRef, chunks, compressor)
			}
			if err != nil {
				c.lose(p.Name, lost)
			}
			if err == nil || errors.Is(err, damage.Err) {
				err = cmp.Or(missing, err)
			}
			return c.foundBesideGC(ctx, err)
		})
	}
	c.Unnamed = int64(len(listed))
	return group.Wait()
}

// pack compares a pack with the listing, and counts it.
func (c *checker) pack(p bucketformat.PackRef, size int64, there bool) error {
	if n, inLog := p.Name.LogNumber(); inLog {
		if c.log[n] > bucketformat.TombstoneSize && slices.Contains(c.Broken, n) && c.Bundled[n] == nil {
			return damage.Errorf("%q in %s holds content too, and cannot be read", bucket.PackPath(p.Name), c.Bucket.Store)
		}
		size, there = p.Size, c.log[n] > p.Size && !slices.Contains(c.Broken, n) || c.Bundled[n] != nil
	}
	switch {
	case !there:
		return c.Bucket.MissingPack(p.Name, c.introduced[p.Name])
	case size != p.Size:
		return c.Bucket.WrongSize(bucket.PackPath(p.Name), size, p.Size)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.Packs++
	c.Stored += size
	return nil
}

// lose notes that a pack is not as it was written, and which of its chunks that costs.
func (c *checker) lose(pack bucketformat.Name, chunks []bucketformat.Chunk) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.Spoiled[pack] = true
	for i := range chunks {
		c.LostChunks[chunks[i].Row] = true
	}
}

// read compares a pack with its own list and with the log, and the chunks in it with their
// digests. With an error it returns the chunks that cannot be read.
func (c *checker) read(ctx context.Context, p bucketformat.PackRef, chunks []bucketformat.Chunk, compressor *bucketformat.Compressor) (lost []bucketformat.Chunk, first error) {
	data, first := c.readPack(ctx, p)
	if errors.Is(first, damage.Err) { // an encrypted block fails whole, though most of it may be right
		data, _ = c.readPack(damage.Tolerate(ctx), p)
	} else if first != nil {
		return chunks, first
	}
	listed, err := bucketformat.DecodePack(data)
	if first == nil && err != nil {
		first = damage.Errorf("%q in %s: %w", bucket.PackPath(p.Name), c.Bucket.Store, err)
	}
	var plain []byte
	for i := range chunks {
		chunk := &chunks[i]
		err := errCutShort
		if chunk.Offset+chunk.Stored <= int64(len(data)) {
			plain, err = verify(chunk, data[chunk.Offset:][:chunk.Stored], plain, compressor)
		}
		if err != nil {
			lost = append(lost, *chunk)
		} else if !lists(listed, chunk) {
			err = errOwnList
		}
		if first == nil && err != nil {
			first = c.Bucket.BadChunk(chunk, err)
		}
	}
	return lost, first
}

var (
	errCutShort = errors.New("the pack ends before it")
	errOwnList  = errors.New("the pack's own list disagrees")
)

// verify compares a chunk's stored bytes with its digest. It decodes them in a buffer, which it returns.
func verify(c *bucketformat.Chunk, stored, buffer []byte, compressor *bucketformat.Compressor) ([]byte, error) {
	data, err := compressor.Open(buffer, stored, c.Codec, c.Size)
	if err != nil {
		return buffer, err
	}
	if c.Codec != bucketformat.Raw {
		buffer = data
	}
	if c.Verify(data) != nil {
		return buffer, replica.ErrMismatch
	}
	return buffer, nil
}

// lists reports whether a pack's own list has a chunk in its place.
func lists(listed []bucketformat.Listed, c *bucketformat.Chunk) bool {
	i, found := slices.BinarySearchFunc(listed, c.Offset, func(l bucketformat.Listed, offset int64) int { return cmp.Compare(l.Location.Offset, offset) })
	return found && listed[i].Digest == c.Digest && listed[i].Location.Stored == c.Stored && listed[i].Location.Codec == c.Codec
}

// readPack returns as much of a pack as there is.
func (c *checker) readPack(ctx context.Context, p bucketformat.PackRef) ([]byte, error) {
	if n, inLog := p.Name.LogNumber(); inLog && c.Bundled[n] != nil {
		return c.Bundled[n], nil
	}
	path := bucket.PackPath(p.Name)
	result, err := c.Bucket.Store.Get(ctx, path, nil)
	if errors.Is(err, objectstore.ErrNotFound) {
		return nil, c.Bucket.Missing(path)
	}
	if err != nil {
		return nil, err
	}
	defer result.Body.Close()
	data := make([]byte, min(p.Size, result.Meta.Size))
	if _, err := io.ReadFull(result.Body, data); err != nil {
		return nil, &objectstore.Error{Op: objectstore.OpGet, Store: c.Bucket.Store.String(), Path: string(path), Err: err}
	}
	return data, c.Bucket.CheckPackSize(p, result.Meta.Size)
}
