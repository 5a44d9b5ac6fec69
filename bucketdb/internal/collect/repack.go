package collect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/objectstore"
)

const (
	// Once the packs hold maxWaste percent more than is needed, the thinnest are rewritten until it is
	// targetWaste. The gap keeps every GC from rewriting one.
	maxWaste, targetWaste = 15, 5
	// A pack is tiny if it has fewer than tinyChunks, which come to less than 1/tinyPart of the full size.
	// So those of an import are not, however small its files are and however well they compress.
	tinyPart, tinyChunks = 8, 256
	// MaxTiny is how many tiny packs are left as they are. More are merged, once they are two thirds of all packs.
	MaxTiny = 4
	// A new pack has at most about packChunks chunks. A batch has about batchPacks new packs, or
	// batchMoves moves.
	packChunks, batchPacks, batchMoves = 1 << 17, 4, 1 << 17
)

// source is a pack that may be rewritten.
type source struct {
	*bucketformat.PackUse
	waste int64 // bytes that a pack of its chunks alone would save
}

// repackStep is the packs that one new pack takes the place of. Only that pack is in memory.
type repackStep []*source

// planRepack chooses the packs to rewrite, and divides them into steps.
func (c *collection) planRepack() {
	c.emptied = make(map[bucketformat.Name]int64)
	if !c.expiring {
		return
	}
	var step repackStep
	size, chunks := int64(0), 0
	sources := c.choosePacks()
	for i, s := range sources {
		if !s.Name.InLog() {
			c.emptied[s.Name] = s.Size
			delete(c.named, s.Name)
		}
		step = append(step, s)
		size += s.Size - s.waste
		chunks += len(s.Rows)
		if size < c.PackSize*3/4 && chunks < packChunks && i < len(sources)-1 {
			continue
		}
		if chunks > 0 {
			c.plan.Named++
			c.plan.Written += bucketformat.PackSize(c.chunksOf(step))
		}
		c.steps = append(c.steps, step)
		step, size, chunks = nil, 0, 0
	}
	c.plan.Repacked = int64(len(sources))
}

// chunksOf returns the chunks of a step, in the order of its new pack.
func (c *collection) chunksOf(step repackStep) (chunks []bucketformat.Chunk) {
	for _, s := range step {
		chunks = append(chunks, c.state.ChunksIn(s.PackUse)...)
	}
	return chunks
}

// choosePacks returns the packs to empty, by their first chunks.
func (c *collection) choosePacks() []*source {
	var empty, chosen, others []*source
	erases := c.Repack == RepackAll || c.purged && c.Repack != RepackNone
	for _, use := range c.state.PackUses() {
		s := &source{use, use.Size}
		if len(use.Rows) > 0 {
			s.waste = max(0, use.Size-bucketformat.PackSize(c.state.ChunksIn(use)))
		}
		n, inLog := s.Name.LogNumber()
		switch {
		case len(s.Rows) == 0: // a GC that spared a forget has filled it with what the base has dropped
			if !inLog && !c.held[s.Name] {
				empty = append(empty, s)
			}
		case inLog && n <= c.base.Number: // its batch is about to become a tombstone
			chosen = append(chosen, s)
		case c.held[s.Name], c.mayBeGone(use):
		case erases && s.waste > 0:
			chosen = append(chosen, s)
		case !inLog:
			others = append(others, s)
		}
	}
	if c.Repack != RepackNone {
		chosen = append(chosen, c.thinAndTiny(others, len(chosen) > 0)...)
	} else if c.purged && slices.ContainsFunc(others, func(s *source) bool { return s.waste > 0 }) {
		c.bucket.Tell(errors.New("purged content may stay in packs, since none is rewritten; gc --repack all erases it"))
	}
	slices.SortFunc(chosen, func(a, b *source) int { return cmp.Compare(a.Rows[0], b.Rows[0]) })
	return append(empty, chosen...)
}

// mayBeGone reports whether a GC with a shorter grace period may have deleted a pack. The log then has
// a base that is too recent for this GC, and that may have dropped all of the pack's chunks.
func (c *collection) mayBeGone(use *bucketformat.PackUse) bool {
	needed := func(chunk bucketformat.Chunk) bool { return !chunk.Forgotten }
	return c.log.Last.Base.Number > c.base.Number && !slices.ContainsFunc(c.state.ChunksIn(use), needed)
}

// thinAndTiny returns the packs that are worth rewriting. more says that others are rewritten anyway.
func (c *collection) thinAndTiny(packs []*source, more bool) (chosen []*source) {
	var needed, waste int64
	for _, s := range packs {
		needed += s.Size - s.waste
		waste += s.waste
	}
	slices.SortStableFunc(packs, func(a, b *source) int {
		return cmp.Compare(float64(b.waste)/float64(b.Size), float64(a.waste)/float64(a.Size))
	})
	for thin := 100*waste > maxWaste*needed; thin && 100*waste > targetWaste*needed; packs = packs[1:] {
		chosen = append(chosen, packs[0])
		waste -= packs[0].waste
	}
	tiny := slices.DeleteFunc(packs, func(s *source) bool { return !c.isTiny(s) })
	count := len(tiny)
	if more || len(chosen) > 0 {
		count++ // what is chosen may become one more
	}
	if count > max(MaxTiny, 2*(len(packs)-len(tiny))) {
		chosen = append(chosen, tiny...)
	}
	return chosen
}

func (c *collection) isTiny(s *source) bool {
	var content int64
	for _, chunk := range c.state.ChunksIn(s.PackUse) {
		content += chunk.Size
	}
	return len(s.Rows) < tinyChunks && max(s.Size, content) < c.PackSize/tinyPart
}

// errUnreadable says that some sources of a step cannot be read, and stay as they are.
var errUnreadable = errors.New("packs cannot be read")

// repack writes the pack of a step, and adds it to a batch with its moves and retired packs.
func (c *collection) repack(ctx context.Context, step repackStep, b *bucketformat.Batch) (err error) {
	var data []byte
	var places []bucketformat.Location
	chunks := c.chunksOf(step)
	for len(chunks) > 0 {
		data, places, err = bucketformat.Repack(chunks, func(stored [][]byte) (err error) {
			step, err = c.readSources(ctx, step, chunks, stored)
			return err
		})
		if !errors.Is(err, errUnreadable) {
			break
		}
		chunks, err = c.chunksOf(step), nil
	}
	for _, s := range step {
		b.Retired = append(b.Retired, s.Name)
	}
	if err != nil || len(chunks) == 0 {
		return err
	}
	// The name is after the garbage too, which the same batch may put behind the horizon.
	name, err := c.log.NewPackName(c.horizon())
	if err == nil {
		err = c.bucket.PutPack(ctx, name, data)
	}
	if err != nil {
		return err
	}
	for i, place := range places {
		place.Pack = len(b.Packs)
		b.Moves = append(b.Moves, bucketformat.Move{Row: chunks[i].Row, Location: place})
	}
	b.Packs = append(b.Packs, bucketformat.PackRef{Name: name, Size: int64(len(data))})
	c.named[name] = true
	c.report.Written += int64(len(data))
	if c.Progress != nil {
		c.Progress(c.report.Written)
	}
	return nil
}

// readSources copies the stored bytes of a step's chunks. Every chunk is verified on the way, since
// its old pack is deleted. With errUnreadable it returns the sources that are left.
func (c *collection) readSources(ctx context.Context, step repackStep, chunks []bucketformat.Chunk, stored [][]byte) (repackStep, error) {
	compressor, err := bucketformat.NewCompressor()
	if err != nil {
		return step, err
	}
	defer compressor.Close()
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(c.Workers)
	refusals := make([]error, len(step))
	for i, s := range step {
		request, into := bucket.Request{Pack: s.PackRef, Chunks: chunks[:len(s.Rows)]}, stored[:len(s.Rows)]
		chunks, stored = chunks[len(s.Rows):], stored[len(s.Rows):]
		if len(s.Rows) == 0 {
			continue
		}
		group.Go(func() error {
			err := c.bucket.Read(ctx, &request, compressor, func(chunk *bucketformat.Chunk, bytes, data []byte) error {
				copy(into[len(into)-len(request.Chunks)], bytes)
				return chunk.Verify(data)
			})
			if errors.Is(err, objectstore.ErrArchived) && !s.Name.InLog() {
				refusals[i], err = err, nil
			}
			return err
		})
	}
	if err := group.Wait(); err != nil || cmp.Or(refusals...) == nil {
		return step, err
	}
	var left repackStep
	for i, s := range step {
		if refusals[i] == nil {
			left = append(left, s)
		} else {
			c.keepArchived(s, refusals[i])
		}
	}
	return left, errUnreadable
}

// keepArchived takes a pack that cannot be read out of the plan.
func (c *collection) keepArchived(s *source, why error) {
	delete(c.emptied, s.Name)
	c.named[s.Name] = true
	if !c.archived {
		c.bucket.Tell(fmt.Errorf("archived packs keep their waste, purged content too; restore them for gc --repack all, or use --repack none: %w", why))
	}
	c.archived = true
}
