package payload

import (
	"context"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Holder is how a guest, which has the database file open only for reading, stores its drafts through the holder
// process. The guest cuts and hashes the chunks. The holder keeps a matching draft under the same number.
type Holder interface {
	// StoreChunk sends a chunk to the holder, which calls [Draft.ReceiveChunk].
	StoreChunk(ctx context.Context, draft uint64, name digest.Digest, data []byte) (stored int64, err error)
	// Complete sends a draft's outline to the holder, which calls [Draft.Assemble].
	Complete(ctx context.Context, draft uint64, o *ChunkList) error
	// Read returns the bytes of one of a draft's chunks, like [Draft.Chunk].
	Read(ctx context.Context, draft uint64, name digest.Digest) ([]byte, error)
	// Publish adds the draft to the write that is being planned. After the commit, the implementation may call
	// [Draft.SetDeduplicated].
	Publish(d *Draft)
	// ShareRecords makes the holder call [Draft.ShareRecords] on its matching draft.
	ShareRecords(ctx context.Context, draft uint64)
	// Abandon makes the holder call [Draft.Abandon] on its matching draft.
	Abandon(draft uint64)
	// Release is called when the draft has ended, whether it was published or abandoned.
	Release(draft uint64)
}

// ChunkList describes a payload by its digest, its size, and the digests of its chunks in order.
type ChunkList struct {
	Digest digest.Digest
	Size   int64
	Chunks []digest.Digest
}

// SetHolder makes the store send the chunks of all drafts to a holder. Call it before the first draft is created.
func (s *Store) SetHolder(h Holder) { s.holder = h }

// storeChunkAtHolder sends a guest's chunk to the holder. The result counts as an intact existing chunk, since the
// guest has no record of its own to free.
func (d *Draft) storeChunkAtHolder(ctx context.Context, name digest.Digest, data []byte) (c draftChunk, err error) {
	c = draftChunk{digest: name, size: int64(len(data)), existing: existingChunk{state: chunkIntact}}
	c.location.Stored, err = d.store.holder.StoreChunk(ctx, d.number, name, data)
	c.isNew = c.location.Stored > 0
	return c, err
}

// completeAtHolder sends the outline of a guest's draft to the holder, which assembles the payload and heals any
// equal payload.
func (d *Draft) completeAtHolder(ctx context.Context) error {
	o := &ChunkList{d.Digest(), d.Size(), make([]digest.Digest, len(d.chunkOrder))}
	for position, i := range d.chunkOrder {
		o.Chunks[position] = d.chunks[i].digest
	}
	return d.store.holder.Complete(ctx, d.number, o)
}

// publishAtHolder is Publish in a guest. It adds the draft to the write that the holder will commit, and counts the
// draft's chunks in tx.
func (d *Draft) publishAtHolder(tx *catalog.Tx) (err error) {
	d.store.holder.Publish(d)
	if _, d.published.Deduplicated, err = tx.Payload(d.Digest()); err != nil || d.published.Deduplicated {
		return err
	}
	for i := range d.chunks {
		if err := tx.CountChunk(d.chunks[i].digest, d.chunks[i].location.Stored); err != nil {
			return err
		}
	}
	return nil
}

// SetDeduplicated records whether the holder found an equal payload when it published a guest's draft. The guest's
// own lookup can be outdated: an upload takes no turn (write lock), so an equal payload may be committed between
// the plan and the commit.
func (d *Draft) SetDeduplicated(found bool) { d.published.Deduplicated = found }

// NewGuestDraft returns an empty draft in which the holder collects the chunks of a guest's draft. The caller must
// either publish the draft and call CloseAfterCommit, or call Abandon.
func (s *Store) NewGuestDraft() *Draft { return newDraft(s) }

// ReceiveChunk stores a chunk that a guest has sent, and that the draft does not have yet. It returns how many bytes it
// added to the database file. It may be called concurrently.
func (d *Draft) ReceiveChunk(ctx context.Context, name digest.Digest, data []byte) (stored int64, err error) {
	c, err := d.storeChunk(ctx, name, data)
	if err != nil {
		return 0, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.chunkIndex[name] = uint32(len(d.chunks))
	d.chunks = append(d.chunks, c)
	return c.location.Stored, nil
}

// Assemble puts the received chunks in the order of the outline, which makes the draft ready to be published.
func (d *Draft) Assemble(ctx context.Context, o *ChunkList) error {
	d.published.Digest, d.published.Size = o.Digest, o.Size
	d.chunkOrder = make([]uint32, len(o.Chunks))
	for position, name := range o.Chunks {
		i, ok := d.chunkIndex[name]
		if !ok {
			return newError(ErrArgument, "chunk %v of payload %v was not sent", name, o.Digest)
		}
		d.chunkOrder[position] = i
	}
	return d.repairDuplicatePayload(ctx, nil)
}
