package lazy

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// GC moves chunks to other packs, and tells no replica. A Fetcher learns of it when a pack is gone.

// locations is where a log has its chunks after a batch.
type locations struct {
	number int64
	find   replica.Locator
}

// locate reads where the chunks are now, unless that is known. It returns nil if the log is empty.
func (f *Fetcher) locate(ctx context.Context) (l *locations, err error) {
	b, err := f.open(ctx)
	if err != nil {
		return nil, err
	}
	select {
	case f.locating <- struct{}{}:
		defer func() { <-f.locating }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	err = b.BesideGC(func() error {
		head, err := b.Head(ctx)
		l = f.moved.Load()
		if err != nil || head == nil || l != nil && l.number == head.Number {
			return err
		}
		s, err := b.LoadLocations(ctx, head, 0)
		if err == nil {
			l = &locations{head.Number, Locator(s.State)}
			f.moved.Store(l)
			f.remember(l)
		}
		return err
	})
	return l, err
}

// remember writes locations to the file, which then answers for them. It does so in the
// background, since the commit queue may be what is reading.
func (f *Fetcher) remember(l *locations) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed || f.keeper == nil || f.keep == All {
		return
	}
	f.work.Go(func() {
		if err := f.file.Relocate(context.WithoutCancel(f.ctx), l.find); err == nil {
			f.stored.Store(l)
		}
	})
}

// whereabouts returns where chunks are, by the file or by what is known to have moved since.
func (f *Fetcher) whereabouts(ctx context.Context, chunks []replica.ChunkRef) ([]replica.Whereabouts, error) {
	moved := f.unstored()
	there, err := f.file.Whereabouts(ctx, chunks)
	moved.correct(there)
	return there, err
}

// unstored returns the locations that the file does not have yet, or nil.
func (f *Fetcher) unstored() *locations {
	l := f.moved.Load()
	if l == f.stored.Load() {
		return nil
	}
	return l
}

// correct gives chunks the places that they have moved to. l may be nil.
func (l *locations) correct(there []replica.Whereabouts) {
	for i := range there {
		there[i].Locations = cmp.Or(l.places(&there[i].Chunk), there[i].Locations)
	}
}

// places returns where a chunk is, or nil. l may be nil.
func (l *locations) places(c *catalog.Chunk) *replica.PackLocations {
	if l == nil {
		return nil
	}
	at, found := l.find(c)
	if !found {
		return nil
	}
	return &replica.PackLocations{Pack: at.Pack, Size: at.Size, Chunks: []replica.PackEntry{at.PackEntry}}
}

// elsewhere returns the new place of a chunk that was not found in the one that was tried. If it
// has none, that is the failure, unless the bucket has let it expire.
func (f *Fetcher) elsewhere(ctx context.Context, tried *replica.Whereabouts, failure error) (*replica.PackLocations, error) {
	l, err := f.locate(ctx)
	if err != nil && !errors.Is(err, damage.Err) {
		return nil, err
	}
	places := l.places(&tried.Chunk)
	switch {
	case l == nil, places != nil && tried.Locations != nil && places.Pack == tried.Locations.Pack:
		return nil, failure
	case places == nil:
		return nil, fmt.Errorf("%w: %w", errExpired, failure)
	}
	return places, nil
}

// errExpired: the log no longer has a chunk.
var errExpired = errors.New("the bucket has forgotten this content, or never had it; pull brings the file up to date")

func expiredError() error {
	return &status.Error{Status: status.NotFound, Code: status.CodeForgotten, Message: errExpired.Error()}
}
