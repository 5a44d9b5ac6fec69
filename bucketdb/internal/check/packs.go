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
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/objectstore"
)

// maxWorkers is the default limit on how many packs are held in memory at a time.
const maxWorkers = 4

// checkPacks checks the packs that the state needs. It lists the packs after the log was read, so the listing
// includes the packs of any concurrent push that the state contains.
func (c *checker) checkPacks(ctx context.Context) error {
	listed, err := c.Bucket.ListSizes(ctx, bucket.PackPrefix)
	if err != nil {
		return err
	}
	if err := c.findMovedChunks(ctx, listed); err != nil {
		return err
	}
	compressor, err := bucketformat.NewCompressor()
	if err != nil {
		return err
	}
	defer compressor.Close()
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(c.options.Workers)
	for _, p := range c.State.PackUsages() {
		if len(p.Rows) == 0 {
			continue
		}
		size, there := listed[bucket.PackPath(p.Name)]
		delete(listed, bucket.PackPath(p.Name))
		chunks := slices.DeleteFunc(c.State.ChunksIn(p), func(c bucketformat.Chunk) bool { return c.IsForgotten })
		if len(chunks) == 0 && !there {
			continue
		}
		group.Go(func() error {
			missing := c.checkPackSize(p.PackRef, size, there)
			lost, err := chunks, missing
			if c.options.Read { // reading may recover chunks from a truncated pack or a broken batch
				lost, err = c.verifyPack(ctx, p.PackRef, chunks, compressor)
			}
			if err != nil {
				c.recordDamagedPack(p.Name, lost)
			}
			if err == nil || errors.Is(err, damage.Err) {
				err = cmp.Or(missing, err)
			}
			return c.recordDamageUnlessGC(ctx, err)
		})
	}
	c.UnreferencedPacks = int64(len(listed))
	return group.Wait()
}

// checkPackSize checks that a pack was listed with the expected size, and if so adds it to the totals. there and
// size come from the listing.
func (c *checker) checkPackSize(p bucketformat.PackRef, size int64, there bool) error {
	if n, inLog := p.Name.EmbeddingBatch(); inLog {
		if c.logSizes[n] > bucketformat.TombstoneSize && slices.Contains(c.BrokenBatches, n) && c.PacksFromBundles[n] == nil {
			return damage.Errorf("%q in %s holds content too, and cannot be read", bucket.PackPath(p.Name), c.Bucket.Store)
		}
		size, there = p.Size, c.logSizes[n] > p.Size && !slices.Contains(c.BrokenBatches, n) || c.PacksFromBundles[n] != nil
	}
	switch {
	case !there:
		return c.Bucket.MissingPackError(p.Name, c.batchOfPack[p.Name])
	case size != p.Size:
		return c.Bucket.WrongSizeError(bucket.PackPath(p.Name), size, p.Size)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.Packs++
	c.StoredBytes += size
	return nil
}

// recordDamagedPack records that a pack is missing or damaged, and that the given chunks are therefore lost.
func (c *checker) recordDamagedPack(pack bucketformat.PackName, chunks []bucketformat.Chunk) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.DamagedPacks[pack] = true
	for i := range chunks {
		c.LostChunks[chunks[i].Row] = true
	}
}

// verifyPack reads a pack, verifies its chunks against their digests, and compares its footer with the log. It
// returns the unreadable chunks and the first error.
func (c *checker) verifyPack(ctx context.Context, p bucketformat.PackRef, chunks []bucketformat.Chunk, compressor *bucketformat.Compressor) (lost []bucketformat.Chunk, first error) {
	data, first := c.readPack(ctx, p)
	if errors.Is(first, damage.Err) { // one bad byte fails a whole encrypted block, so reread without authentication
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
		if chunk.Offset+chunk.StoredSize <= int64(len(data)) {
			plain, err = verifyChunk(chunk, data[chunk.Offset:][:chunk.StoredSize], plain, compressor)
		}
		if err != nil {
			lost = append(lost, *chunk)
		} else if !footerHasChunk(listed, chunk) {
			err = errFooterMismatch
		}
		if first == nil && err != nil {
			first = c.Bucket.BadChunkError(chunk, err)
		}
	}
	return lost, first
}

var (
	errCutShort       = errors.New("the pack ends before it")
	errFooterMismatch = errors.New("the pack's own list disagrees")
)

// verifyChunk decompresses a chunk's stored bytes and checks them against its digest. It returns buffer, possibly
// grown, for reuse.
func verifyChunk(c *bucketformat.Chunk, stored, buffer []byte, compressor *bucketformat.Compressor) ([]byte, error) {
	data, err := compressor.Decompress(buffer, stored, c.Codec, c.Size)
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

// footerHasChunk reports whether a pack's footer lists chunk c with the same digest and location as the log does.
func footerHasChunk(listed []bucketformat.FooterEntry, c *bucketformat.Chunk) bool {
	i, found := slices.BinarySearchFunc(listed, c.Offset, func(l bucketformat.FooterEntry, offset int64) int { return cmp.Compare(l.Location.Offset, offset) })
	return found && listed[i].Digest == c.Digest && listed[i].Location.StoredSize == c.StoredSize && listed[i].Location.Codec == c.Codec
}

// readPack returns a pack's bytes. If the pack is truncated, it returns the remaining bytes together with a damage
// error.
func (c *checker) readPack(ctx context.Context, p bucketformat.PackRef) ([]byte, error) {
	if n, inLog := p.Name.EmbeddingBatch(); inLog && c.PacksFromBundles[n] != nil {
		return c.PacksFromBundles[n], nil
	}
	path := bucket.PackPath(p.Name)
	result, err := c.Bucket.Store.Get(ctx, path, nil)
	if errors.Is(err, objectstore.ErrNotFound) {
		return nil, c.Bucket.MissingError(path)
	}
	if err != nil {
		return nil, err
	}
	defer result.Body.Close()
	data := make([]byte, min(p.Size, result.Meta.Size))
	if _, err := io.ReadFull(result.Body, data); err != nil {
		return nil, &objectstore.Error{Op: storeop.Get, Store: c.Bucket.Store.String(), Path: string(path), Err: err}
	}
	return data, c.Bucket.CheckPackSize(p, result.Meta.Size)
}
