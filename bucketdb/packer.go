package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/db/replica"
)

// packer is the step of a push: it puts chunks into packs, sends those, and writes their batch.
type packer struct {
	*pusher
	batch      *bucketformat.Batch
	compressor *bucketformat.Compressor // nil until there is a chunk
	uploads    *errgroup.Group
	uploading  context.Context //nolint:containedctx // of uploads; it ends with the first that fails

	// pack has the bytes of the one that is being filled, and open its places.
	pack bucketformat.Pack
	open *uploadedPack
	sent []*uploadedPack // by this step
	// packOf has the pack of each of the batch's Places.
	packOf []*uploadedPack
}

// beginBatch implements beginStep. from is behind the log's end if chunks are to be abandoned.
func (p *pusher) beginBatch(ctx context.Context, from replica.Position) (step, error) {
	k := &packer{pusher: p, batch: p.log.Next(), compressor: p.options.compressor, open: new(uploadedPack)}
	k.batch.Abandons = from.Chunk < k.batch.Before.Chunk
	k.batch.Before = from
	if p.options.presence != nil {
		k.batch.SetPresent(1)
	}
	k.uploads, k.uploading = errgroup.WithContext(ctx)
	k.uploads.SetLimit(p.options.Workers)
	return k, nil
}

func (k *packer) reuse(c replica.Chunk) bool {
	pack := k.uploaded.find(c.Digest, k.batch.Horizon)
	if pack != nil {
		k.place(c, pack)
	}
	return pack != nil
}

func (k *packer) place(c replica.Chunk, in *uploadedPack) {
	k.batch.Places = append(k.batch.Places, in.places[c.Digest])
	k.packOf = append(k.packOf, in)
}

func (k *packer) add(_ context.Context, c replica.Chunk, data []byte) (err error) {
	if k.compressor == nil {
		if k.compressor, err = bucketformat.NewCompressor(); err != nil {
			return err
		}
	}
	k.open.add(c.Digest, k.pack.Add(c.Digest, data, k.compressor))
	k.place(c, k.open)
	if k.pack.Len() < k.options.packSize {
		return nil
	}
	return k.upload()
}

func (k *packer) full() bool {
	return len(k.batch.Places) >= k.options.batchChunks || len(k.sent) >= k.options.Workers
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
	k.sent = append(k.sent, k.open)
	data := k.finishPack(name)
	k.uploads.Go(func() error { return k.log.PutPack(k.uploading, name, data) })
	return k.uploading.Err()
}

// finishPack gives the open pack a name, and returns its bytes.
func (k *packer) finishPack(name bucketformat.Name) []byte {
	data := k.pack.Finish()
	k.open.PackRef = bucketformat.PackRef{Name: name, Size: int64(len(data))}
	k.pack, k.open = bucketformat.Pack{}, new(uploadedPack)
	k.report.Stored += int64(len(data))
	return data
}

// listPacks gives the batch its packs, beginning with some, and returns them all.
func (k *packer) listPacks(first []*uploadedPack) (packs []*uploadedPack) {
	index := make(map[*uploadedPack]int)
	for _, pack := range slices.Concat(first, k.packOf) {
		_, listed := index[pack]
		if !listed {
			index[pack] = len(packs)
			packs = append(packs, pack)
			k.batch.Packs = append(k.batch.Packs, pack.PackRef)
		}
	}
	for i, pack := range k.packOf {
		k.batch.Places[i].Pack = index[pack]
	}
	return packs
}

// commit sends the last pack, and then the batch.
func (k *packer) commit(ctx context.Context, u *update) error {
	var enclosed []*uploadedPack
	// A little content lies in the batch's own object, and takes one request to write and to read.
	// An unfinished push uses a pack instead: if it is abandoned, GC finds that without reading the batches.
	size := k.pack.Len()
	if u.tip != nil && len(k.sent) == 0 && 0 < size && size <= k.options.inBatch {
		enclosed = append(enclosed, k.open)
		k.batch.Pack = k.finishPack(bucketformat.LogName(k.batch.Number))
	}
	if err := cmp.Or(k.upload(), k.uploads.Wait()); err != nil {
		return err
	}
	named := k.listPacks(enclosed)
	err := k.write(ctx, u)
	if errors.Is(err, bucket.ErrTaken) {
		k.uploaded.add(k.sent...)
		k.uploaded.spares = append(k.uploaded.spares, k.sent...)
		return err
	}
	// The log has the batch, or may yet get it. No other may name its packs.
	k.uploaded.remove(slices.Concat(named, k.uploaded.spares))
	k.uploaded.spares = nil
	return err
}

// write writes the batch, whose packs are in the bucket.
func (k *packer) write(ctx context.Context, u *update) error {
	b := k.batch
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
	if k.compressor != k.options.compressor {
		k.compressor.Close()
	}
	return k.uploads.Wait()
}

// append writes the next batch of the log.
func (p *pusher) append(ctx context.Context, b *bucketformat.Batch) (err error) {
	if p.put == nil {
		err = p.log.Append(ctx, b)
	} else {
		err = p.put(ctx, b)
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
