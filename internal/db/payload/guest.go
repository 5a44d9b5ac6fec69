package payload

import (
	"context"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Holder stores the drafts of a process that has the file open for reading only. That process
// cuts and hashes; the holder has a draft of its own under the same number.
type Holder interface {
	// Keep calls [Draft.Receive].
	Keep(ctx context.Context, draft uint64, name digest.Digest, data []byte) (stored int64, err error)
	// Complete calls [Draft.Arrange].
	Complete(ctx context.Context, draft uint64, o *Outline) error
	// Read calls [Draft.Chunk].
	Read(ctx context.Context, draft uint64, name digest.Digest) ([]byte, error)
	// Publish adds the draft to the write that is being planned. After the commit it may call [Draft.SetDeduplicated].
	Publish(d *Draft)
	// OfferRecords calls [Draft.OfferRecords].
	OfferRecords(ctx context.Context, draft uint64)
	// Abandon calls [Draft.Abandon].
	Abandon(draft uint64)
	// Release is told that the draft has ended, in whichever way.
	Release(draft uint64)
}

// Outline says how chunks make a payload.
type Outline struct {
	Digest digest.Digest
	Size   int64
	Chunks []digest.Digest
}

// SetHolder sends all drafts to a holder. Call it before the first.
func (s *Store) SetHolder(h Holder) { s.holder = h }

// keepAtHolder is keep for a guest, which has no record of its own to free.
func (d *Draft) keepAtHolder(ctx context.Context, name digest.Digest, data []byte) (c draftChunk, err error) {
	c = draftChunk{digest: name, size: int64(len(data)), stored: stored{state: intact}}
	c.location.Stored, err = d.store.holder.Keep(ctx, d.number, name, data)
	c.isNew = c.location.Stored > 0
	return c, err
}

// completeAtHolder is heal for a guest.
func (d *Draft) completeAtHolder(ctx context.Context) error {
	o := &Outline{d.Digest(), d.Size(), make([]digest.Digest, len(d.order))}
	for seq, i := range d.order {
		o.Chunks[seq] = d.chunks[i].digest
	}
	return d.store.holder.Complete(ctx, d.number, o)
}

// publishAtHolder is Publish for a guest.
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

// SetDeduplicated records what the holder found when it published a guest's draft. An upload takes
// no turn, so an equal payload may arrive between its plan and its commit.
func (d *Draft) SetDeduplicated(found bool) { d.published.Deduplicated = found }

// NewGuestDraft returns the holder's side of a guest's draft. The caller publishes and settles
// it, or abandons it.
func (s *Store) NewGuestDraft() *Draft { return newDraft(s) }

// Receive stores a chunk that the draft does not have yet, and returns how many bytes that
// added to the file. It may be called concurrently.
func (d *Draft) Receive(ctx context.Context, name digest.Digest, data []byte) (stored int64, err error) {
	c, err := d.keep(ctx, name, data)
	if err != nil {
		return 0, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.known[name] = uint32(len(d.chunks))
	d.chunks = append(d.chunks, c)
	return c.location.Stored, nil
}

// Arrange makes the received chunks a payload, ready to be published.
func (d *Draft) Arrange(ctx context.Context, o *Outline) error {
	d.published.Digest, d.published.Size = o.Digest, o.Size
	d.order = make([]uint32, len(o.Chunks))
	for seq, name := range o.Chunks {
		i, ok := d.known[name]
		if !ok {
			return fail(ErrArgument, "chunk %v of payload %v was not sent", name, o.Digest)
		}
		d.order[seq] = i
	}
	return d.heal(ctx, nil)
}
