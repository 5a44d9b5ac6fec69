package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/batch"
	"github.com/stardustdb/stardust/internal/digest"
	"github.com/stardustdb/stardust/internal/replica"
	"github.com/stardustdb/stardust/objectstore"
)

const (
	// Once the packs hold mostWaste percent more than is needed, the thinnest are rewritten until
	// it is leastWaste. The gap keeps every GC from rewriting one.
	mostWaste, leastWaste = 15, 5
	// A pack is tiny at 1/tinyPart of the full size. More than mostTiny of them are merged.
	tinyPart, mostTiny = 8, 4
	// A step writes about stepPacks packs, and moves at most about stepChunks chunks.
	stepPacks, stepChunks = 4, 1 << 18
)

// repackStep is one batch of moves. It empties its sources.
type repackStep struct {
	sources []*packUse
	packs   [][]*batch.Chunk // the new ones
}

// packUse is what is needed of a pack.
type packUse struct {
	batch.PackRef
	chunks []*batch.Chunk // ascending
	waste  int64          // bytes that a pack of these alone would save
}

// planRepack chooses the packs to rewrite, and divides them into steps.
func planRepack(e *expiry, packSize int64) (steps []repackStep) {
	var step repackStep
	var chunks []*batch.Chunk
	bytes, sources := int64(0), choosePacks(e, packSize)
	for i, source := range sources {
		step.sources, chunks, bytes = append(step.sources, source), append(chunks, source.chunks...), bytes+source.Size
		if bytes < stepPacks*packSize && len(chunks) < stepChunks && i < len(sources)-1 {
			continue
		}
		// In the order of their rows, in which a clone reads them.
		slices.SortFunc(chunks, func(a, b *batch.Chunk) int { return cmp.Compare(a.Row, b.Row) })
		for len(chunks) > 0 {
			n := 0
			for size := int64(0); n < len(chunks) && size < packSize; n++ {
				size += chunks[n].Stored
			}
			step.packs, chunks = append(step.packs, chunks[:n]), chunks[n:]
		}
		steps, step, chunks, bytes = append(steps, step), repackStep{}, nil, 0
	}
	return steps
}

// repacks returns the steps. e may be nil.
func (e *expiry) repacks() []repackStep {
	if e == nil {
		return nil
	}
	return e.steps
}

// choosePacks returns the packs to rewrite, by their first chunks.
func choosePacks(e *expiry, packSize int64) (chosen []*packUse) {
	var others, tiny []*packUse
	var needed, waste int64
	for _, p := range packUses(e.state.State) {
		n, inLog := p.Name.LogNumber()
		switch {
		case inLog && n <= e.base.Number: // its batch is about to become a tombstone
			chosen = append(chosen, p)
		case inLog && !e.erases, e.held[p.Name]:
		case e.erases && p.waste > 0:
			chosen = append(chosen, p)
		case !inLog:
			others, needed, waste = append(others, p), needed+p.Size-p.waste, waste+p.waste
		}
	}
	slices.SortStableFunc(others, func(a, b *packUse) int {
		return cmp.Compare(float64(b.waste)/float64(b.Size), float64(a.waste)/float64(a.Size))
	})
	for thin := 100*waste > mostWaste*needed; thin && 100*waste > leastWaste*needed; others = others[1:] {
		chosen, waste = append(chosen, others[0]), waste-others[0].waste
	}
	for _, p := range others {
		if p.Size < packSize/tinyPart {
			tiny = append(tiny, p)
		}
	}
	// What is chosen may become one more.
	if len(tiny)+min(len(chosen), 1) > mostTiny {
		chosen = append(chosen, tiny...)
	}
	slices.SortFunc(chosen, func(a, b *packUse) int { return cmp.Compare(a.chunks[0].Row, b.chunks[0].Row) })
	return append(emptyPacks(e), chosen...)
}

// emptyPacks returns the packs that batches after the base have filled with chunks that the base
// no longer has, as a GC does that spares a forget.
func emptyPacks(e *expiry) (empty []*packUse) {
	used := make(map[batch.Name]bool)
	for _, c := range e.state.Chunks {
		used[c.Pack] = true
	}
	for _, name := range slices.SortedFunc(maps.Keys(e.state.Packs), batch.Name.Compare) {
		if !used[name] && !name.InLog() && !e.held[name] {
			empty = append(empty, &packUse{PackRef: batch.PackRef{Name: name, Size: e.state.Packs[name]}})
		}
	}
	return empty
}

// packUses returns the packs in which chunks of a state lie, by name.
func packUses(s *batch.State) (all []*packUse) {
	uses := make(map[batch.Name]*packUse)
	for _, c := range s.SortedChunks() {
		size, there := s.Packs[c.Pack]
		if !there {
			continue // it is forgotten, and was lost
		}
		if uses[c.Pack] == nil {
			uses[c.Pack] = &packUse{PackRef: batch.PackRef{Name: c.Pack, Size: size}}
		}
		uses[c.Pack].chunks = append(uses[c.Pack].chunks, c)
	}
	for _, name := range slices.SortedFunc(maps.Keys(uses), batch.Name.Compare) {
		p := uses[name]
		p.waste = max(0, p.Size-batch.PackSize(p.chunks))
		all = append(all, p)
	}
	return all
}

// repack writes the packs of a step, and returns what its batch has. Every chunk is verified on
// the way, since its old pack is deleted.
func (c *collection) repack(ctx context.Context, step *repackStep) (*batch.Batch, error) {
	stored, err := c.readSources(ctx, step.sources)
	if err != nil {
		return nil, err
	}
	b := new(batch.Batch)
	for i, chunks := range step.packs {
		var pack batch.Pack
		for _, chunk := range chunks {
			place := pack.AddStored(chunk.Digest, chunk.Size, stored[chunk.Pack][chunk.Offset:][:chunk.Stored], chunk.Codec)
			place.Pack = i
			b.Moves = append(b.Moves, batch.Move{Row: chunk.Row, Place: place})
		}
		data := pack.Finish()
		// The name is after the garbage too, which the same batch may put behind the horizon.
		name, err := newPackName(&c.push, c.horizon())
		if err == nil {
			err = c.bucket.putPack(ctx, name, data)
		}
		if err != nil {
			return nil, err
		}
		b.Packs, c.named[name] = append(b.Packs, batch.PackRef{Name: name, Size: int64(len(data))}), true
		if c.report.Written += int64(len(data)); c.options.Progress != nil {
			c.options.Progress(c.report.Written)
		}
	}
	b.Retired = slices.SortedFunc(maps.Keys(stored), batch.Name.Compare)
	return b, nil
}

// readSources returns the bytes of packs, whose needed chunks match their digests.
func (c *collection) readSources(ctx context.Context, sources []*packUse) (map[batch.Name][]byte, error) {
	compressor, err := batch.NewCompressor()
	if err != nil {
		return nil, err
	}
	defer compressor.Close()
	var mu sync.Mutex
	stored := make(map[batch.Name][]byte, len(sources))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(c.options.Workers)
	for _, p := range sources {
		group.Go(func() error {
			var data []byte
			var err error
			if len(p.chunks) > 0 {
				data, err = c.bucket.readPack(ctx, p.PackRef)
			}
			for _, chunk := range p.chunks {
				if err == nil {
					err = c.bucket.verify(data, chunk, compressor)
				}
			}
			mu.Lock()
			defer mu.Unlock()
			stored[p.Name] = data
			return err
		})
	}
	return stored, group.Wait()
}

// readPack returns a whole pack.
func (b *bucket) readPack(ctx context.Context, p batch.PackRef) (data []byte, err error) {
	path := packPath(p.Name)
	if n, inLog := p.Name.LogNumber(); inLog {
		l, err := b.log.MustGet(ctx, n)
		if err != nil {
			return nil, err
		}
		if l.Expired != nil {
			return nil, &batchlog.ExpiredError{Number: n}
		}
		data = l.Pack
	} else if data, _, err = objectstore.ReadAll(ctx, b.store, path); errors.Is(err, objectstore.ErrNotFound) {
		return nil, b.missing(path)
	}
	if err == nil && int64(len(data)) != p.Size {
		err = damage.Errorf("%q in %s has %d bytes, %d were written", path, b.store, len(data), p.Size)
	}
	return data, err
}

// verify compares a chunk in its pack with its digest.
func (b *bucket) verify(pack []byte, c *batch.Chunk, compressor *batch.Compressor) error {
	data, err := compressor.Open(nil, pack[c.Offset:][:c.Stored], c.Codec, c.Size)
	if err == nil && digest.Of(data) != c.Digest {
		err = replica.ErrMismatch
	}
	if err != nil {
		return damage.Errorf("chunk %v in %q of %s: %w", c.Digest, packPath(c.Pack), b.store, err)
	}
	return nil
}
