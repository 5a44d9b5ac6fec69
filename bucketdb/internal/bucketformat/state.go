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

// State holds all rows of a database, and the locations of its chunks. It keeps 64 bytes in memory for each chunk,
// and 16 for each payload and transaction; the rest is in a [spool.Spool]. Methods that only read may be called
// concurrently. It implements [replica.Reader].
type State struct {
	Position replica.Position
	Forget   catalog.ForgetID
	Gaps     catalog.Gaps
	Packs    map[PackName]int64 // size in bytes of each pack that is not retired

	chunks   pagedList[chunkRow] // includes forgotten chunks
	payloads *spooledTable
	records  *spooledTable

	// To save memory, a chunkRow refers to its pack by an index into packNames. packIndexes is the reverse mapping.
	packNames   []PackName
	packIndexes map[PackName]uint32
}

// Chunk is a chunk's row together with its location in a pack. Pack is zero in a State that was read from a file.
type Chunk struct {
	replica.Chunk
	Pack               PackName
	Offset, StoredSize int64
	Codec              Codec
	// IsForgotten is true if a forget has removed the chunk, so that only earlier states need it.
	IsForgotten bool
}

// chunkRow is the compact in-memory form of a Chunk.
type chunkRow struct {
	row, offset            int64
	digest                 digest.Digest
	size, storedSize, pack uint32
	codec                  Codec
	isForgotten            bool
}

func (c chunkRow) id() int64 { return c.row }

func (c *chunkRow) withoutLocation() replica.Chunk {
	return replica.Chunk{Row: c.row, Digest: c.digest, Size: int64(c.size)}
}

// NewState returns an empty state, as it is before the first batch.
func NewState() *State {
	return &State{Packs: make(map[PackName]int64), payloads: newSpooledTable(), records: newSpooledTable(), packIndexes: make(map[PackName]uint32)}
}

// ReadState reads a file's rows up to position at into a new State. It leaves Forget and Gaps unset.
func ReadState(ctx context.Context, file replica.Reader, at replica.Position) (*State, error) {
	s := NewState()
	s.Position = at
	errChunks := replica.ChunksOf(ctx, file, 0, at.Chunk).Each(func(c *replica.Chunk) error {
		s.chunks.add(s.toChunkRow(Chunk{Chunk: *c}))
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

// AddPayload appends a payload, whose row id must be the highest so far.
func (s *State) AddPayload(p *replica.Payload) { s.payloads.add(p.Row, appendPayload(nil, p, 0)) }

// AddRecord appends a transaction record, whose id must be the highest so far.
func (s *State) AddRecord(r replica.Record) { s.records.add(r.ID, r.Bytes) }

func (s *State) toChunkRow(c Chunk) chunkRow {
	pack, known := s.packIndexes[c.Pack]
	if !known {
		pack = uint32(len(s.packNames))
		s.packIndexes[c.Pack] = pack
		s.packNames = append(s.packNames, c.Pack)
	}
	return chunkRow{c.Row, c.Offset, c.Digest, uint32(c.Size), uint32(c.StoredSize), pack, c.Codec, c.IsForgotten}
}

func (s *State) fromChunkRow(c *chunkRow) Chunk {
	return Chunk{c.withoutLocation(), s.packNames[c.pack], c.offset, int64(c.storedSize), c.codec, c.isForgotten}
}

// Chunk returns the chunk with that row id, even if it is forgotten.
func (s *State) Chunk(row int64) (c Chunk, found bool) {
	if own := s.chunks.find(row); own != nil {
		return s.fromChunkRow(own), true
	}
	return c, false
}

// SetChunk replaces the chunk with row id c.Row, which must exist in the state.
func (s *State) SetChunk(c Chunk) { *s.chunks.find(c.Row) = s.toChunkRow(c) }

// AllChunks yields all chunks in ascending order of row id, including forgotten chunks.
func (s *State) AllChunks() iter.Seq[Chunk] {
	return func(yield func(Chunk) bool) {
		for c := range s.chunks.all() {
			if !yield(s.fromChunkRow(c)) {
				return
			}
		}
	}
}

// Chunks implements replica.Reader. It omits forgotten chunks.
func (s *State) Chunks(ctx context.Context, after, last int64, limit int) (page []replica.Chunk, _ error) {
	for c := range s.chunks.between(after, last) {
		if len(page) == limit {
			break
		}
		if !c.isForgotten {
			page = append(page, c.withoutLocation())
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
		d := decoder{remaining: data}
		p := d.payload(0, replica.Position{Chunk: maxNumber, Payload: maxNumber})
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

// HasRecord reports whether the state has the transaction with that id.
func (s *State) HasRecord(id int64) bool { return s.records.index.find(id) != nil }

// CountAfter returns how many payloads and transactions the state has beyond a position.
func (s *State) CountAfter(after replica.Position) (payloads, transactions int64) {
	p, r := &s.payloads.index, &s.records.index
	return int64(p.size - p.indexAfter(after.Payload)), int64(r.size - r.indexAfter(after.Transaction))
}

// EachPayload calls fn with each payload in ascending order of row id, and stops at the first error.
func (s *State) EachPayload(ctx context.Context, fn func(*replica.Payload) error) error {
	return replica.PayloadsOf(ctx, s, 0, math.MaxInt64).Each(fn)
}

// EachTransaction calls fn with each transaction in ascending order of id, and stops at the first error.
func (s *State) EachTransaction(ctx context.Context, fn func(*catalog.Transaction) error) error {
	return replica.RecordsOf(ctx, s, 0, math.MaxInt64).Each(func(r *replica.Record) error {
		t, err := catalog.DecodeRecord(r.Bytes)
		if err != nil {
			return err
		}
		return fn(t)
	})
}

// eachPayloadReference calls fn for each reference from a transaction to a payload, and stops at the first error.
func (s *State) eachPayloadReference(ctx context.Context, fn func(transaction int64, payload digest.Digest) error) error {
	return s.EachTransaction(ctx, func(t *catalog.Transaction) (err error) {
		for i := 0; i < len(t.Facts) && err == nil; i++ {
			if v := &t.Facts[i].Value; v.Kind == catalog.DigestValue {
				err = fn(t.ID, v.Digest)
			}
		}
		return err
	})
}

// LastNamed implements replica.Reader. It returns the row id of the last payload that any transaction refers to.
func (s *State) LastNamed(ctx context.Context) (last int64, err error) {
	var named digestSet
	err = s.eachPayloadReference(ctx, func(_ int64, d digest.Digest) error {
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

// PayloadSet collects the payloads for which match returns true, and returns a function that tests a digest for
// membership.
func (s *State) PayloadSet(ctx context.Context, match func(*replica.Payload) (bool, error)) (func(digest.Digest) bool, error) {
	set := make(digestSet, 0, s.payloads.index.size)
	err := s.EachPayload(ctx, func(p *replica.Payload) error {
		ok, err := match(p)
		if ok {
			set.add(p.Digest)
		}
		return err
	})
	slices.Sort(set)
	return set.has, err
}

// Check returns an error that wraps ErrCorrupt if a row refers to a missing pack, chunk or payload.
func (s *State) Check(ctx context.Context) error {
	for c := range s.chunks.all() {
		if _, there := s.Packs[s.packNames[c.pack]]; !there && !c.isForgotten {
			return corruptErrorf("chunk %v lies in a pack that is retired", c.digest)
		}
	}
	published, err := s.PayloadSet(ctx, func(p *replica.Payload) (bool, error) {
		for _, e := range p.Entries {
			if c := s.chunks.find(e.Chunk); c == nil || c.isForgotten || int64(c.size) != e.Size {
				return false, corruptErrorf("payload %v lists chunk number %d, which is not there", p.Digest, e.Chunk)
			}
		}
		return true, nil
	})
	if err != nil {
		return err
	}
	return s.eachPayloadReference(ctx, func(id int64, d digest.Digest) error {
		if !published(d) {
			return corruptErrorf("transaction %d names payload %v, which is not there", id, d)
		}
		return nil
	})
}

// PackUsage is a pack together with the state's chunks that are stored in it.
type PackUsage struct {
	PackRef
	Rows []int64 // row ids of the pack's chunks, ascending, including forgotten chunks
}

// PackUsages returns the usage of each pack that is not retired, sorted by pack name.
func (s *State) PackUsages() []*PackUsage {
	byName := make(map[PackName]*PackUsage, len(s.Packs))
	var all []*PackUsage
	for _, name := range slices.SortedFunc(maps.Keys(s.Packs), PackName.Compare) {
		byName[name] = &PackUsage{PackRef: PackRef{name, s.Packs[name]}}
		all = append(all, byName[name])
	}
	for c := range s.chunks.all() {
		if use := byName[s.packNames[c.pack]]; use != nil {
			use.Rows = append(use.Rows, c.row)
		}
	}
	return all
}

// ChunksIn returns the chunks of a pack, sorted by their offsets in it.
func (s *State) ChunksIn(use *PackUsage) []Chunk {
	chunks := make([]Chunk, 0, len(use.Rows))
	for _, row := range use.Rows {
		if c, found := s.Chunk(row); found {
			chunks = append(chunks, c)
		}
	}
	slices.SortFunc(chunks, func(a, b Chunk) int { return cmp.Compare(a.Offset, b.Offset) })
	return chunks
}
