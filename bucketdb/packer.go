package bucketdb

import (
	"context"
	"errors"
	"fmt"

	"github.com/oklog/ulid/v2"
	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/batch"
	"github.com/stardustdb/stardust/internal/replica"
	"github.com/stardustdb/stardust/objectstore"
)

// chunkPage is how many rows of chunks are read at a time.
const chunkPage = 512

// chunks adds the chunks after a position to a batch, and sends their bytes in
// packs. It returns once these are durable.
func (p *pusher) chunks(ctx context.Context, b *batch.Batch, at replica.Position) (end replica.Position, err error) {
	if at.Chunk == p.goal.Chunk {
		return at, nil
	}
	compressor, err := batch.NewCompressor()
	if err != nil {
		return at, err
	}
	defer compressor.Close()
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(p.options.Workers)
	k := packer{pusher: p, batch: b, compressor: compressor, group: group}
	err = k.fill(ctx, &at)
	if err == nil && len(b.Packs) == 0 && k.pack.Len() <= k.options.inBatch {
		k.enclose()
	} else if err == nil {
		err = k.send(ctx)
	}
	// The first error is the cause: it ended the context of the others.
	if sent := group.Wait(); sent != nil {
		err = sent
	}
	return at, err
}

// packer fills packs with chunks.
type packer struct {
	*pusher
	batch      *batch.Batch
	compressor *batch.Compressor
	group      *errgroup.Group
	pack       batch.Pack
}

// fill adds chunks until the batch is full or there are no more.
func (k *packer) fill(ctx context.Context, at *replica.Position) error {
	for at.Chunk < k.goal.Chunk && len(k.batch.Rows.Chunks) < k.options.batchChunks && len(k.batch.Packs) < k.options.Workers {
		chunks, err := k.db.Chunks(ctx, at.Chunk, k.goal.Chunk, min(chunkPage, k.options.batchChunks))
		if err != nil {
			return err
		}
		if len(chunks) == 0 {
			at.Chunk = k.goal.Chunk // the last ones were removed
			return nil
		}
		for _, c := range chunks {
			if err := k.add(ctx, c); err != nil {
				return err
			}
			at.Chunk = c.Row
			if len(k.batch.Packs) == k.options.Workers {
				break
			}
		}
	}
	return nil
}

// add puts a chunk into the pack, and sends that when it is full.
func (k *packer) add(ctx context.Context, c replica.Chunk) error {
	var place batch.Place
	err := readKept(ctx, k.db, c, func(data []byte) error {
		place = k.pack.Add(c.Digest, data, k.compressor)
		return nil
	})
	if errors.Is(err, errOvertaken) {
		return nil // whoever needs it notices
	}
	if err != nil {
		return err
	}
	place.Pack = len(k.batch.Packs)
	k.batch.Rows.Chunks = append(k.batch.Rows.Chunks, c)
	k.batch.Places = append(k.batch.Places, place)
	k.report.Chunks++
	k.report.Bytes += c.Size
	k.progress()
	if k.pack.Len() < k.options.packSize {
		return nil
	}
	return k.send(ctx)
}

// enclose puts the pack, unless it is empty, into the batch's own object: a commit with
// little content then takes one request to write and one to read.
func (k *packer) enclose() {
	if k.pack.Len() == 0 {
		return
	}
	k.batch.Pack = k.pack.Finish()
	k.pack = batch.Pack{}
	size := int64(len(k.batch.Pack))
	k.batch.Packs = []batch.PackRef{{Name: batch.LogName(k.batch.Number), Size: size}}
	k.report.Stored += size
}

// send sends the pack, unless it is empty, in parallel with others.
func (k *packer) send(ctx context.Context) error {
	if k.pack.Len() == 0 {
		return nil
	}
	data := k.pack.Finish()
	k.pack = batch.Pack{}
	name, err := newPackName(&k.options, k.batch.Horizon)
	if err != nil {
		return err
	}
	k.batch.Packs = append(k.batch.Packs, batch.PackRef{Name: name, Size: int64(len(data))})
	k.report.Stored += int64(len(data))
	k.group.Go(func() error { return k.bucket.putPack(ctx, name, data) })
	return ctx.Err()
}

// newPackName returns a name after the horizon, whatever the time is: no batch may introduce
// another.
func newPackName(o *PushOptions, horizon int64) (batch.Name, error) {
	name, err := ulid.New(max(ulid.Timestamp(o.Now()), uint64(horizon)+1), o.random)
	if err != nil {
		err = fmt.Errorf("name a pack: %w", err)
	}
	return batch.Name(name), err
}

// putPack writes a pack. Its name is random, so any object with that name is ours, and
// the pack can be sent again.
func (b *bucket) putPack(ctx context.Context, name batch.Name, data []byte) error {
	for attempt := 0; ; attempt++ {
		err := b.tryPack(ctx, packPath(name), data)
		if !objectstore.IsTransient(err) || b.again == nil || !b.again(ctx, attempt) {
			return err
		}
	}
}

func (b *bucket) tryPack(ctx context.Context, path objectstore.Path, data []byte) error {
	_, err := b.store.Put(ctx, path, objectstore.Bytes(data), &objectstore.PutOptions{Mode: objectstore.Create})
	if err == nil || ctx.Err() != nil {
		return err
	}
	meta, other := objectstore.Head(ctx, b.store, path)
	switch {
	case other == nil && meta.Size == int64(len(data)):
		return nil // the answer was lost
	case other == nil:
		return damage.Errorf("%q in %s has %d bytes, %d were sent", path, b.store, meta.Size, len(data))
	case errors.Is(other, objectstore.ErrNotFound):
		return err
	}
	return errors.Join(err, other)
}
