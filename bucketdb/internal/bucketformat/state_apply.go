package bucketformat

import (
	"context"
	"io"
	"maps"

	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Apply applies the next batch. If that has a Snapshot, Replace comes next. An error leaves the
// state unusable, and wraps ErrCorrupt if the batch is at fault.
func (s *State) Apply(b *Batch) error {
	if r := b.Rows.Removal; r != nil {
		if err := s.remove(r); err != nil {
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

// ApplyLocations is the part of Apply that says where chunks are.
func (s *State) ApplyLocations(b *Batch) error {
	s.Abandon(b)
	for i := range b.Rows.Chunks {
		s.chunks.add(s.compress(b.Chunk(i)))
	}
	s.Position, s.Forget = b.After, b.Tip.Forget
	return s.ApplyMoves(b)
}

// Abandon is the part of ApplyLocations that drops the chunks of a push that did not finish.
func (s *State) Abandon(b *Batch) {
	if b.Abandons {
		s.chunks.cutAfter(b.Before.Chunk)
		s.Position.Chunk = min(s.Position.Chunk, b.Before.Chunk)
	}
}

// ApplyMoves is the part of ApplyLocations that adds no chunk.
func (s *State) ApplyMoves(b *Batch) error {
	for _, p := range b.Packs {
		s.Packs[p.Name] = p.Size
	}
	for _, m := range b.Moves {
		c, found := s.Chunk(m.Row)
		if !found {
			continue // it was forgotten before the base
		}
		if !m.fits(c.Size) {
			return corrupt("it moves chunk %v to a place of another size", c.Digest)
		}
		s.SetChunk(c.at(b.Packs, m.Location))
	}
	for _, name := range b.Retired {
		delete(s.Packs, name)
	}
	return nil
}

// Chunk returns one of the batch's chunks, by its index.
func (b *Batch) Chunk(i int) Chunk { return Chunk{Chunk: b.Rows.Chunks[i]}.at(b.Packs, b.Locations[i]) }

// at returns the chunk in a place among some packs.
func (c Chunk) at(packs []PackRef, p Location) Chunk {
	c.Pack, c.Offset, c.Stored, c.Codec = packs[p.Pack].Name, p.Offset, p.Stored, p.Codec
	return c
}

func (s *State) remove(r *replica.Removal) error {
	for _, row := range r.Chunks {
		if c := s.chunks.find(row); c != nil {
			c.forgotten = true
		}
	}
	s.payloads.remove(r.Payloads)
	var gone []int64
	for i := range r.Edits {
		if e := &r.Edits[i]; e.Gone {
			gone = append(gone, e.Transaction)
		} else if err := s.edit(e); err != nil {
			return err
		}
	}
	s.records.remove(gone)
	s.Gaps = r.Gaps
	return s.records.compact()
}

func (s *State) edit(e *catalog.Edit) error {
	row := s.records.index.find(e.Transaction)
	if row == nil {
		return corrupt("it changes transaction %d, which is not there", e.Transaction)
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
	s.records.waste += int64(len(old))
	return nil
}

// Replace takes the rows of a file's snapshot in place of its own. It must have all their chunks.
// Errors are those of DecodeState, and leave the state unusable.
func (s *State) Replace(object *io.SectionReader, of Identity, number int64, sum digest.Digest) error {
	for c := range s.chunks.all() {
		c.forgotten = true
	}
	with, err := decodeState(object, of, number, sum, func(_ *State, c Chunk) error {
		own := s.chunks.find(c.Row)
		if own == nil || own.bare() != c.Chunk {
			return corrupt("it has chunk %v, which the log lacks", c.Digest)
		}
		own.forgotten = false
		return nil
	})
	if err != nil {
		return err
	}
	if with.Position != s.Position || with.Forget != s.Forget {
		return corrupt("it ends elsewhere than its batch")
	}
	s.DropRows()
	s.payloads, s.records, s.Gaps = with.payloads, with.records, with.Gaps
	return nil
}

// DropRows drops all payloads and transactions.
func (s *State) DropRows() {
	s.payloads.bytes.Close()
	s.records.bytes.Close()
	s.payloads, s.records = newTable(), newTable()
}

// DropForgotten drops the chunks that are forgotten, and the packs that are left without any.
func (s *State) DropForgotten() {
	s.chunks.deleteFunc(func(c *chunkRow) bool { return c.forgotten })
	used := make([]bool, len(s.packNames))
	for c := range s.chunks.all() {
		used[c.pack] = true
	}
	maps.DeleteFunc(s.Packs, func(name Name, _ int64) bool {
		i, known := s.packIndexes[name]
		return !known || !used[i]
	})
}

// Truncate drops the transactions after a revision, which must be readable. It also drops the
// content after what the others name, but keeps that up to a position. If it drops no transaction
// and no payload, the state stays as it is.
func (s *State) Truncate(ctx context.Context, revision int64, least replica.Position) error {
	records := &s.records.index
	records.cutAfter(revision)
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
		return nil // otherwise a clone would reuse the last rows, and seem to have diverged
	}
	s.payloads.index.cutAfter(end.Payload)
	err = s.EachPayload(ctx, func(p *replica.Payload) error {
		end.Chunk = max(end.Chunk, p.LastChunk())
		return nil
	})
	end.Chunk = min(end.Chunk, s.Position.Chunk)
	end.Payload = min(end.Payload, s.Position.Payload)
	s.chunks.cutAfter(end.Chunk)
	s.Position, s.Gaps = end, s.Gaps.Before(end.Transaction)
	return err
}
