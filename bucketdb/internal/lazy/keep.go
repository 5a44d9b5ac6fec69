// Package lazy lets a file hold only a part of its content, and reads the rest from the bucket.
//
// # The problem
//
// A partial file has all rows, but not the bytes of all chunks. Reads must find those bytes, though
// GC moves them and tells no replica. And the file must stay within its bound without ever giving up
// the only copy of a chunk.
//
// # Invariants
//
//   - A chunk that the file lacks has a place in its tables. The place may be out of date.
//   - A chunk leaves the file only if the bucket has just confirmed its pack.
//   - One request serves all readers of a chunk, other than those with a plan.
//
// # Steps
//
// A [Fetcher] reads a chunk like this:
//
//  1. It joins the request that is under way for the chunk, or starts one that also covers the
//     chunks near it.
//  2. The chunks that arrive are verified, handed to their readers, and stored by a replica.Keeper.
//  3. If the pack is gone, it reads the present places from the log, and tries again.
//
// A reader of many files plans ahead, and asks for thousands of chunks at once. Those are sorted by
// pack, and take steps 2 and 3 together.
//
// A pull calls [LearnLocations] for the chunks that the file has pushed, and [Fill] or [Trim] to give
// the file the content that it should have.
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

// Keep is bucketdb.Keep. A positive one is Read with a bound in bytes.
type Keep int64

// The settings without a bound.
const (
	All   Keep = -1
	Read  Keep = -2
	Packs Keep = -3
	// Unfilled is Read for a file that the next start of a service, unless that is live, gives all content.
	Unfilled Keep = -4
)

// names returns the settings that a file stores by name; others are numbers of bytes. An unknown one means Read.
func names() map[Keep]string {
	return map[Keep]string{Read: "read", Packs: "packs", Unfilled: "unfilled"}
}

// Setting returns what the file stores for it.
func (k Keep) Setting() string {
	if k > 0 {
		return strconv.FormatInt(int64(k), 10)
	}
	return cmp.Or(names()[k], names()[Read])
}

// evictsBy returns confirm if content may be evicted, and otherwise nil.
func (k Keep) evictsBy(confirm replica.Confirm) replica.Confirm {
	if k != All {
		return confirm
	}
	return nil
}

// KeepOf returns a file's Keep setting.
func KeepOf(ctx context.Context, file *replica.DB) (Keep, error) {
	setting, partial, err := file.Keep(ctx)
	if err != nil || !partial {
		return All, err
	}
	if most, err := strconv.ParseInt(setting, 10, 64); err == nil && most > 0 {
		return Keep(most), nil
	}
	for keep, name := range names() {
		if name == setting {
			return keep, nil
		}
	}
	return Read, nil
}

// LearnLocations records where the bucket has the file's chunks up to a row, unless that is known. A
// push cannot do so, since it only reads the file.
func LearnLocations(ctx context.Context, file *replica.DB, b *bucket.Bucket, head *batchlog.Batch, upTo int64) error {
	placed, err := lastPlaced(ctx, file, b, head)
	if err != nil || upTo <= placed {
		return err
	}
	s, err := b.LoadLocations(ctx, head, placed)
	if err != nil {
		return err
	}
	var runs []replica.PackLocations
	err = replica.ChunksOf(ctx, file, placed, upTo).Each(func(own *replica.Chunk) error {
		if c, found := s.Chunk(own.Row); found && c.Chunk == *own && s.Packs[c.Pack] > 0 {
			runs = appendPlace(runs, &c, s.Packs[c.Pack])
		}
		return nil
	})
	if err != nil {
		return err
	}
	return file.PutLocations(ctx, runs)
}

// lastPlaced returns the last chunk whose place is known. That is none if its pack is gone: the
// bucket may have been restored from an older copy and been sent the chunks again.
func lastPlaced(ctx context.Context, file *replica.DB, b *bucket.Bucket, head *batchlog.Batch) (int64, error) {
	last, err := file.LastLocated(ctx)
	if err != nil || last == 0 || last > head.After.Chunk {
		return last, err
	}
	there, err := file.Whereabouts(ctx, []replica.ChunkRef{{Chunk: last}})
	if err == nil {
		err = confirm(ctx, b, there[0])
	}
	if errors.Is(err, replica.ErrNotThere) {
		return 0, nil
	}
	return last, err
}

// LocationsOf returns the places of the chunks that requests would read. Their rows must ascend.
func LocationsOf(requests bucket.Requests) (runs []replica.PackLocations) {
	for _, r := range requests {
		for i := range r.Chunks {
			runs = appendPlace(runs, &r.Chunks[i], r.Pack.Size)
		}
	}
	return runs
}

// LocationsIn returns the places of a batch's chunks.
func LocationsIn(l *batchlog.Batch) []replica.PackLocations {
	var requests bucket.Requests
	requests.AddBatch(l)
	return LocationsOf(requests)
}

func appendPlace(runs []replica.PackLocations, c *bucketformat.Chunk, packSize int64) []replica.PackLocations {
	if len(runs) == 0 || runs[len(runs)-1].Pack != c.Pack {
		runs = append(runs, replica.PackLocations{Pack: c.Pack, Size: packSize})
	}
	run := &runs[len(runs)-1]
	run.Chunks = append(run.Chunks, placeOf(c))
	return runs
}

func placeOf(c *bucketformat.Chunk) replica.PackEntry {
	return replica.PackEntry{Chunk: c.Row, Offset: c.Offset, Stored: c.Stored, Codec: byte(c.Codec)}
}

// Locator returns where a state has the chunks of a file.
func Locator(s *bucketformat.State) replica.Locator {
	return func(own *catalog.Chunk) (catalog.Location, bool) {
		c, found := s.Chunk(own.ID)
		size, there := s.Packs[c.Pack]
		return catalog.Location{Pack: c.Pack, Size: size, PackEntry: placeOf(&c)}, found && there && c.Digest == own.Digest
	}
}

// Trim evicts content until the file is within its bound.
func Trim(ctx context.Context, file *replica.DB, b *bucket.Bucket) error {
	confirmed := func(asking context.Context, w replica.Whereabouts) error {
		if err := asking.Err(); err != nil {
			return err
		}
		return confirm(ctx, b, w) // which ends with the caller
	}
	var problems []error
	keeper := file.NewKeeper(confirmed, func(err error) {
		if errors.Is(err, replica.ErrNotThere) {
			b.Tell(err) // a push may follow, and mend that
		} else {
			problems = append(problems, err)
		}
	})
	keeper.Close() // which makes room
	return errors.Join(problems...)
}

// DownloadFunc is bucket.Bucket.Download with the caller's workers and progress.
type DownloadFunc func(ctx context.Context, requests bucket.Requests, take bucket.TakeFunc) error

// Fill fetches all that a partial file lacks, and makes it an ordinary one.
func Fill(ctx context.Context, file *replica.DB, b *bucket.Bucket, download DownloadFunc) error {
	var problems []error
	keeper := file.NewKeeper(nil, func(err error) { problems = append(problems, err) })
	err := b.BesideGC(func() error {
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
		// BesideGC tries again, from where the chunks are now.
		return cmp.Or(keeper.Flush(ctx), file.Relocate(ctx, Locator(s.State)), lost)
	})
	keeper.Close()
	if err := errors.Join(append(problems, err)...); err != nil {
		return err
	}
	return file.MakeWhole(ctx)
}

// fillPage is how many missing chunks are asked for at a time.
const fillPage = 4096

func fetchMissing(ctx context.Context, file *replica.DB, keeper *replica.Keeper, download DownloadFunc) error {
	for after := int64(0); ; {
		missing, err := file.Missing(ctx, after, fillPage)
		if err != nil || len(missing) == 0 {
			return err
		}
		after = missing[len(missing)-1].Chunk
		there, err := file.Whereabouts(ctx, missing)
		if err != nil {
			return err
		}
		chunks, rows, sizes := make([]bucketformat.Chunk, len(there)), make(map[int64]*catalog.Chunk), make(map[bucketformat.Name]int64)
		for i := range there {
			w := &there[i]
			if w.Locations == nil {
				return damage.Errorf("the location of chunk %v is unknown", w.Chunk.Digest)
			}
			chunks[i] = chunkAt(w)
			rows[w.Chunk.ID] = &w.Chunk
			sizes[w.Locations.Pack] = w.Locations.Size
		}
		err = download(ctx, bucket.RequestsFor(chunks, sizes), func(c *bucketformat.Chunk, _, data []byte) error {
			return file.Add(ctx, keeper, rows[c.Row], data)
		})
		if err != nil {
			return err
		}
	}
}

// chunkAt returns a chunk whose place is known.
func chunkAt(w *replica.Whereabouts) bucketformat.Chunk {
	at, _ := w.Locations.Find(w.Chunk.ID)
	return bucketformat.Chunk{
		Chunk: replica.Chunk{Row: w.Chunk.ID, Digest: w.Chunk.Digest, Size: w.Chunk.Size},
		Pack:  w.Locations.Pack, Offset: at.Offset, Stored: at.Stored, Codec: bucketformat.Codec(at.Codec),
	}
}

// EachPack calls fn with the pack of each chunk of a partial file, perhaps repeatedly.
func EachPack(ctx context.Context, file *replica.DB, fn func(bucketformat.Name)) error {
	for after := int64(0); ; {
		chunks, err := file.Chunks(ctx, after, math.MaxInt64, fillPage)
		if err != nil || len(chunks) == 0 {
			return err
		}
		page := make([]replica.ChunkRef, len(chunks))
		for i, c := range chunks {
			page[i] = replica.ChunkRef{Chunk: c.Row, Size: c.Size}
			after = c.Row
		}
		there, err := file.Whereabouts(ctx, page)
		if err != nil {
			return err
		}
		for _, w := range there {
			if w.Locations != nil {
				fn(w.Locations.Pack)
			}
		}
	}
}
