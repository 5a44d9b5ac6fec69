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
	// Once the packs hold maxWastePercent more bytes than are needed, the most wasteful packs are rewritten until
	// the waste is down to targetWastePercent. The gap between the two avoids a rewrite in every GC.
	maxWastePercent, targetWastePercent = 15, 5
	// A pack is tiny if it has fewer than tinyChunkLimit chunks, and is smaller than 1/tinySizeDivisor of a full
	// pack even when decompressed. So an import's packs are not tiny, however small its files are and however well
	// they compress.
	tinySizeDivisor, tinyChunkLimit = 8, 256
	// MaxTinyPacks is how many tiny packs are tolerated. If there are more, they are merged once they make up two
	// thirds of all packs.
	MaxTinyPacks = 4
	// A new pack has at most about maxChunksPerPack chunks. A batch has at most about maxPacksPerBatch new packs,
	// and about maxMovesPerBatch moves.
	maxChunksPerPack, maxPacksPerBatch, maxMovesPerBatch = 1 << 17, 4, 1 << 17
)

// sourcePack is an existing pack that may be rewritten.
type sourcePack struct {
	*bucketformat.PackUsage
	waste int64 // bytes that rewriting the pack with only its needed chunks would save
}

// repackStep lists the packs that one new pack replaces. Only that new pack is held in memory.
type repackStep []*sourcePack

// planRepack chooses the packs to rewrite, and divides them into steps.
func (c *gcAttempt) planRepack() {
	c.repackedPacks = make(map[bucketformat.PackName]int64)
	var step repackStep
	size, chunks := int64(0), 0
	sources := c.choosePacks()
	for i, s := range sources {
		if !s.Name.IsEmbedded() {
			c.repackedPacks[s.Name] = s.Size
			delete(c.referencedPacks, s.Name)
		}
		step = append(step, s)
		size += s.Size - s.waste
		chunks += len(s.Rows)
		if size < c.PackSize*3/4 && chunks < maxChunksPerPack && i < len(sources)-1 {
			continue
		}
		if chunks > 0 {
			c.plan.Named++
			c.plan.Written += bucketformat.PackSize(c.chunksOf(step))
		}
		c.repackSteps = append(c.repackSteps, step)
		step, size, chunks = nil, 0, 0
	}
	c.plan.Repacked = int64(len(sources))
}

// chunksOf returns the chunks of a step's packs, in the order in which the new pack will store them.
func (c *gcAttempt) chunksOf(step repackStep) (chunks []bucketformat.Chunk) {
	for _, s := range step {
		chunks = append(chunks, c.state.ChunksIn(s.PackUsage)...)
	}
	return chunks
}

// choosePacks returns the packs to retire: first those without chunks, then those to rewrite, ordered by their
// first chunk's row id.
func (c *gcAttempt) choosePacks() []*sourcePack {
	var empty, chosen, others []*sourcePack
	erases := c.Repack == RepackAll || c.hasPurge && c.Repack != RepackNone
	for _, use := range c.state.PackUsages() {
		s := &sourcePack{use, use.Size}
		if len(use.Rows) > 0 {
			s.waste = max(0, use.Size-bucketformat.PackSize(c.state.ChunksIn(use)))
		}
		n, inLog := s.Name.EmbeddingBatch()
		switch {
		case len(s.Rows) == 0: // an earlier GC filled this pack with chunks of a recent forget, which the base has since dropped
			if !inLog && !c.retainedPacks[s.Name] {
				empty = append(empty, s)
			}
		case inLog && n <= c.base.Number: // the batch that embeds this pack is about to become a tombstone
			chosen = append(chosen, s)
		case c.retainedPacks[s.Name], c.mayBeDeleted(use):
		case erases && s.waste > 0:
			chosen = append(chosen, s)
		case !inLog:
			others = append(others, s)
		}
	}
	if c.Repack != RepackNone {
		chosen = append(chosen, c.chooseWastefulAndTiny(others, len(chosen) > 0)...)
	} else if c.hasPurge && slices.ContainsFunc(others, func(s *sourcePack) bool { return s.waste > 0 }) {
		c.bucket.ReportProblem(errors.New("purged content may stay in packs, since none is rewritten; gc --repack all erases it"))
	}
	slices.SortFunc(chosen, func(a, b *sourcePack) int { return cmp.Compare(a.Rows[0], b.Rows[0]) })
	return append(empty, chosen...)
}

// mayBeDeleted reports whether a GC with a shorter grace period may already have deleted a pack. The log then has a
// base that is too recent for this GC, and that base may have dropped all of the pack's chunks.
func (c *gcAttempt) mayBeDeleted(use *bucketformat.PackUsage) bool {
	needed := func(chunk bucketformat.Chunk) bool { return !chunk.IsForgotten }
	return c.log.Last.Base.Number > c.base.Number && !slices.ContainsFunc(c.state.ChunksIn(use), needed)
}

// chooseWastefulAndTiny returns the packs that are worth rewriting for their waste or their small size. more is
// true if other packs are rewritten anyway.
func (c *gcAttempt) chooseWastefulAndTiny(packs []*sourcePack, more bool) (chosen []*sourcePack) {
	var needed, waste int64
	for _, s := range packs {
		needed += s.Size - s.waste
		waste += s.waste
	}
	slices.SortStableFunc(packs, func(a, b *sourcePack) int {
		return cmp.Compare(float64(b.waste)/float64(b.Size), float64(a.waste)/float64(a.Size))
	})
	for thin := 100*waste > maxWastePercent*needed; thin && 100*waste > targetWastePercent*needed; packs = packs[1:] {
		chosen = append(chosen, packs[0])
		waste -= packs[0].waste
	}
	tiny := slices.DeleteFunc(packs, func(s *sourcePack) bool { return !c.isTiny(s) })
	count := len(tiny)
	if more || len(chosen) > 0 {
		count++ // the rewritten packs may yield one more tiny pack
	}
	if count > max(MaxTinyPacks, 2*(len(packs)-len(tiny))) {
		chosen = append(chosen, tiny...)
	}
	return chosen
}

func (c *gcAttempt) isTiny(s *sourcePack) bool {
	var content int64
	for _, chunk := range c.state.ChunksIn(s.PackUsage) {
		content += chunk.Size
	}
	return len(s.Rows) < tinyChunkLimit && max(s.Size, content) < c.PackSize/tinySizeDivisor
}

// errUnreadable means that some source packs of a step are archived and cannot be read. They are left unchanged.
var errUnreadable = errors.New("packs cannot be read")

// repack builds and uploads the new pack of a step. It adds the pack, its moves and the retired packs to batch b.
func (c *gcAttempt) repack(ctx context.Context, step repackStep, b *bucketformat.Batch) (err error) {
	var data []byte
	var locations []bucketformat.Location
	chunks := c.chunksOf(step)
	for len(chunks) > 0 {
		data, locations, err = bucketformat.Repack(chunks, func(stored [][]byte) (err error) {
			step, err = c.readSources(ctx, step, chunks, stored)
			return err
		})
		if !errors.Is(err, errUnreadable) {
			break
		}
		chunks, err = c.chunksOf(step), nil
	}
	for _, s := range step {
		b.RetiredPacks = append(b.RetiredPacks, s.Name)
	}
	if err != nil || len(chunks) == 0 {
		return err
	}
	// The pack's timestamp must also be later than all garbage, since the same batch may move the horizon past the
	// garbage.
	name, err := c.log.NewPackName(c.horizon())
	if err == nil {
		err = c.bucket.PutPack(ctx, name, data)
	}
	if err != nil {
		return err
	}
	for i, location := range locations {
		location.Pack = len(b.Packs)
		b.Moves = append(b.Moves, bucketformat.Move{Row: chunks[i].Row, Location: location})
	}
	b.Packs = append(b.Packs, bucketformat.PackRef{Name: name, Size: int64(len(data))})
	c.referencedPacks[name] = true
	c.report.Written += int64(len(data))
	if c.Progress != nil {
		c.Progress(c.report.Written)
	}
	return nil
}

// readSources copies the stored bytes of a step's chunks into stored. It verifies every chunk, since the old pack
// will be deleted. With errUnreadable, it returns the step without the unreadable packs.
func (c *gcAttempt) readSources(ctx context.Context, step repackStep, chunks []bucketformat.Chunk, stored [][]byte) (repackStep, error) {
	compressor, err := bucketformat.NewCompressor()
	if err != nil {
		return step, err
	}
	defer compressor.Close()
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(c.Workers)
	refusals := make([]error, len(step))
	for i, s := range step {
		request, into := bucket.PackRead{Pack: s.PackRef, Chunks: chunks[:len(s.Rows)]}, stored[:len(s.Rows)]
		chunks, stored = chunks[len(s.Rows):], stored[len(s.Rows):]
		if len(s.Rows) == 0 {
			continue
		}
		group.Go(func() error {
			err := c.bucket.Read(ctx, &request, compressor, func(chunk *bucketformat.Chunk, bytes, data []byte) error {
				copy(into[len(into)-len(request.Chunks)], bytes)
				return chunk.Verify(data)
			})
			if errors.Is(err, objectstore.ErrArchived) && !s.Name.IsEmbedded() {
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

// keepArchived removes an archived pack, which cannot be read, from the plan. It warns the first time.
func (c *gcAttempt) keepArchived(s *sourcePack, why error) {
	delete(c.repackedPacks, s.Name)
	c.referencedPacks[s.Name] = true
	if !c.reportedArchived {
		c.bucket.ReportProblem(fmt.Errorf("archived packs keep their waste, purged content too; restore them for gc --repack all, or use --repack none: %w", why))
	}
	c.reportedArchived = true
}
