package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"strconv"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/replica"
)

// Keep sets how much of a bucket database's content a file holds locally. The tree, the
// history and the chunk lists are always complete. Zero keeps the current setting,
// which is KeepAll for a new file. A positive number means KeepRead with a limit of
// about that many bytes, beyond which the least recently read content is evicted.
// Content that the bucket lacks is never evicted.
type Keep int64

const (
	// KeepAll holds all content, so that every read is local.
	KeepAll Keep = -1
	// KeepRead holds content that was written to the file or has been read. The rest is
	// read from the bucket when it is needed.
	KeepRead Keep = -2
	// KeepPacks is KeepRead, but a read fetches its whole pack, of up to 32 MiB. Many small
	// files that were written together then take one request.
	KeepPacks Keep = -3
)

// These are settings of a file; others are numbers of bytes.
const (
	keepRead  = "read"
	keepPacks = "packs"
)

func (k Keep) setting() string {
	if k > 0 {
		return strconv.FormatInt(int64(k), 10)
	}
	if k == KeepPacks {
		return keepPacks
	}
	return keepRead
}

// evictsBy returns confirm if content is to be evicted, and otherwise nil.
func (k Keep) evictsBy(confirm replica.Confirm) replica.Confirm {
	if k > 0 {
		return confirm
	}
	return nil
}

// keepOf returns a file's Keep setting.
func keepOf(ctx context.Context, file partialRows) (Keep, error) {
	setting, partial, err := file.Keep(ctx)
	if err != nil || !partial {
		return KeepAll, err
	}
	if most, err := strconv.ParseInt(setting, 10, 64); err == nil && most > 0 {
		return Keep(most), nil
	}
	if setting == keepPacks {
		return KeepPacks, nil
	}
	return KeepRead, nil
}

// Kept returns how much of its content a file keeps; never zero.
func Kept(ctx context.Context, db *stardust.DB) (Keep, error) { return keepOf(ctx, rowsOfFile(db)) }

// partialRows are the rows of a file, which may lack content.
type partialRows interface {
	Keep(ctx context.Context) (setting string, partial bool, err error)
	SetKeep(ctx context.Context, setting string) error
	MakeWhole(ctx context.Context) error
	LastPlaced(ctx context.Context) (chunk int64, err error)
	PutPlaces(ctx context.Context, places []replica.Places) error
	Relocate(ctx context.Context, locate replica.Locator) error
	Missing(ctx context.Context, after int64, limit int) ([]replica.ChunkRef, error)
	Whereabouts(ctx context.Context, chunks []replica.ChunkRef) ([]replica.Whereabouts, error)
	NewKeeper(confirm replica.Confirm, problem func(error)) *replica.Keeper
	Add(ctx context.Context, k *replica.Keeper, c *catalog.Chunk, data []byte) error
}

// settleKeep finds out how much the file is to keep.
func (p *puller) settleKeep(ctx context.Context) (err error) {
	file, ok := p.db.(partialRows)
	if !ok {
		p.keep = KeepAll
		return nil
	}
	if p.kept, err = keepOf(ctx, file); err != nil {
		return err
	}
	if p.keep = p.options.Keep; p.keep == 0 {
		p.keep = p.kept
	}
	p.partial = p.keep != KeepAll || p.kept != KeepAll
	if p.cloning {
		return p.setKeep(ctx, file)
	}
	return nil
}

// setKeep makes the file partial if requested.
func (p *puller) setKeep(ctx context.Context, file partialRows) error {
	if p.keep == p.kept || p.keep == KeepAll {
		return nil
	}
	p.kept = p.keep
	return file.SetKeep(ctx, p.keep.setting())
}

// placedTogether is how many places are noted in one commit.
const placedTogether = 1 << 16

// learn records the bucket locations of chunks that this file has pushed, unless they
// are already known.
func (p *puller) learn(ctx context.Context, r *relation) error {
	if !p.partial {
		return nil
	}
	file := p.db.(partialRows) // or it would not be partial
	if err := p.setKeep(ctx, file); err != nil || r.head == nil {
		return err
	}
	placed, err := p.placed(ctx, file, r.end().Chunk)
	known := min(r.local.Chunk, r.end().Chunk)
	if err != nil || known <= placed {
		return err
	}
	if r.head.Expiring {
		return p.relocate(ctx, file, r)
	}
	first, _, err := p.bucket.search(ctx, r.head.Number, func(l *batchlog.Batch) (bool, error) { return l.After.Chunk > placed, nil })
	if err != nil {
		return err
	}
	var g group
	for l, err := range p.bucket.log.Range(ctx, first, r.head.Number) {
		if err != nil {
			return err
		}
		for i, chunk := range l.Rows.Chunks {
			if chunk.Row > placed && chunk.Row <= known {
				g.chunk(l, i)
			}
		}
		if len(g.rows.Chunks) >= placedTogether {
			if err := file.PutPlaces(ctx, placesOf(g.packs)); err != nil {
				return err
			}
			g = group{}
		}
		if l.After.Chunk >= known {
			break
		}
	}
	return file.PutPlaces(ctx, placesOf(g.packs))
}

// relocate records where the file's chunks are after the head, in a log where they move.
func (p *puller) relocate(ctx context.Context, file partialRows, r *relation) (err error) {
	if r.state == nil {
		if r.state, err = p.bucket.load(ctx, r.head); err != nil {
			return err
		}
	}
	return file.Relocate(ctx, locator(r.state.State))
}

// placed returns the last chunk whose place is known. That is none if the bucket was restored
// from an older copy and has been sent the chunk again, in another pack.
func (p *puller) placed(ctx context.Context, file partialRows, inBucket int64) (int64, error) {
	last, err := file.LastPlaced(ctx)
	if err != nil || last == 0 || last > inBucket {
		return last, err
	}
	there, err := file.Whereabouts(ctx, []replica.ChunkRef{{Chunk: last}})
	if err == nil {
		err = p.bucket.confirm(ctx, there[0])
	}
	if errors.Is(err, replica.ErrNotThere) {
		return 0, nil
	}
	return last, err
}

// placesOf returns the locations of the chunks that would be fetched.
func placesOf(packs []packFetch) []replica.Places {
	all := make([]replica.Places, len(packs))
	for i := range packs {
		f := &packs[i]
		all[i] = replica.Places{Pack: f.pack.Name, Size: f.pack.Size}
		for j, c := range f.chunks {
			at := f.places[j]
			all[i].Chunks = append(all[i].Chunks, replica.Place{Chunk: c.Row, Offset: at.Offset, Stored: at.Stored, Codec: byte(at.Codec)})
		}
	}
	return all
}

// content fetches the content that a partial file should keep and evicts the rest.
func (p *puller) content(ctx context.Context) error {
	if !p.partial || p.keep == KeepRead || p.keep == KeepPacks {
		return nil
	}
	file := p.db.(partialRows) // or it would not be partial
	var problems []error
	confirm := func(asking context.Context, w replica.Whereabouts) error {
		if err := asking.Err(); err != nil {
			return err
		}
		return p.bucket.confirm(ctx, w) // which ends with the pull
	}
	keeper := file.NewKeeper(p.keep.evictsBy(confirm), func(err error) {
		if errors.Is(err, replica.ErrNotThere) {
			p.bucket.tell(err) // a push may follow, and mend that
		} else {
			problems = append(problems, err)
		}
	})
	var err error
	if p.keep == KeepAll {
		err = p.bucket.besideGC(ctx, func() error { return p.fillMoved(ctx, file, keeper) })
	}
	keeper.Close()
	if err = errors.Join(append(problems, err)...); err != nil || p.keep != KeepAll {
		return err
	}
	return file.MakeWhole(ctx)
}

// fillMoved is fill, with a second try from where the chunks may have moved.
func (p *puller) fillMoved(ctx context.Context, file partialRows, keeper *replica.Keeper) error {
	err := p.fill(ctx, file, keeper)
	if !errors.Is(err, errPackLost) {
		return err
	}
	head, other := p.bucket.head(ctx)
	if other != nil || head == nil || !head.Expiring {
		return err
	}
	if err := cmp.Or(keeper.Flush(ctx), p.relocate(ctx, file, &relation{head: head})); err != nil {
		return err
	}
	return p.fill(ctx, file, keeper)
}

// fill fetches all that a file lacks.
func (p *puller) fill(ctx context.Context, file partialRows, keeper *replica.Keeper) error {
	for after := int64(0); ; {
		missing, err := file.Missing(ctx, after, chunkPage)
		if err != nil || len(missing) == 0 {
			return err
		}
		after = missing[len(missing)-1].Chunk
		there, err := file.Whereabouts(ctx, missing)
		if err != nil {
			return err
		}
		p.report.TotalChunks = max(p.report.TotalChunks, p.report.Chunks+int64(len(there)))
		to := &kept{file, keeper, make(map[int64]*catalog.Chunk)}
		var packs []packFetch
		for len(there) > 0 {
			near, rest := together(there)
			if len(near) == 0 {
				return damage.Errorf("the location of chunk %v is unknown", there[0].Chunk.Digest)
			}
			for i := range near {
				to.rows[near[i].Chunk.ID] = &near[i].Chunk
			}
			packs, there = append(packs, request(near)), rest
		}
		if err := p.fetch(ctx, packs, to); err != nil {
			return err
		}
	}
}

// kept stores missing chunks in the file.
type kept struct {
	file   partialRows
	keeper *replica.Keeper
	rows   map[int64]*catalog.Chunk
}

func (k *kept) Add(ctx context.Context, c replica.Chunk, data []byte) error {
	return k.file.Add(ctx, k.keeper, k.rows[c.Row], data)
}

// isPartial reports whether the file need not have all content.
func (f *Fetcher) isPartial() bool { return f != nil && f.keep != KeepAll }

// place records, from within a transaction, the locations of a written batch's chunks,
// so that they can be evicted. Chunks whose location cannot be recorded stay in the
// file.
func (f *Fetcher) place(tx *catalog.Tx, last *batchlog.Batch) {
	if !f.isPartial() {
		return
	}
	var g group
	for i := range last.Rows.Chunks {
		g.chunk(last, i)
	}
	for _, p := range placesOf(g.packs) {
		if err := tx.PutPlaces(&p); err != nil {
			return
		}
	}
	f.keeper.Wake()
}
