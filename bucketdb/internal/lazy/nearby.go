package lazy

import (
	"context"
	"slices"

	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Nearby are the other replicas of a database on this machine, open for reading. Replicas give a chunk the same row id.
// The methods may be called concurrently, and a file may be closed at any time.
type Nearby interface {
	// Known returns the files that are open.
	Known() []*replica.DB
	// Discover opens the files that have appeared since the last call, and returns those.
	Discover() []*replica.DB
}

// PreferNearby makes reads look for a missing chunk in other replicas before they ask the bucket. Such a chunk is
// verified like any other, but is not stored a second time.
func (f *Fetcher) PreferNearby(nearby Nearby) {
	f.file.SetUpstream(nearbySource{chunkSource{f}, nearby})
}

// nearbySource passes to a chunkSource only the chunks that no nearby replica has.
type nearbySource struct {
	chunkSource
	nearby Nearby
}

// takeFunc is offered a wanted chunk, as the row of a file that has it. It reports whether the search for that chunk is over.
type takeFunc func(file *replica.DB, c *catalog.Chunk) bool

// search offers to take each of the chunks that a nearby replica has, until that is taken.
func (s nearbySource) search(ctx context.Context, chunks []*catalog.Chunk, take takeFunc) {
	for _, files := range []func() []*replica.DB{s.nearby.Known, s.nearby.Discover} {
		if len(chunks) == 0 {
			return
		}
		for _, file := range files() {
			if chunks = searchFile(ctx, file, chunks, take); len(chunks) == 0 {
				return
			}
		}
	}
}

// searchFile is search for one file. It returns the chunks that were not taken.
func searchFile(ctx context.Context, file *replica.DB, chunks []*catalog.Chunk, take takeFunc) (left []*catalog.Chunk) {
	refs := make([]replica.ChunkRef, len(chunks))
	for i, c := range chunks {
		refs[i] = replica.ChunkRef{Chunk: c.ID, Size: c.Size}
	}
	there, err := file.Whereabouts(ctx, refs)
	if err != nil {
		return chunks // the bucket has them too
	}
	for i, c := range chunks {
		found := &there[i].Chunk
		if found.Digest != c.Digest || found.Size != c.Size || !found.IsLocal() || !take(file, found) {
			left = append(left, c)
		}
	}
	return left
}

// Read implements payload.Upstream.
func (s nearbySource) Read(ctx context.Context, c *catalog.Chunk, data []byte) error {
	s.f.epoch.reads.Add(1)
	if s.f.isFetchedOrInFlight(c.ID) {
		return s.chunkSource.Read(ctx, c, data)
	}
	isRead := false
	s.search(ctx, []*catalog.Chunk{c}, func(file *replica.DB, found *catalog.Chunk) bool {
		isRead = file.ReadRecord(ctx, found, data) == nil
		return isRead
	})
	if isRead {
		return nil
	}
	defer s.countMiss(ctx, c) // afterwards, so that this read does not wait behind the pack
	return s.chunkSource.Read(ctx, c, data)
}

// HintReads implements payload.Upstream.
func (s nearbySource) HintReads(ctx context.Context, chunks []replica.ChunkRef) {
	own, err := s.f.file.Whereabouts(ctx, chunks)
	if err != nil {
		return // the actual read will report that
	}
	var missing []*catalog.Chunk
	for i := range own {
		if c := &own[i].Chunk; !c.IsLocal() && !s.f.isFetchedOrInFlight(c.ID) {
			missing = append(missing, c)
		}
	}
	isNearby := make(map[int64]bool)
	s.search(ctx, missing, func(_ *replica.DB, found *catalog.Chunk) bool {
		isNearby[found.ID] = true
		return true
	})
	rest := slices.DeleteFunc(slices.Clone(chunks), func(c replica.ChunkRef) bool { return isNearby[c.Chunk] })
	if len(rest) > 0 {
		s.chunkSource.HintReads(ctx, rest)
	}
}

// BeginJob implements payload.BulkUpstream.
func (s nearbySource) BeginJob() payload.BulkJob { return nearbyJob{s.chunkSource.BeginJob(), s} }

// nearbyJob is a job that downloads only the chunks that are not nearby.
type nearbyJob struct {
	payload.BulkJob
	source nearbySource
}

// ReadAll implements payload.BulkJob. It leaves the chunks that are nearby to single reads, which need no request.
func (j nearbyJob) ReadAll(ctx context.Context, requests []*payload.ChunkRequest) {
	chunks := make([]*catalog.Chunk, len(requests))
	for i, r := range requests {
		chunks[i] = &r.Chunk
	}
	isNearby := make(map[int64]bool)
	j.source.search(ctx, chunks, func(_ *replica.DB, found *catalog.Chunk) bool {
		isNearby[found.ID] = true
		return true
	})
	var rest []*payload.ChunkRequest
	for _, r := range requests {
		if isNearby[r.Chunk.ID] {
			r.Deliver(nil, nil)
		} else {
			rest = append(rest, r)
		}
	}
	j.BulkJob.ReadAll(ctx, rest)
}
