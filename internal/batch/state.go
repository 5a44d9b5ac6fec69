package batch

import (
	"maps"
	"slices"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/digest"
	"github.com/stardustdb/stardust/internal/replica"
)

// State is a database's rows, in memory, and where the bytes of its chunks lie. It takes a few
// hundred bytes for each version of a file.
type State struct {
	Position replica.Position
	Forget   catalog.ForgetID
	Chunks   map[int64]*Chunk // by row, those that are Forgotten too
	Payloads map[int64]*replica.Payload
	Records  map[int64][]byte
	Gaps     catalog.Gaps
	Packs    map[Name]int64 // the sizes of those that are not retired
}

// Chunk is a chunk of a State. Its Pack is zero in the state of a file.
type Chunk struct {
	replica.Chunk
	Pack           Name
	Offset, Stored int64
	Codec          Codec
	// Forgotten says that only an earlier state has it.
	Forgotten bool
}

// NewState returns the state before the first batch.
func NewState() *State {
	return &State{Chunks: make(map[int64]*Chunk), Payloads: make(map[int64]*replica.Payload), Records: make(map[int64][]byte), Packs: make(map[Name]int64)}
}

// Add adds rows, whose chunks have no places.
func (s *State) Add(rows *replica.Rows) {
	for _, c := range rows.Chunks {
		s.Chunks[c.Row] = &Chunk{Chunk: c}
	}
	for _, p := range rows.Payloads {
		s.Payloads[p.Row] = &p
	}
	for _, r := range rows.Records {
		s.Records[r.ID] = r.Bytes
	}
}

// Rows returns all rows, but for the chunks that are forgotten.
func (s *State) Rows() *replica.Rows {
	rows := new(replica.Rows)
	for _, c := range s.SortedChunks() {
		if !c.Forgotten {
			rows.Chunks = append(rows.Chunks, c.Chunk)
		}
	}
	for _, row := range slices.Sorted(maps.Keys(s.Payloads)) {
		rows.Payloads = append(rows.Payloads, *s.Payloads[row])
	}
	for _, id := range slices.Sorted(maps.Keys(s.Records)) {
		rows.Records = append(rows.Records, replica.Record{ID: id, Bytes: s.Records[id]})
	}
	return rows
}

// SortedChunks returns the chunks, ascending.
func (s *State) SortedChunks() []*Chunk {
	chunks := make([]*Chunk, 0, len(s.Chunks))
	for _, row := range slices.Sorted(maps.Keys(s.Chunks)) {
		chunks = append(chunks, s.Chunks[row])
	}
	return chunks
}

// Has reports whether the state has a chunk.
func (s *State) Has(c replica.Chunk) bool {
	own := s.Chunks[c.Row]
	return own != nil && own.Chunk == c && !own.Forgotten
}

// Apply applies the next batch. If that has a Snapshot, Replace comes next. The error wraps
// ErrCorrupt, and leaves the state unusable.
func (s *State) Apply(b *Batch) error {
	s.Abandon(b)
	if r := b.Rows.Removal; r != nil {
		if err := s.remove(r); err != nil {
			return err
		}
	}
	s.Add(&b.Rows)
	for i, c := range b.Rows.Chunks {
		s.Chunks[c.Row].place(b, b.Places[i])
	}
	s.Position, s.Forget = b.After, b.Tip.Forget
	return s.ApplyMoves(b)
}

// Abandon is the part of Apply that drops the chunks of a push that did not finish.
func (s *State) Abandon(b *Batch) {
	if b.Abandons {
		maps.DeleteFunc(s.Chunks, func(row int64, _ *Chunk) bool { return row > b.Before.Chunk })
		s.Position.Chunk = min(s.Position.Chunk, b.Before.Chunk)
	}
}

// ApplyMoves is the part of Apply that leaves the rows as they are.
func (s *State) ApplyMoves(b *Batch) error {
	for _, p := range b.Packs {
		s.Packs[p.Name] = p.Size
	}
	for _, m := range b.Moves {
		c := s.Chunks[m.Row]
		if c == nil {
			continue // it was forgotten before the base
		}
		if !m.fits(c.Size) {
			return corrupt("it moves chunk %v to a place of another size", c.Digest)
		}
		c.place(b, m.Place)
	}
	for _, name := range b.Retired {
		delete(s.Packs, name)
	}
	return nil
}

func (c *Chunk) place(b *Batch, at Place) {
	c.Pack, c.Offset, c.Stored, c.Codec = b.Packs[at.Pack].Name, at.Offset, at.Stored, at.Codec
}

func (s *State) remove(r *replica.Removal) error {
	for _, row := range r.Chunks {
		if c := s.Chunks[row]; c != nil {
			c.Forgotten = true
		}
	}
	for _, row := range r.Payloads {
		delete(s.Payloads, row)
	}
	for i := range r.Edits {
		e := &r.Edits[i]
		if e.Gone {
			delete(s.Records, e.Transaction)
			continue
		}
		t, err := catalog.DecodeRecord(s.Records[e.Transaction])
		if err != nil {
			return corrupt("it changes transaction %d, which is not there", e.Transaction)
		}
		t.Facts = e.Apply(t.Facts)
		s.Records[t.ID] = catalog.AppendRecord(nil, t)
	}
	s.Gaps = r.Gaps
	return nil
}

// Replace takes the rows of a file's state in place of its own. It must have all their chunks.
func (s *State) Replace(with *State) error {
	if with.Position != s.Position || with.Forget != s.Forget {
		return corrupt("its snapshot ends elsewhere")
	}
	for row, c := range with.Chunks {
		if own := s.Chunks[row]; own == nil || own.Chunk != c.Chunk {
			return corrupt("its snapshot has chunk %v, which the log lacks", c.Digest)
		}
	}
	for row, c := range s.Chunks {
		c.Forgotten = with.Chunks[row] == nil
	}
	s.Payloads, s.Records, s.Gaps = with.Payloads, with.Records, with.Gaps
	return nil
}

// DropForgotten drops the chunks that are forgotten, and the packs that are left without any.
func (s *State) DropForgotten() {
	maps.DeleteFunc(s.Chunks, func(_ int64, c *Chunk) bool { return c.Forgotten })
	used := make(map[Name]bool, len(s.Packs))
	for _, c := range s.Chunks {
		used[c.Pack] = true
	}
	maps.DeleteFunc(s.Packs, func(name Name, _ int64) bool { return !used[name] })
}

// Check returns an error that wraps ErrCorrupt if a row refers to what is not there.
func (s *State) Check() error {
	for _, c := range s.Chunks {
		if _, there := s.Packs[c.Pack]; !there && !c.Forgotten {
			return corrupt("chunk %v lies in a pack that is retired", c.Digest)
		}
	}
	published := make(map[digest.Digest]bool, len(s.Payloads))
	for _, p := range s.Payloads {
		published[p.Digest] = true
		for _, e := range p.Entries {
			if c := s.Chunks[e.Chunk]; c == nil || c.Forgotten || c.Size != e.Size {
				return corrupt("payload %v lists chunk number %d, which is not there", p.Digest, e.Chunk)
			}
		}
	}
	for id := range s.Records {
		for d := range s.named(id) {
			if !published[d] {
				return corrupt("transaction %d names payload %v, which is not there", id, d)
			}
		}
	}
	return nil
}

// named yields the payloads that a transaction names.
func (s *State) named(id int64) func(yield func(digest.Digest) bool) {
	return func(yield func(digest.Digest) bool) {
		t, err := catalog.DecodeRecord(s.Records[id])
		if err != nil {
			return // decoders let no such record in
		}
		for i := range t.Facts {
			if v := &t.Facts[i].Value; v.Kind == catalog.DigestValue && !yield(v.Digest) {
				return
			}
		}
	}
}

// LastNamed returns the row of the last payload that a transaction names, or zero.
func (s *State) LastNamed() (last int64) {
	named := make(map[digest.Digest]bool)
	for id := range s.Records {
		for d := range s.named(id) {
			named[d] = true
		}
	}
	for row, p := range s.Payloads {
		if named[p.Digest] {
			last = max(last, row)
		}
	}
	return last
}

// Truncate drops the transactions after a revision, which must be readable, and the content
// after what the others name and after a position.
func (s *State) Truncate(revision int64, least replica.Position) {
	maps.DeleteFunc(s.Records, func(id int64, _ []byte) bool { return id > revision })
	end := replica.Position{Chunk: least.Chunk, Payload: max(least.Payload, s.LastNamed()), Forgets: s.Position.Forgets}
	for id := range s.Records {
		end.Transaction = max(end.Transaction, id)
	}
	maps.DeleteFunc(s.Payloads, func(row int64, _ *replica.Payload) bool { return row > end.Payload })
	for _, p := range s.Payloads {
		for _, e := range p.Entries {
			end.Chunk = max(end.Chunk, e.Chunk)
		}
	}
	end.Chunk, end.Payload = min(end.Chunk, s.Position.Chunk), min(end.Payload, s.Position.Payload)
	maps.DeleteFunc(s.Chunks, func(row int64, _ *Chunk) bool { return row > end.Chunk })
	s.Position, s.Gaps = end, s.Gaps.Before(end.Transaction)
}
