package bucketformat

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"math"
	"slices"

	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// State is a database's rows, and where the bytes of its chunks lie. It keeps 64 bytes in memory
// for each chunk, and 16 for each payload and transaction; the rest is in a [spool.Spool]. Methods
// that only read may be called concurrently. It implements [replica.Reader].
type State struct {
	Position replica.Position
	Forget   catalog.ForgetID
	Gaps     catalog.Gaps
	Packs    map[Name]int64 // the sizes of those that are not retired

	chunks   list[chunkRow] // the forgotten ones too
	payloads *table
	records  *table

	// Rows of chunks name their packs by an index.
	packNames   []Name
	packIndexes map[Name]uint32
}

// Chunk is a chunk with its place. Its Pack is zero in the state of a file.
type Chunk struct {
	replica.Chunk
	Pack           Name
	Offset, Stored int64
	Codec          Codec
	// Forgotten says that only an earlier state has it.
	Forgotten bool
}

// chunkRow is a Chunk in fewer bytes.
type chunkRow struct {
	row, offset        int64
	digest             digest.Digest
	size, stored, pack uint32
	codec              Codec
	forgotten          bool
}

func (c chunkRow) id() int64 { return c.row }

func (c *chunkRow) bare() replica.Chunk {
	return replica.Chunk{Row: c.row, Digest: c.digest, Size: int64(c.size)}
}

// NewState returns the state before the first batch.
func NewState() *State {
	return &State{Packs: make(map[Name]int64), payloads: newTable(), records: newTable(), packIndexes: make(map[Name]uint32)}
}

// ReadState returns the rows of a file up to a position, without Forget and Gaps.
func ReadState(ctx context.Context, file replica.Reader, at replica.Position) (*State, error) {
	s := NewState()
	s.Position = at
	errChunks := replica.ChunksOf(ctx, file, 0, at.Chunk).Each(func(c *replica.Chunk) error {
		s.chunks.add(s.compress(Chunk{Chunk: *c}))
		return nil
	})
	errPayloads := replica.PayloadsOf(ctx, file, 0, at.Payload).Each(func(p *replica.Payload) error {
		s.AddPayload(p)
		return nil
	})
	errRecords := replica.RecordsOf(ctx, file, 0, at.Transaction).Each(func(r *replica.Record) error {
		s.AddRecord(*r)
		return nil
	})
	return s, cmp.Or(errChunks, errPayloads, errRecords)
}

// AddPayload adds a payload after all others.
func (s *State) AddPayload(p *replica.Payload) { s.payloads.add(p.Row, appendPayload(nil, p, 0)) }

// AddRecord adds a transaction after all others.
func (s *State) AddRecord(r replica.Record) { s.records.add(r.ID, r.Bytes) }

func (s *State) compress(c Chunk) chunkRow {
	pack, known := s.packIndexes[c.Pack]
	if !known {
		pack = uint32(len(s.packNames))
		s.packIndexes[c.Pack] = pack
		s.packNames = append(s.packNames, c.Pack)
	}
	return chunkRow{c.Row, c.Offset, c.Digest, uint32(c.Size), uint32(c.Stored), pack, c.Codec, c.Forgotten}
}

func (s *State) expand(c *chunkRow) Chunk {
	return Chunk{c.bare(), s.packNames[c.pack], c.offset, int64(c.stored), c.codec, c.forgotten}
}

// Chunk returns the chunk of a row, which may be forgotten.
func (s *State) Chunk(row int64) (c Chunk, found bool) {
	if own := s.chunks.find(row); own != nil {
		return s.expand(own), true
	}
	return c, false
}

// SetChunk replaces the chunk of c's row, which the state must have.
func (s *State) SetChunk(c Chunk) { *s.chunks.find(c.Row) = s.compress(c) }

// AllChunks yields the chunks, ascending, the forgotten ones too.
func (s *State) AllChunks() iter.Seq[Chunk] {
	return func(yield func(Chunk) bool) {
		for c := range s.chunks.all() {
			if !yield(s.expand(c)) {
				return
			}
		}
	}
}

// Chunks implements replica.Reader. It leaves out the forgotten ones.
func (s *State) Chunks(ctx context.Context, after, last int64, limit int) (page []replica.Chunk, _ error) {
	for c := range s.chunks.between(after, last) {
		if len(page) == limit {
			break
		}
		if !c.forgotten {
			page = append(page, c.bare())
		}
	}
	return page, ctx.Err()
}

// Payloads implements replica.Reader.
func (s *State) Payloads(ctx context.Context, after, last int64, limit int) (page []replica.Payload, _ error) {
	for r := range s.payloads.index.between(after, last) {
		if limit <= 0 {
			break
		}
		data, err := s.payloads.read(r)
		if err != nil {
			return nil, err
		}
		d := decoder{rest: data}
		p := d.payload(0, replica.Position{Chunk: largest, Payload: largest})
		page = append(page, p)
		limit -= 1 + len(p.Entries)
	}
	return page, ctx.Err()
}

// Records implements replica.Reader.
func (s *State) Records(ctx context.Context, after, last int64, limit int) (page []replica.Record, _ error) {
	for r := range s.records.index.between(after, last) {
		if limit <= 0 {
			break
		}
		data, err := s.records.read(r)
		if err != nil {
			return nil, err
		}
		page = append(page, replica.Record{ID: r.row, Bytes: data})
		limit -= len(data)
	}
	return page, ctx.Err()
}

// HasRecord reports whether the state has a transaction.
func (s *State) HasRecord(id int64) bool { return s.records.index.find(id) != nil }

// Count returns how many payloads and transactions the state has beyond a position.
func (s *State) Count(after replica.Position) (payloads, transactions int64) {
	p, r := &s.payloads.index, &s.records.index
	return int64(p.size - p.after(after.Payload)), int64(r.size - r.after(after.Transaction))
}

// EachPayload calls fn with the payloads, ascending, until it fails.
func (s *State) EachPayload(ctx context.Context, fn func(*replica.Payload) error) error {
	return replica.PayloadsOf(ctx, s, 0, math.MaxInt64).Each(fn)
}

// EachTransaction calls fn with the transactions, ascending, until it fails.
func (s *State) EachTransaction(ctx context.Context, fn func(*catalog.Transaction) error) error {
	return replica.RecordsOf(ctx, s, 0, math.MaxInt64).Each(func(r *replica.Record) error {
		t, err := catalog.DecodeRecord(r.Bytes)
		if err != nil {
			return err
		}
		return fn(t)
	})
}

// eachNamed calls fn with each payload that a transaction names, until it fails.
func (s *State) eachNamed(ctx context.Context, fn func(transaction int64, payload digest.Digest) error) error {
	return s.EachTransaction(ctx, func(t *catalog.Transaction) (err error) {
		for i := 0; i < len(t.Facts) && err == nil; i++ {
			if v := &t.Facts[i].Value; v.Kind == catalog.DigestValue {
				err = fn(t.ID, v.Digest)
			}
		}
		return err
	})
}

// LastNamed implements replica.Reader.
func (s *State) LastNamed(ctx context.Context) (last int64, err error) {
	var named digestSet
	err = s.eachNamed(ctx, func(_ int64, d digest.Digest) error {
		named.add(d)
		return nil
	})
	if err != nil {
		return 0, err
	}
	slices.Sort(named)
	err = s.EachPayload(ctx, func(p *replica.Payload) error {
		if named.has(p.Digest) {
			last = p.Row
		}
		return nil
	})
	return last, err
}

// PayloadsWhere returns a function that tells the payloads for which a condition holds.
func (s *State) PayloadsWhere(ctx context.Context, holds func(*replica.Payload) (bool, error)) (func(digest.Digest) bool, error) {
	set := make(digestSet, 0, s.payloads.index.size)
	err := s.EachPayload(ctx, func(p *replica.Payload) error {
		ok, err := holds(p)
		if ok {
			set.add(p.Digest)
		}
		return err
	})
	slices.Sort(set)
	return set.has, err
}

// Check returns an error that wraps ErrCorrupt if a row refers to what is not there.
func (s *State) Check(ctx context.Context) error {
	for c := range s.chunks.all() {
		if _, there := s.Packs[s.packNames[c.pack]]; !there && !c.forgotten {
			return corrupt("chunk %v lies in a pack that is retired", c.digest)
		}
	}
	published, err := s.PayloadsWhere(ctx, func(p *replica.Payload) (bool, error) {
		for _, e := range p.Entries {
			if c := s.chunks.find(e.Chunk); c == nil || c.forgotten || int64(c.size) != e.Size {
				return false, corrupt("payload %v lists chunk number %d, which is not there", p.Digest, e.Chunk)
			}
		}
		return true, nil
	})
	if err != nil {
		return err
	}
	return s.eachNamed(ctx, func(id int64, d digest.Digest) error {
		if !published(d) {
			return corrupt("transaction %d names payload %v, which is not there", id, d)
		}
		return nil
	})
}

// PackUse is a pack and what a state has in it.
type PackUse struct {
	PackRef
	Rows []int64 // of its chunks, the forgotten ones too, ascending
}

// PackUses returns the packs that are not retired, by name.
func (s *State) PackUses() []*PackUse {
	byName := make(map[Name]*PackUse, len(s.Packs))
	var all []*PackUse
	for _, name := range slices.SortedFunc(maps.Keys(s.Packs), Name.Compare) {
		byName[name] = &PackUse{PackRef: PackRef{name, s.Packs[name]}}
		all = append(all, byName[name])
	}
	for c := range s.chunks.all() {
		if use := byName[s.packNames[c.pack]]; use != nil {
			use.Rows = append(use.Rows, c.row)
		}
	}
	return all
}

// ChunksIn returns the chunks of a pack, in the order in which they lie there.
func (s *State) ChunksIn(use *PackUse) []Chunk {
	chunks := make([]Chunk, 0, len(use.Rows))
	for _, row := range use.Rows {
		if c, found := s.Chunk(row); found {
			chunks = append(chunks, c)
		}
	}
	slices.SortFunc(chunks, func(a, b Chunk) int { return cmp.Compare(a.Offset, b.Offset) })
	return chunks
}
