package bucketformat

import (
	"context"
	"io"
	"maps"

	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Apply applies the next batch to the state. If the batch has a Snapshot, the caller must then call
// ReplaceFromSnapshot. An error leaves the state unusable, and wraps ErrCorrupt if the batch is at fault.
func (s *State) Apply(b *Batch) error {
	if r := b.Rows.Removal; r != nil {
		if err := s.applyRemoval(r); err != nil {
			return err
		}
	}
	for i := range b.Rows.Payloads {
		s.AddPayload(&b.Rows.Payloads[i])
	}
	for _, r := range b.Rows.Records {
		s.AddRecord(r)
	}
	return s.ApplyLocations(b)
}

// ApplyLocations applies only a batch's chunks, packs, moves and end position. It ignores payloads, transactions
// and removals.
func (s *State) ApplyLocations(b *Batch) error {
	s.DropAbandonedChunks(b)
	for i := range b.Rows.Chunks {
		s.chunks.add(s.toChunkRow(b.Chunk(i)))
	}
	s.Position, s.Forget = b.After, b.Tip.Forget
	return s.ApplyMoves(b)
}

// DropAbandonedChunks drops the chunks of an unfinished push, if the batch abandons them.
func (s *State) DropAbandonedChunks(b *Batch) {
	if b.AbandonsChunks {
		s.chunks.truncateAfter(b.Before.Chunk)
		s.Position.Chunk = min(s.Position.Chunk, b.Before.Chunk)
	}
}

// ApplyMoves applies only a batch's new packs, chunk moves and retired packs. It adds no chunk.
func (s *State) ApplyMoves(b *Batch) error {
	for _, p := range b.Packs {
		s.Packs[p.Name] = p.Size
	}
	for _, m := range b.Moves {
		c, found := s.Chunk(m.Row)
		if !found {
			continue // the chunk was forgotten before the base, so the state lacks it
		}
		if !m.isValidForSize(c.Size) {
			return corruptErrorf("it moves chunk %v to a place of another size", c.Digest)
		}
		s.SetChunk(c.withLocation(b.Packs, m.Location))
	}
	for _, name := range b.RetiredPacks {
		delete(s.Packs, name)
	}
	return nil
}

// Chunk returns the batch's chunk at index i, with its location.
func (b *Batch) Chunk(i int) Chunk {
	return Chunk{Chunk: b.Rows.Chunks[i]}.withLocation(b.Packs, b.Locations[i])
}

// withLocation returns a copy of the chunk at location p, whose Pack is an index into packs.
func (c Chunk) withLocation(packs []PackRef, p Location) Chunk {
	c.Pack, c.Offset, c.StoredSize, c.Codec = packs[p.Pack].Name, p.Offset, p.StoredSize, p.Codec
	return c
}

// applyRemoval applies a forget: it flags the removed chunks as forgotten, drops the removed payloads, and edits or
// drops transactions.
func (s *State) applyRemoval(r *replica.Removal) error {
	for _, row := range r.Chunks {
		if c := s.chunks.find(row); c != nil {
			c.isForgotten = true
		}
	}
	s.payloads.remove(r.Payloads)
	var gone []int64
	for i := range r.Edits {
		if e := &r.Edits[i]; e.IsDeleted {
			gone = append(gone, e.Transaction)
		} else if err := s.applyEdit(e); err != nil {
			return err
		}
	}
	s.records.remove(gone)
	s.Gaps = r.Gaps
	return s.records.compact()
}

// applyEdit rewrites the facts of one transaction, as a forget prescribes.
func (s *State) applyEdit(e *catalog.TransactionEdit) error {
	row := s.records.index.find(e.Transaction)
	if row == nil {
		return corruptErrorf("it changes transaction %d, which is not there", e.Transaction)
	}
	old, err := s.records.read(row)
	if err != nil {
		return err
	}
	t, err := catalog.DecodeRecord(old)
	if err != nil {
		return err
	}
	t.Facts = e.Apply(t.Facts)
	row.offset = s.records.write(catalog.AppendRecord(make([]byte, 0, len(old)), t))
	s.records.staleBytes += int64(len(old))
	return nil
}

// ReplaceFromSnapshot replaces the state's payloads and transactions with those of a snapshot that a push has
// written. The state must already have all the snapshot's chunks; its other chunks become forgotten. It returns the
// errors of DecodeSnapshot, which leave the state unusable.
func (s *State) ReplaceFromSnapshot(object *io.SectionReader, of Identity, number int64, sum digest.Digest) error {
	for c := range s.chunks.all() {
		c.isForgotten = true
	}
	with, err := decodeSnapshotWith(object, of, number, sum, func(_ *State, c Chunk) error {
		own := s.chunks.find(c.Row)
		if own == nil || own.withoutLocation() != c.Chunk {
			return corruptErrorf("it has chunk %v, which the log lacks", c.Digest)
		}
		own.isForgotten = false
		return nil
	})
	if err != nil {
		return err
	}
	if with.Position != s.Position || with.Forget != s.Forget {
		return corruptErrorf("it ends elsewhere than its batch")
	}
	s.DropRows()
	s.payloads, s.records, s.Gaps = with.payloads, with.records, with.Gaps
	return nil
}

// DropRows drops all payloads and transactions.
func (s *State) DropRows() {
	s.payloads.bytes.Close()
	s.records.bytes.Close()
	s.payloads, s.records = newSpooledTable(), newSpooledTable()
}

// DropForgotten drops the forgotten chunks, and then the packs that hold no chunk.
func (s *State) DropForgotten() {
	s.chunks.deleteFunc(func(c *chunkRow) bool { return c.isForgotten })
	used := make([]bool, len(s.packNames))
	for c := range s.chunks.all() {
		used[c.pack] = true
	}
	maps.DeleteFunc(s.Packs, func(name PackName, _ int64) bool {
		i, known := s.packIndexes[name]
		return !known || !used[i]
	})
}

// Truncate drops the transactions after revision, which must not be forgotten. It also drops the payloads and
// chunks after the last ones that the remaining transactions refer to, but retains those up to position least. If
// that drops no transaction and no payload, the state is unchanged.
func (s *State) Truncate(ctx context.Context, revision int64, least replica.Position) error {
	records := &s.records.index
	records.truncateAfter(revision)
	named, err := s.LastNamed(ctx)
	if err != nil {
		return err
	}
	end := replica.Position{Chunk: least.Chunk, Payload: max(least.Payload, named), Forgets: s.Position.Forgets}
	if records.size > 0 {
		end.Transaction = records.at(records.size - 1).row
	}
	later, err := s.Payloads(ctx, end.Payload, s.Position.Payload, 1)
	if err != nil {
		return err
	}
	if end.Transaction == s.Position.Transaction && len(later) == 0 {
		return nil // keep the trailing chunks, or a clone would reuse their row ids and seem to have diverged
	}
	s.payloads.index.truncateAfter(end.Payload)
	err = s.EachPayload(ctx, func(p *replica.Payload) error {
		end.Chunk = max(end.Chunk, p.LastChunk())
		return nil
	})
	end.Chunk = min(end.Chunk, s.Position.Chunk)
	end.Payload = min(end.Payload, s.Position.Payload)
	s.chunks.truncateAfter(end.Chunk)
	s.Position, s.Gaps = end, s.Gaps.Before(end.Transaction)
	return err
}
