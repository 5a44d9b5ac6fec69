package catalog

import (
	"encoding/binary"
	"encoding/hex"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Payload is a published byte sequence.
type Payload struct {
	ID     int64 // row id
	Digest digest.Digest
	Size   int64 // in bytes
	Chunks int64
	// Chunk is the row id of its only chunk, when it has just one.
	Chunk int64
}

func (p *Payload) sum() *rowsum {
	return newRowsum('p').ints(p.ID, p.Size, p.Chunks, p.Chunk).bytes(p.Digest[:])
}

const payloadColumns = `digest, size, chunks, chunk, crc, id`

// scanPayload reads digest, size, chunks, chunk and crc from column i on; the
// caller has set the ID.
func scanPayload(s *sqlite3.Stmt, p *Payload, i int) error {
	digest := s.ColumnRawBlob(i)
	if len(digest) != 32 {
		return corrupt("payload row %d: digest of %d bytes", p.ID, len(digest))
	}
	copy(p.Digest[:], digest)
	p.Size = s.ColumnInt64(i + 1)
	p.Chunks = s.ColumnInt64(i + 2)
	p.Chunk = s.ColumnInt64(i + 3)
	if p.sum().sum() != s.ColumnInt64(i+4) {
		return corrupt("payload row %d: row checksum differs", p.ID)
	}
	return nil
}

// segmentEntries is how many manifest entries one row holds at most, so that
// a manifest of any length is read and written in bounded memory.
const segmentEntries = 1024

// Segment is a run of a payload's manifest.
type Segment struct {
	Start   int64 // offset of its first byte in the payload
	Entries []ChunkRef
}

// End is the offset after the segment's last byte.
func (s *Segment) End() int64 {
	end := s.Start
	for _, e := range s.Entries {
		end += e.Size
	}
	return end
}

// ChunkRef is one chunk of a manifest.
type ChunkRef struct {
	Chunk int64 // row id
	Size  int64 // in bytes
}

func encodeEntries(b []byte, entries []ChunkRef) []byte {
	for _, e := range entries {
		b = binary.AppendUvarint(b, uint64(e.Chunk))
		b = binary.AppendUvarint(b, uint64(e.Size))
	}
	return b
}

func segmentSum(payload, start int64, entries []byte) *rowsum {
	return newRowsum('m').ints(payload, start).bytes(entries)
}

// decodeEntries decodes a manifest row. Sizes are positive and their sum does
// not overflow.
func decodeEntries(b []byte, start int64) ([]ChunkRef, error) {
	entries := make([]ChunkRef, 0, min(segmentEntries, len(b)/2))
	end := start
	for len(b) > 0 {
		chunk, n := binary.Uvarint(b)
		if n <= 0 || chunk == 0 || chunk >= uint64(forever) {
			return nil, corrupt("malformed manifest entry")
		}
		b = b[n:]
		size, n := binary.Uvarint(b)
		if n <= 0 || size == 0 || size > uint64(forever-end) {
			return nil, corrupt("malformed manifest entry")
		}
		b = b[n:]
		end += int64(size)
		if len(entries) == segmentEntries {
			return nil, corrupt("manifest row of more than %d entries", segmentEntries)
		}
		entries = append(entries, ChunkRef{int64(chunk), int64(size)})
	}
	return entries, nil
}

// Most payloads are one chunk, and have that chunk's digest. In tables of denseVersion, a
// chunk that is added together with such a payload borrows the digest and its index entry:
// the column has the difference of the two row ids, in decimal. The checksum of the chunk's
// row still covers the digest.
const (
	ownDigest    = `length(digest) = 32`
	selectChunks = `SELECT id, coalesce(lent, digest), offset, size, crc FROM chunk
		LEFT JOIN (SELECT id AS lender, digest AS lent FROM payload)
		ON lender = iif(` + ownDigest + `, NULL, id + CAST(digest AS INTEGER)) `
	chunkByDigest = selectChunks + byDigest + ` AND ` + ownDigest + ` UNION ALL ` +
		selectChunks + `WHERE id = (SELECT chunk FROM payload ` + byDigest + `) AND NOT ` + ownDigest
)

// PutSingle adds a chunk's row, sets its ID, and publishes the payload that is just this chunk.
func (t *Tx) PutSingle(c *Chunk) (err error) {
	p := Payload{Digest: c.Digest, Size: c.Size}
	if c.ID, err = t.nextRow(kindChunk); err != nil {
		return err
	}
	if p.ID, err = t.nextRow(kindPayload); err != nil {
		return err
	}
	if err := t.putBorrower(c, p.ID); err != nil {
		return err
	}
	return t.putPayload(&p, slices.Values([]ChunkRef{{c.ID, c.Size}}))
}

// putBorrower is putChunk for the only chunk of a payload that this Tx is about to publish.
func (t *Tx) putBorrower(c *Chunk, payload int64) error {
	version, err := t.version()
	switch {
	case err != nil:
		return err
	case version < denseVersion:
		return t.putChunk(c, c.Digest[:])
	}
	return t.putChunk(c, strconv.AppendInt(nil, payload-c.ID, 10))
}

// handOverDigest gives the digest of a payload that is about to be removed to the chunk that
// borrows it, if any.
func (t *Tx) handOverDigest(payload int64) error {
	return t.conn.exec(`UPDATE chunk SET digest = (SELECT digest FROM payload WHERE id = ?1)
		WHERE id = (SELECT chunk FROM payload WHERE id = ?1) AND NOT `+ownDigest, payload)
}

// New content is looked up by its digest three times before it has rows, each time on another
// random page of an index. A writer that keeps adding content therefore keeps a Bloom filter of
// all digests in the tables, and does not look up what the filter lacks.
//
// The filter never lacks a digest that the tables have: it is filled by the one writer between two Tx,
// and from then on by each insert, before that commits. Digests that were removed or rolled
// back stay in it, and only cost a look-up.
const (
	// Filling a filter takes about as long as the look-ups for one in filterWorth of its digests.
	// So it is made once this process has added that part of the rows, and at least leastFiltered.
	filterWorth   = 32
	leastFiltered = 512
	// digestsInWord gives 16 bits to a digest, and lets about one in 200 absent ones pass.
	digestsInWord = 4
	// mostFilterWords is 32 MiB. Beyond 16 million digests, more of the absent ones pass.
	mostFilterWords = 4 << 20
)

// digestFilter knows which digests the tables certainly lack. Only lacks is for others than the writer.
type digestFilter struct {
	words atomic.Pointer[filterWords] // nil until it is worth making
	added int64                       // digests, since the filter was last filled
	room  int64                       // how many may be added until it is filled again
}

// filterWords keeps all bits of a digest in one word, which is one access to memory.
type filterWords []atomic.Uint64

// bits returns the word and the bits of a digest, of which the indexes have the first eight bytes.
func (w filterWords) bits(prefix []byte) (*atomic.Uint64, uint64) {
	key := binary.LittleEndian.Uint64(prefix)
	mask := uint64(0)
	for shift := 0; shift < 30; shift += 6 {
		mask |= 1 << (key >> shift & 63)
	}
	return &w[(key>>32)%uint64(len(w))], mask
}

func (w filterWords) add(prefix []byte) {
	word, mask := w.bits(prefix)
	word.Or(mask)
}

// add notes the digest of a row that is being inserted.
func (f *digestFilter) add(d digest.Digest) {
	f.added++
	if w := f.words.Load(); w != nil {
		w.add(d[:])
	}
}

// lacks reports whether no chunk and no payload has a digest. False says nothing.
func (f *digestFilter) lacks(d digest.Digest) bool {
	w := f.words.Load()
	if w == nil {
		return false
	}
	word, mask := w.bits(d[:])
	return word.Load()&mask != mask
}

// refill makes the filter when that has become worth it, and a larger one when it is full. It is
// called before a Tx begins. After an error there is none: the look-ups will meet the error.
func (f *digestFilter) refill(c *conn) {
	if f.added < max(leastFiltered, f.room) {
		return
	}
	rows, err := c.number(`SELECT max(coalesce((SELECT max(id) FROM chunk), 0), coalesce((SELECT max(id) FROM payload), 0))`)
	if err != nil || f.added < rows/filterWorth {
		return
	}
	f.added = 0
	f.room = max(2*rows, 64<<10)
	words := make(filterWords, min((rows+f.room)/digestsInWord, mostFilterWords))
	err = c.query(`SELECT substr(digest, 1, 8) FROM payload UNION ALL SELECT substr(digest, 1, 8) FROM chunk WHERE `+ownDigest,
		func(s *sqlite3.Stmt) (bool, error) {
			if prefix := s.ColumnRawBlob(0); len(prefix) == 8 {
				words.add(prefix)
			}
			return true, nil
		})
	if err != nil {
		f.words.Store(nil)
		return
	}
	f.words.Store(&words)
}

// Lacks reports, without a read, whether the latest state certainly has no chunk and no payload of a
// digest. False says nothing.
func (c *Catalog) Lacks(d digest.Digest) bool { return c.digests.lacks(d) }

// Payload is [View.Payload] without the look-ups whose answer the Tx knows.
func (t *Tx) Payload(d digest.Digest) (p Payload, found bool, err error) {
	if p, found = t.published[d]; found || t.digests != nil && t.digests.lacks(d) {
		return p, found, nil
	}
	return t.View.Payload(d)
}

// ChunkByDigest is [View.ChunkByDigest] without the look-ups that cannot find anything.
func (t *Tx) ChunkByDigest(d digest.Digest) (c Chunk, found bool, err error) {
	if t.digests != nil && t.digests.lacks(d) {
		return c, false, nil
	}
	return t.View.ChunkByDigest(d)
}

// settingTemporary, followed by a digest in hexadecimal, names the setting that marks a
// payload as published only to become part of another.
const settingTemporary = "temporary/"

func temporaryName(d digest.Digest) string { return settingTemporary + hex.EncodeToString(d[:]) }

// SetTemporary marks a payload as temporary, or removes the mark.
func (t *Tx) SetTemporary(d digest.Digest, temporary bool) error {
	name := temporaryName(d)
	if temporary {
		return t.SetSetting(name, "1")
	}
	return t.RemoveSetting(name)
}

// IsTemporary reports whether a payload is marked as temporary.
func (v *View) IsTemporary(d digest.Digest) (bool, error) {
	value, err := v.Setting(temporaryName(d))
	return value != "", err
}

// Temporaries returns the digests that are marked as temporary.
func (v *View) Temporaries() (all []digest.Digest, err error) {
	err = v.Settings(settingTemporary, func(name, _ string) error {
		d, err := hex.DecodeString(name)
		if err != nil || len(d) != len(digest.Digest{}) {
			return corrupt("setting %q: is no digest", settingTemporary+name)
		}
		all = append(all, digest.Digest(d))
		return nil
	})
	return all, err
}

// NamedSince reports whether a file got a payload, or changed while it had it, at or after
// a revision.
func (v *View) NamedSince(payload, revision int64) (bool, error) {
	named := false
	err := v.conn.query(`SELECT 1 FROM node WHERE payload = ?1 AND revision >= ?2
		UNION ALL SELECT 1 FROM version WHERE payload = ?1 AND revision >= ?2`,
		func(*sqlite3.Stmt) (bool, error) { named = true; return false, nil }, payload, revision)
	return named, err
}
