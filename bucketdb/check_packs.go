package bucketdb

import (
	"context"
	"errors"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/batch"
	"github.com/stardustdb/stardust/objectstore"
)

// packs looks for the packs that the state needs. They are listed after the log, so a push that
// comes in between has its packs among them.
func (c *check) packs(ctx context.Context) error {
	listed := make(map[objectstore.Path]int64)
	for meta, err := range c.bucket.store.List(ctx, &objectstore.ListOptions{Prefix: packPrefix}) {
		if err != nil {
			return err
		}
		listed[meta.Path] = meta.Size
	}
	compressor, err := batch.NewCompressor()
	if err != nil {
		return err
	}
	defer compressor.Close()
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(c.options.Workers)
	for _, p := range packUses(c.state.State) {
		size, there := listed[packPath(p.Name)]
		delete(listed, packPath(p.Name))
		if p.chunks = slices.DeleteFunc(p.chunks, func(c *batch.Chunk) bool { return c.Forgotten }); len(p.chunks) == 0 && !there {
			continue
		}
		group.Go(func() error {
			err := c.pack(p, size, there)
			lost := p.chunks
			if err == nil && c.options.Read {
				lost, err = c.read(ctx, p, compressor)
			}
			if err != nil {
				c.lose(lost)
			}
			return c.foundBesideGC(ctx, err)
		})
	}
	c.report.Unnamed = int64(len(listed))
	return group.Wait()
}

// pack compares a pack with the listing, and counts it.
func (c *check) pack(p *packUse, size int64, there bool) error {
	path := packPath(p.Name)
	if n, inLog := p.Name.LogNumber(); inLog {
		size, there = p.Size, c.log[n] > p.Size && !slices.Contains(c.broken, n) || c.bundled[n] != nil
	}
	switch n, known := c.introduced[p.Name]; {
	case !there && known && !p.Name.InLog():
		return damage.Errorf("%q in %s is missing, although %q refers to it: somebody deleted it", path, c.bucket.store, batchlog.Path(n))
	case !there:
		return c.bucket.missing(path)
	case size != p.Size:
		return damage.Errorf("%q in %s has %d bytes, %d were written", path, c.bucket.store, size, p.Size)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.report.Packs++
	c.report.Stored += size
	return nil
}

func (c *check) lose(chunks []*batch.Chunk) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, chunk := range chunks {
		c.lost[chunk.Row] = true
	}
}

// read compares a pack with its own list and with the log, and the chunks in it with their
// digests. With an error it returns the chunks that cannot be read.
func (c *check) read(ctx context.Context, p *packUse, compressor *batch.Compressor) (lost []*batch.Chunk, first error) {
	var data []byte
	var err error
	if n, inLog := p.Name.LogNumber(); inLog {
		data = c.bundled[n]
	}
	if data == nil {
		if data, err = c.bucket.readPack(ctx, p.PackRef); err != nil {
			return p.chunks, err
		}
	}
	path := packPath(p.Name)
	listed, err := batch.DecodePack(data)
	if err != nil {
		first = batchlog.DecodeError(c.bucket.store, path, err)
	}
	own := make(map[int64]batch.Listed, len(listed)) // by offset
	for _, at := range listed {
		own[at.Place.Offset] = at
	}
	for _, chunk := range p.chunks {
		err := c.bucket.verify(data, chunk, compressor)
		if err != nil {
			lost = append(lost, chunk)
		}
		if at := own[chunk.Offset]; at.Digest != chunk.Digest || at.Place.Stored != chunk.Stored || at.Place.Codec != chunk.Codec {
			err = damage.Errorf("chunk %v in %q of %s: %w", chunk.Digest, path, c.bucket.store, errOwnList)
		}
		if first == nil {
			first = err
		}
	}
	if first != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.spoiled[p.Name] = true
	}
	return lost, first
}

var errOwnList = errors.New("the pack's own list disagrees")
