// Package lazy lets a file hold only a part of its content, and reads the rest from the bucket.
//
// # The problem
//
// A partial file has all rows, but not the bytes of all chunks. Reads must find those bytes, although a GC moves
// them. And the file must stay within its size limit without ever evicting the only
// copy of a chunk.
//
// # Invariants
//
//   - The file's tables have a location for each chunk that the file lacks. The location may be out of date.
//   - A chunk is evicted from the file only if the bucket has just confirmed its pack.
//   - A full replica is told to keep less only after [VerifyInBucket] has read the bucket's copy of its content.
//   - One request serves all readers of a chunk, except bulk readers.
//
// # Steps
//
// A [Fetcher] reads a chunk like this:
//
//  1. It joins the running request for the chunk, or starts a request that also covers the nearby chunks.
//  2. The chunks that arrive are verified, handed to their readers, and stored by a replica.Keeper or in a packcache.Dir.
//  3. If the pack is gone, it finds the new location in the log, and tries again.
//
// A bulk reader of many files plans ahead, and asks for thousands of chunks at once. Those chunks are sorted by
// pack, and go through steps 2 and 3 together.
//
// A pull calls [LearnLocations] for the chunks that the file has pushed. It then calls [Fill] or [EvictToLimit] to
// give the file the content that it should have.
package lazy

import (
	"cmp"
	"context"
	"errors"
	"math"
	"strconv"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Keep is how much content a file holds locally, as documented on bucketdb.Keep. A positive value means KeepRead
// with a limit of that many bytes.
type Keep int64

// The Keep settings without a size limit.
const (
	KeepAll   Keep = -1
	KeepRead  Keep = -2
	KeepPacks Keep = -3
	// KeepUnfilled is like KeepRead, but the next Replicate without Live fetches all content at its start.
	KeepUnfilled Keep = -4
)

// settingNames returns the names under which a file stores its Keep setting. Size limits are stored as numbers
// instead. An unknown name means KeepRead.
func settingNames() map[Keep]string {
	return map[Keep]string{KeepRead: "read", KeepPacks: "packs", KeepUnfilled: "unfilled"}
}

// Setting returns the string that a file stores for this Keep value.
func (k Keep) Setting() string {
	if k > 0 {
		return strconv.FormatInt(int64(k), 10)
	}
	return cmp.Or(settingNames()[k], settingNames()[KeepRead])
}

// IsFull reports whether a file with this setting holds all content, or is meant to get it back.
func (k Keep) IsFull() bool { return k == KeepAll || k == KeepUnfilled }

// confirmIfEvicting returns confirm if content may be evicted, and otherwise nil.
func (k Keep) confirmIfEvicting(confirm replica.Confirm) replica.Confirm {
	if k != KeepAll {
		return confirm
	}
	return nil
}

// KeepOf returns a file's Keep setting.
func KeepOf(ctx context.Context, file *replica.DB) (Keep, error) {
	setting, partial, err := file.Keep(ctx)
	if err != nil || !partial {
		return KeepAll, err
	}
	if most, err := strconv.ParseInt(setting, 10, 64); err == nil && most > 0 {
		return Keep(most), nil
	}
	for keep, name := range settingNames() {
		if name == setting {
			return keep, nil
		}
	}
	return KeepRead, nil
}

// LearnLocations records in the file the bucket locations of its chunks up to row id upTo, unless they are already
// recorded. A push cannot record them, since it only reads the file.
func LearnLocations(ctx context.Context, file *replica.DB, b *bucket.Bucket, head *batchlog.Batch, upTo int64) error {
	lastLocated, err := lastLocatedChunk(ctx, file, b, head)
	if err != nil || upTo <= lastLocated {
		return err
	}
	s, err := b.LoadLocations(ctx, head, lastLocated)
	if err != nil {
		return err
	}
	var runs []replica.PackLocations
	err = replica.ChunksOf(ctx, file, lastLocated, upTo).Each(func(own *replica.Chunk) error {
		if c, found := s.Chunk(own.Row); found && c.Chunk == *own && s.Packs[c.Pack] > 0 {
			runs = appendLocation(runs, &c, s.Packs[c.Pack])
		}
		return nil
	})
	if err != nil {
		return err
	}
	return file.PutLocations(ctx, runs)
}

// lastLocatedChunk returns the row id of the last chunk whose location the file has recorded. It returns zero if
// that chunk's pack is gone: the bucket may have been restored from an older copy, and then received the chunks
// again in other packs.
func lastLocatedChunk(ctx context.Context, file *replica.DB, b *bucket.Bucket, head *batchlog.Batch) (int64, error) {
	last, err := file.LastLocated(ctx)
	if err != nil || last == 0 || last > head.After.Chunk {
		return last, err
	}
	there, err := file.Whereabouts(ctx, []replica.ChunkRef{{Chunk: last}})
	if err == nil {
		err = confirmInBucket(ctx, b, there[0])
	}
	if errors.Is(err, replica.ErrNotThere) {
		return 0, nil
	}
	return last, err
}

// LocationsOf returns the locations of the chunks in requests. The chunks' row ids must ascend.
func LocationsOf(requests bucket.PackReads) (runs []replica.PackLocations) {
	for _, r := range requests {
		for i := range r.Chunks {
			runs = appendLocation(runs, &r.Chunks[i], r.Pack.Size)
		}
	}
	return runs
}

// LocationsIn returns the locations of a batch's chunks.
func LocationsIn(l *batchlog.Batch) []replica.PackLocations {
	var requests bucket.PackReads
	requests.AddBatch(l)
	return LocationsOf(requests)
}

// appendLocation adds the location of chunk c to the last run, or starts a new run if c is in another pack.
func appendLocation(runs []replica.PackLocations, c *bucketformat.Chunk, packSize int64) []replica.PackLocations {
	if len(runs) == 0 || runs[len(runs)-1].Pack != c.Pack {
		runs = append(runs, replica.PackLocations{Pack: c.Pack, Size: packSize})
	}
	run := &runs[len(runs)-1]
	run.Chunks = append(run.Chunks, packEntryOf(c))
	return runs
}

func packEntryOf(c *bucketformat.Chunk) replica.PackEntry {
	return replica.PackEntry{Chunk: c.Row, Offset: c.Offset, StoredSize: c.StoredSize, Codec: byte(c.Codec)}
}

// Locator returns a function that looks up the location of a file's chunk in state s.
func Locator(s *bucketformat.State) replica.Locator {
	return func(own *catalog.Chunk) (catalog.Location, bool) {
		c, found := s.Chunk(own.ID)
		size, there := s.Packs[c.Pack]
		return catalog.Location{Pack: c.Pack, Size: size, PackEntry: packEntryOf(&c)}, found && there && c.Digest == own.Digest
	}
}

// EvictToLimit evicts content until the file is within its size limit.
func EvictToLimit(ctx context.Context, file *replica.DB, b *bucket.Bucket) error {
	confirmed := func(asking context.Context, w replica.Whereabouts) error {
		if err := asking.Err(); err != nil {
			return err
		}
		return confirmInBucket(ctx, b, w) // use ctx, so that the request lasts as long as the caller waits
	}
	var problems []error
	keeper := file.NewKeeper(confirmed, func(err error) {
		if errors.Is(err, replica.ErrNotThere) {
			b.ReportProblem(err) // only a warning, since a later push may restore the pack
		} else {
			problems = append(problems, err)
		}
	})
	keeper.Close() // Close performs the eviction
	return errors.Join(problems...)
}

// DownloadFunc downloads chunks like bucket.Bucket.Download, with the caller's own concurrency and progress
// reporting.
type DownloadFunc func(ctx context.Context, requests bucket.PackReads, take bucket.ChunkFunc) error

// Fill fetches all content that a partial file lacks, and makes it a complete file.
func Fill(ctx context.Context, file *replica.DB, b *bucket.Bucket, download DownloadFunc) error {
	var problems []error
	keeper := file.NewKeeper(nil, func(err error) { problems = append(problems, err) })
	err := FetchMissing(ctx, file, keeper, b, download)
	keeper.Close()
	err = errors.Join(append(problems, err)...)
	if err != nil {
		return err
	}
	return file.MakeWhole(ctx)
}

// FetchMissing fetches the content that a partial file lacks, and stores it through keeper. The file still lacks what
// the keeper could not store.
func FetchMissing(ctx context.Context, file *replica.DB, keeper *replica.Keeper, b *bucket.Bucket, download DownloadFunc) error {
	err := b.RetryOnGCRace(func() error {
		lost := fetchMissing(ctx, file, keeper, download)
		if !errors.Is(lost, bucket.ErrPackLost) {
			return lost
		}
		head, err := b.Head(ctx)
		if err != nil || head == nil {
			return lost
		}
		s, err := b.LoadLocations(ctx, head, 0)
		if err != nil {
			return err
		}
		// Record the chunks' current locations. Returning lost makes RetryOnGCRace try again.
		return cmp.Or(keeper.Flush(ctx), file.Relocate(ctx, Locator(s.State)), lost)
	})
	if err != nil {
		return err
	}
	return keeper.Flush(ctx)
}

// chunkPageSize is how many chunks are looked up in the file at a time.
const chunkPageSize = 4096

// fetchMissing downloads every chunk that the file lacks from its recorded location, and stores it through keeper.
func fetchMissing(ctx context.Context, file *replica.DB, keeper *replica.Keeper, download DownloadFunc) error {
	for after := int64(0); ; {
		missing, err := file.Missing(ctx, after, chunkPageSize)
		if err != nil || len(missing) == 0 {
			return err
		}
		after = missing[len(missing)-1].Chunk
		there, err := file.Whereabouts(ctx, missing)
		if err != nil {
			return err
		}
		chunks, rows, sizes := make([]bucketformat.Chunk, len(there)), make(map[int64]*catalog.Chunk), make(map[bucketformat.PackName]int64)
		for i := range there {
			w := &there[i]
			if w.Locations == nil {
				return damage.Errorf("the location of chunk %v is unknown", w.Chunk.Digest)
			}
			chunks[i] = toLocatedChunk(w)
			rows[w.Chunk.ID] = &w.Chunk
			sizes[w.Locations.Pack] = w.Locations.Size
		}
		err = download(ctx, bucket.PlanReads(chunks, sizes), func(c *bucketformat.Chunk, _, data []byte) error {
			return file.Add(ctx, keeper, rows[c.Row], data)
		})
		if err != nil {
			return err
		}
	}
}

// toLocatedChunk converts a file's chunk, whose location must be known, to a bucketformat.Chunk.
func toLocatedChunk(w *replica.Whereabouts) bucketformat.Chunk {
	at, _ := w.Locations.Find(w.Chunk.ID)
	return bucketformat.Chunk{
		Row: w.Chunk.ID, Digest: w.Chunk.Digest, Size: w.Chunk.Size,
		Pack: w.Locations.Pack, Offset: at.Offset, StoredSize: at.StoredSize, Codec: bucketformat.Codec(at.Codec),
	}
}

// EachPack calls fn with the pack of each chunk of a partial file, perhaps repeatedly.
func EachPack(ctx context.Context, file *replica.DB, fn func(bucketformat.PackName)) error {
	return eachPage(ctx, file, func(page []replica.Whereabouts) error {
		for _, w := range page {
			if w.Locations != nil {
				fn(w.Locations.Pack)
			}
		}
		return nil
	})
}

// eachPage calls fn with all chunks of a file, chunkPageSize at a time, until fn fails.
func eachPage(ctx context.Context, file *replica.DB, fn func([]replica.Whereabouts) error) error {
	for after := int64(0); ; {
		chunks, err := file.Chunks(ctx, after, math.MaxInt64, chunkPageSize)
		if err != nil || len(chunks) == 0 {
			return err
		}
		page := make([]replica.ChunkRef, len(chunks))
		for i, c := range chunks {
			page[i] = replica.ChunkRef{Chunk: c.Row, Size: c.Size}
			after = c.Row
		}
		there, err := file.Whereabouts(ctx, page)
		if err == nil {
			err = fn(there)
		}
		if err != nil {
			return err
		}
	}
}
