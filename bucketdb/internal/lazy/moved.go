package lazy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// A GC moves chunks to other packs, and lists the moves in a batch. A partial file records them when it applies that
// batch. A Fetcher that finds a pack gone before then looks in the batches that the file lacks. Only as a last resort
// does it load the locations of all chunks.

// Moves has the new locations of chunks, by row id.
type Moves map[int64]catalog.Location

// Add adds the moves of a batch, which override earlier ones.
func (m Moves) Add(b *batchlog.Batch) {
	for _, move := range b.Moves {
		pack := b.Packs[move.Pack]
		entry := replica.PackEntry{Chunk: move.Row, Offset: move.Offset, StoredSize: move.StoredSize, Codec: byte(move.Codec)}
		m[move.Row] = catalog.Location{Pack: pack.Name, Size: pack.Size, PackEntry: entry}
	}
}

// Sorted returns the moves, ascending by row id.
func (m Moves) Sorted() []catalog.Location {
	return slices.SortedFunc(maps.Values(m), func(a, b catalog.Location) int { return cmp.Compare(a.Chunk, b.Chunk) })
}

// recentLocations returns the moves that the file has not applied yet, or nil if the Fetcher cannot tell them.
func (f *Fetcher) recentLocations(ctx context.Context) (*locationIndex, error) {
	if f.unappliedMoves == nil {
		return nil, nil
	}
	moves, err := f.unappliedMoves(ctx)
	find := func(c *catalog.Chunk) (catalog.Location, bool) {
		at, found := moves[c.ID]
		return at, found
	}
	return &locationIndex{find: find}, err
}

// findRecentLocation returns where a chunk is according to the file and the batches that the file lacks. The result
// may be nil or out of date.
func (f *Fetcher) findRecentLocation(ctx context.Context, c *catalog.Chunk) (*replica.PackLocations, error) {
	recent, err := f.recentLocations(ctx) // first, so that no move is missed which the file applies meanwhile
	if err != nil {
		return nil, err
	}
	located, err := f.lookUpLocations(ctx, []replica.ChunkRef{{Chunk: c.ID, Size: c.Size}})
	if err != nil || located[0].Chunk.Digest != c.Digest {
		return nil, err
	}
	return cmp.Or(recent.locationOf(c), located[0].Locations), nil
}

// locationIndex finds each chunk's location as of one batch of the log.
type locationIndex struct {
	batchNumber int64
	find        replica.Locator
}

// reloadLocations returns the chunks' current locations. It reads them from the log, unless the head is unchanged
// since the last call. It returns nil if the log is empty.
func (f *Fetcher) reloadLocations(ctx context.Context) (l *locationIndex, err error) {
	b, err := f.open(ctx)
	if err != nil {
		return nil, err
	}
	select {
	case f.locateLock <- struct{}{}:
		defer func() { <-f.locateLock }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	err = b.RetryOnGCRace(func() error {
		head, err := b.Head(ctx)
		l = f.latestLocations.Load()
		if err != nil || head == nil || l != nil && l.batchNumber == head.Number {
			return err
		}
		s, err := b.LoadLocations(ctx, head, 0)
		if err == nil {
			l = &locationIndex{head.Number, Locator(s.State)}
			f.latestLocations.Store(l)
			f.saveLocations(l)
		}
		return err
	})
	return l, err
}

// saveLocations writes the locations to the file's tables, where later reads find them. It does so in the
// background, since the caller may be the commit queue itself.
func (f *Fetcher) saveLocations(l *locationIndex) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed || f.keeper == nil || f.keep == KeepAll {
		return
	}
	f.work.Go(func() {
		if err := f.file.Relocate(context.WithoutCancel(f.ctx), l.find); err == nil {
			f.savedLocations.Store(l)
		}
	})
}

// lookUpLocations returns the chunks' locations from the file's tables, corrected by any newer locations that are not
// saved yet.
func (f *Fetcher) lookUpLocations(ctx context.Context, chunks []replica.ChunkRef) ([]replica.Whereabouts, error) {
	moved := f.unsavedLocations()
	located, err := f.file.Whereabouts(ctx, chunks)
	moved.updateLocations(located)
	return located, err
}

// unsavedLocations returns the locations last read from the log, or nil if the file's tables already have them.
func (f *Fetcher) unsavedLocations() *locationIndex {
	l := f.latestLocations.Load()
	if l == f.savedLocations.Load() {
		return nil
	}
	return l
}

// updateLocations replaces each given chunk's location with the one in the index, if any. l may be nil.
func (l *locationIndex) updateLocations(located []replica.Whereabouts) {
	for i := range located {
		located[i].Locations = cmp.Or(l.locationOf(&located[i].Chunk), located[i].Locations)
	}
}

// locationOf returns the location of chunk c, or nil if the index lacks it. l may be nil.
func (l *locationIndex) locationOf(c *catalog.Chunk) *replica.PackLocations {
	if l == nil {
		return nil
	}
	at, found := l.find(c)
	if !found {
		return nil
	}
	return &replica.PackLocations{Pack: at.Pack, Size: at.Size, Chunks: []replica.PackEntry{at.PackEntry}}
}

// findLaterLocation is like findNewLocation, but first tries what is cheap to learn. Call it once for a chunk, since
// its result may be out of date.
func (f *Fetcher) findLaterLocation(ctx context.Context, tried *replica.Whereabouts, failure error) (*replica.PackLocations, error) {
	location, err := f.findRecentLocation(ctx, &tried.Chunk)
	if err == nil && location != nil && location.Pack != tried.Locations.Pack {
		return location, nil
	}
	return f.findNewLocation(ctx, tried, failure)
}

// findNewLocation returns the current location of a chunk that could not be read from the location in tried. It
// returns failure if the chunk has not moved, and errForgotten if the log does not have the chunk at all.
func (f *Fetcher) findNewLocation(ctx context.Context, tried *replica.Whereabouts, failure error) (*replica.PackLocations, error) {
	l, err := f.reloadLocations(ctx)
	if err != nil && !errors.Is(err, damage.Err) {
		return nil, err
	}
	location := l.locationOf(&tried.Chunk)
	switch {
	case l == nil, location != nil && tried.Locations != nil && location.Pack == tried.Locations.Pack:
		return nil, failure
	case location == nil:
		return nil, fmt.Errorf("%w: %w", errForgotten, failure)
	}
	return location, nil
}

// errForgotten means that the bucket's log does not have a chunk, usually because it was forgotten.
var errForgotten = errors.New("the bucket has forgotten this content, or never had it; read a later revision, for which a file may need a pull")

func forgottenError() error {
	return &status.Error{Status: status.NotFound, Code: status.CodeForgotten, Message: errForgotten.Error()}
}
