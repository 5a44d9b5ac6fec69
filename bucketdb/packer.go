package bucketdb

import (
	"cmp"
	"context"
	"errors"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/digest"
	"github.com/stardustdb/stardust/internal/replica"
)

// packer is the step of a push: it puts chunks into packs, sends those, and writes their batch.
type packer struct {
	*pusher
	batch      *bucketformat.Batch
	compressor *bucketformat.Compressor // nil until there is a chunk
	pack       bucketformat.Pack
	uploads    *errgroup.Group
	uploading  context.Context //nolint:containedctx // of uploads; it ends with the first that fails
	sent       sparePacks
}

// sparePacks are the packs of a batch that has lost its race, by the digests of their bytes. No batch names them,
// so the next attempt may. By rule 9, no GC deletes one before the horizon has passed its name.
type sparePacks map[digest.Digest]bucketformat.Name

// beginBatch implements beginStep. from is behind the log's end if chunks are to be abandoned.
func (p *pusher) beginBatch(ctx context.Context, from replica.Position) (step, error) {
	k := &packer{pusher: p, batch: p.log.Next(), sent: make(sparePacks)}
	k.batch.Abandons = from.Chunk < k.batch.Before.Chunk
	k.batch.Before = from
	if p.options.presence != nil {
		k.batch.SetPresent(1)
	}
	k.uploads, k.uploading = errgroup.WithContext(ctx)
	k.uploads.SetLimit(p.options.Workers)
	return k, nil
}

func (k *packer) add(_ context.Context, c replica.Chunk, data []byte) (err error) {
	if k.compressor == nil {
		if k.compressor, err = bucketformat.NewCompressor(); err != nil {
			return err
		}
	}
	place := k.pack.Add(c.Digest, data, k.compressor)
	place.Pack = len(k.batch.Packs)
	k.batch.Places = append(k.batch.Places, place)
	if k.pack.Len() < k.options.packSize {
		return nil
	}
	return k.upload()
}

func (k *packer) full() bool {
	return len(k.batch.Places) >= k.options.batchChunks || len(k.batch.Packs) >= k.options.Workers
}

// upload begins to send the pack, unless it is empty.
func (k *packer) upload() error {
	if k.pack.Len() == 0 {
		return nil
	}
	name, err := k.log.NewPackName(k.batch.Horizon)
	if err != nil {
		return err
	}
	data := k.finishPack(name)
	if k.spare != nil {
		sum := digest.Of(data)
		k.sent[sum] = name
		spare, found := (*k.spare)[sum]
		if found && bucket.TimeOf(spare) > k.batch.Horizon {
			k.sent[sum], k.batch.Packs[len(k.batch.Packs)-1].Name = spare, spare
			return nil
		}
	}
	k.uploads.Go(func() error { return k.log.PutPack(k.uploading, name, data) })
	return k.uploading.Err()
}

// finishPack adds the pack to the batch under a name, and returns its bytes.
func (k *packer) finishPack(name bucketformat.Name) []byte {
	data := k.pack.Finish()
	k.pack = bucketformat.Pack{}
	k.batch.Packs = append(k.batch.Packs, bucketformat.PackRef{Name: name, Size: int64(len(data))})
	k.report.Stored += int64(len(data))
	return data
}

func (k *packer) commit(ctx context.Context, u *update) error {
	err := k.write(ctx, u)
	if k.spare != nil {
		*k.spare = nil
		if errors.Is(err, bucket.ErrTaken) {
			*k.spare = k.sent
		}
	}
	return err
}

// write sends the last pack, and then the batch.
func (k *packer) write(ctx context.Context, u *update) error {
	b := k.batch
	// A little content lies in the batch's own object, and takes one request to write and to read.
	// An unfinished push uses a pack instead: if it is abandoned, GC finds that without reading the batches.
	size := k.pack.Len()
	if u.tip != nil && len(b.Packs) == 0 && 0 < size && size <= k.options.inBatch {
		b.Pack = k.finishPack(bucketformat.LogName(b.Number))
	}
	if err := cmp.Or(k.upload(), k.uploads.Wait()); err != nil {
		return err
	}
	b.After, b.Rows = u.to, u.rows
	if u.tip != nil {
		b.Tip = *u.tip
	} else {
		b.Tip.Chunk = u.rows.Chunks[len(u.rows.Chunks)-1].Digest
	}
	if u.state == nil {
		err := k.append(ctx, b)
		if !errors.Is(err, bucket.ErrTooLarge) {
			return err
		}
		// One commit or payload is larger than a batch, and cannot be cut. A snapshot has no limit.
		u.state, err = k.stateAt(ctx, u.to)
		if err != nil {
			return err
		}
		b.Rows = replica.Rows{Chunks: b.Rows.Chunks}
	}
	snapshot, err := putState(ctx, k.log.Bucket, u.state, b.Number)
	if err != nil {
		return err
	}
	b.Snapshot = snapshot.Sum
	return k.append(ctx, b)
}

// stateAt returns the file's rows up to a position, or errOvertaken if it has forgotten since.
func (p *pusher) stateAt(ctx context.Context, at replica.Position) (s *bucketformat.State, err error) {
	err = p.db.view(ctx, func(db database) (err error) {
		if err := checkForgets(ctx, db, at); err != nil {
			return err
		}
		s, err = stateOf(ctx, db, at)
		return err
	})
	return s, err
}

func (k *packer) close() error {
	if k.compressor != nil {
		k.compressor.Close()
	}
	return k.uploads.Wait()
}

// append writes the next batch of the log.
func (p *pusher) append(ctx context.Context, b *bucketformat.Batch) (err error) {
	if p.witness == nil {
		err = p.log.Append(ctx, b)
	} else {
		// The file can take such a batch from memory, whatever else the bucket has lost.
		alone := p.report.Batches == 0 && b.After == p.goal && !b.Removes() && b.Snapshot == digest.Digest{}
		enclosed := len(b.Packs) == 0 || b.Packs[0].Name.InLog()
		err = p.witness.append(ctx, p.log, b, p.busy && alone && enclosed)
	}
	if err != nil {
		return err
	}
	p.abandoned = p.abandoned || b.Abandons
	if p.options.presence != nil {
		p.options.presence.counted = &b.After
	}
	if p.wrote != nil {
		p.wrote(p.log.Last)
	}
	return nil
}

// putState writes the snapshot of batch n that a batch is about to name.
func putState(ctx context.Context, b *bucket.Bucket, s *bucketformat.State, n int64) (bucket.Snapshot, error) {
	encoded, err := b.Encode(ctx, s, bucket.Named, n)
	if err != nil {
		return bucket.Snapshot{}, err
	}
	defer encoded.Close()
	return encoded.Snapshot, b.PutSnapshot(ctx, encoded)
}
