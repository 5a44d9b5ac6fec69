package catalog

import (
	"slices"
	"strconv"
	"time"

	"github.com/stardustdb/stardust/internal/storage/btree"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// SalvagedRows holds the rows that a salvage has found on individual pages, however it reached the pages. Each row is
// verified by its own checksum, which also identifies its table. A row may be stale, from a page that is now free.
// All rows are held in memory.
type SalvagedRows struct {
	Chunks       map[int64]Chunk
	Payloads     map[int64]Payload
	Manifests    map[int64]map[int64]Segment // by payload and start
	Nodes        map[int64][]Node
	Versions     map[int64][]Version
	Attributes   map[int64][]AttributeRow
	Log          map[int64]*Transaction
	Gaps         Gaps // in no particular order
	RecordCopies []RecordCopy
	// Digests holds the entries found in the digest indexes: for each row id, the digests of the chunk or the
	// payload with that id. Index entries have no checksum of their own, and are verified only by their page's
	// checksum.
	Digests map[int64][]digest.Digest
	// DigestPrefixes holds the entries found in digest indexes that store only the first 8 bytes of each digest, by row
	// id.
	DigestPrefixes map[int64][]DigestPrefix

	chunksWithoutDigest []chunkWithoutDigest
	codec               *recordCodec
}

// chunkWithoutDigest is the row of a chunk that borrows its payload's digest. The row's checksum cannot be verified
// until that digest is known.
type chunkWithoutDigest struct {
	Chunk
	payload, crc int64
}

// DigestPrefix is the first 8 bytes of a digest, which is the part that the digest indexes store.
type DigestPrefix [8]byte

// PrefixOf returns the first 8 bytes of a digest.
func PrefixOf(d digest.Digest) DigestPrefix { return DigestPrefix(d[:]) }

// NewSalvagedRows returns an empty SalvagedRows.
func NewSalvagedRows() *SalvagedRows {
	return &SalvagedRows{
		Chunks: make(map[int64]Chunk), Payloads: make(map[int64]Payload),
		Manifests: make(map[int64]map[int64]Segment), Nodes: make(map[int64][]Node),
		Versions: make(map[int64][]Version), Attributes: make(map[int64][]AttributeRow),
		Log: make(map[int64]*Transaction), Digests: make(map[int64][]digest.Digest),
		DigestPrefixes: make(map[int64][]DigestPrefix),
		codec:          newRecordCodec(),
	}
}

// Add adds a b-tree cell if it is a valid row or digest index entry of a catalog, and ignores it otherwise.
func (r *SalvagedRows) Add(kind btree.Kind, c *btree.Cell) {
	v := rawRow(c.Values)
	if len(v) == 0 {
		return
	}
	if kind == btree.TableLeaf {
		switch {
		case v.hasTypes("-biii"):
			r.addChunk(c.Row, v)
		case v.hasTypes("-biiii"), v.hasTypes("-bii-i"):
			r.addPayload(c.Row, v)
		case v.hasTypes("-ibiii"), v.hasTypes("-ib-ii"):
			r.addNode(c.Row, v)
		case v.hasTypes("-bi"):
			r.addLog(c.Row, v)
		case v.hasTypes("-ibi"):
			found := RecordCopy{c.Row, v[1].Int, slices.Clone(v[2].Blob)}
			if found.checksum() == v.crc() {
				r.RecordCopies = append(r.RecordCopies, found)
			}
		case v.hasTypes("-iii"):
			g := revisionGap{c.Row, v[1].Int, time.Unix(0, v[2].Int).UTC()}
			if g.isValid(v.crc()) {
				r.Gaps = append(r.Gaps, g)
			}
		}
		return
	}
	switch {
	case v.hasTypes("bi"):
		id := v[1].Int
		switch len(v[0].Blob) {
		case len(digest.Digest{}):
			r.Digests[id] = append(r.Digests[id], digest.Digest(v[0].Blob))
		case len(DigestPrefix{}):
			r.DigestPrefixes[id] = append(r.DigestPrefixes[id], DigestPrefix(v[0].Blob))
		}
	case v.hasTypes("iibi"):
		r.addSegment(v)
	case v.hasTypes("iiiiibii"), v.hasTypes("iiiiib-i"):
		r.addVersion(v)
	case v.hasTypes("ibiibi"):
		r.addAttribute(v)
	}
}

// rawRow holds the values of a row, in column order. In a table without row ids, the key columns come first.
type rawRow []btree.Value

// hasTypes reports whether the row's values have the given types, one character per column: - for NULL, i for an
// integer, b for a BLOB.
func (r rawRow) hasTypes(types string) bool {
	if len(r) != len(types) {
		return false
	}
	for i := range r {
		want := btree.Int
		switch types[i] {
		case '-':
			want = btree.Null
		case 'b':
			want = btree.Blob
		}
		if r[i].Type != want {
			return false
		}
	}
	return true
}

func (r rawRow) crc() int64 { return r[len(r)-1].Int }

func (r *SalvagedRows) addChunk(id int64, v rawRow) {
	c := Chunk{ID: id, Offset: v[2].Int}
	if !c.setSizes(v[3].Int) {
		return
	}
	if len(v[1].Blob) == len(c.Digest) {
		if c.Digest = digest.Digest(v[1].Blob); c.checksum().sum() == v.crc() {
			r.Chunks[id] = c
		}
	} else if difference, err := strconv.ParseInt(string(v[1].Blob), 10, 64); err == nil {
		r.chunksWithoutDigest = append(r.chunksWithoutDigest, chunkWithoutDigest{c, id + difference, v.crc()})
	}
}

// ResolveSharedDigests adds the chunks that borrow their payload's digest. Call it after the last Add. records maps
// the offset of each chunk record in the file to its digest. If a payload's row is lost, the digest is taken from
// records, and the payload's row is rebuilt.
func (r *SalvagedRows) ResolveSharedDigests(records map[int64]digest.Digest) {
	for _, b := range r.chunksWithoutDigest {
		p, known := r.Payloads[b.payload]
		if !known {
			p = Payload{ID: b.payload, Digest: records[b.Offset], Size: b.Size, ChunkCount: 1, SingleChunkID: b.ID}
		}
		if b.Digest = p.Digest; b.checksum().sum() == b.crc {
			r.Chunks[b.ID], r.Payloads[p.ID] = b.Chunk, p
		}
	}
	r.chunksWithoutDigest = nil
	for _, p := range r.Payloads { // a lost chunk that borrowed its digest has no index entry, so use its payload's digest
		if _, known := r.Chunks[p.SingleChunkID]; p.ChunkCount == 1 && !known {
			r.Digests[p.SingleChunkID] = slices.Insert(r.Digests[p.SingleChunkID], 0, p.Digest)
		}
	}
}

func (r *SalvagedRows) addPayload(id int64, v rawRow) {
	if len(v[1].Blob) != len(digest.Digest{}) {
		return
	}
	p := Payload{ID: id, Digest: digest.Digest(v[1].Blob), Size: v[2].Int, ChunkCount: v[3].Int, SingleChunkID: v[4].Int}
	if p.checksum().sum() == v.crc() {
		r.Payloads[id] = p
	}
}

func (r *SalvagedRows) addSegment(v rawRow) {
	payload, start, raw := v[0].Int, v[1].Int, v[2].Blob
	if segmentChecksum(payload, start, raw).sum() != v.crc() {
		return
	}
	entries, err := decodeEntries(raw, start)
	if err != nil {
		return
	}
	if r.Manifests[payload] == nil {
		r.Manifests[payload] = make(map[int64]Segment)
	}
	r.Manifests[payload][start] = Segment{start, entries}
}

func (r *SalvagedRows) addNode(entity int64, v rawRow) {
	n := Node{
		Entity: entity, Parent: v[1].Int, Name: string(v[2].Blob),
		File: v[3].Type == btree.Int, Payload: v[3].Int, Revision: v[4].Int,
	}
	if n.checksum().sum() == v.crc() {
		r.Nodes[entity] = append(r.Nodes[entity], n)
	}
}

func (r *SalvagedRows) addVersion(v rawRow) {
	old := Version{
		Entity: v[0].Int, Revision: v[1].Int, Parent: v[4].Int, Name: string(v[5].Blob),
		File: v[6].Type == btree.Int, Payload: v[6].Int, Until: v[2].Int, Removed: v[3].Int != 0,
	}
	if old.checksum().sum() == v.crc() {
		r.Versions[old.Entity] = append(r.Versions[old.Entity], old)
	}
}

func (r *SalvagedRows) addAttribute(v rawRow) {
	entity := v[0].Int
	a := AttributeRow{
		Name: decodeAttributeName(v[1].Blob), Revision: v[2].Int, Until: decodeUntil(v[3].Int),
		Value: appendDecodedValue(nil, v[4].Blob),
	}
	if attributeChecksum(entity, a.Revision, a.Until, a.Name, a.Value).sum() != v.crc() {
		return
	}
	if a.Until == forever {
		a.Until = 0
	}
	r.Attributes[entity] = append(r.Attributes[entity], a)
}

func (r *SalvagedRows) addLog(id int64, v rawRow) {
	if logChecksum(id, v[1].Blob).sum() != v.crc() {
		return
	}
	record, err := r.codec.decompress(v[1].Blob)
	if err != nil {
		return
	}
	if t, err := DecodeRecord(record); err == nil && t.ID == id {
		r.Log[id] = t
	}
}

// LogTableRootPage returns the root page of the transaction log's table, if c is the cell of sqlite_schema that
// describes that table.
func LogTableRootPage(c *btree.Cell) (page int64, found bool) {
	// The columns of sqlite_schema are type, name, tbl_name, rootpage and sql.
	v := c.Values
	if len(v) != 5 || v[3].Type != btree.Int || string(v[0].Blob) != "table" || string(v[1].Blob) != "log" {
		return 0, false
	}
	return v[3].Int, true
}
