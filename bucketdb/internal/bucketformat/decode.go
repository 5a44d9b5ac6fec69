package bucketformat

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"time"

	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/chunk"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Decode decodes the object of a batch. It does not validate the embedded pack. The
// error wraps ErrCorrupt, or ErrNewer for data written by a newer version.
func Decode(object []byte) (*Batch, error) {
	if len(object) > MaxBatchSize {
		return nil, corruptErrorf("%d bytes, more than a batch can have", len(object))
	}
	pack, b, err := splitEmbeddedPack(object)
	if err != nil {
		return nil, err
	}
	if len(b) < batchHeaderSize+sha256.Size || string(b[:3]) != batchMagic[:3] {
		return nil, corruptErrorf("no batch")
	}
	if b[3] != batchMagic[3] {
		return nil, ErrNewer
	}
	body, end := b[:len(b)-sha256.Size], b[len(b)-sha256.Size:]
	if sum := sha256.Sum256(body); !bytes.Equal(sum[:], end) {
		return nil, corruptErrorf("it does not match its checksum")
	}
	if b[4] != flagsOf(Identity(b[5:])) {
		return nil, ErrNewer
	}
	out, err := decodeBody(body)
	if err != nil {
		return nil, err
	}
	out.EmbeddedPack = pack
	return out, out.validate()
}

// decodeBody decodes a batch from its bytes without the checksum. The caller has checked the magic and the flags.
func decodeBody(body []byte) (*Batch, error) {
	out := new(Batch)
	d := decoder{remaining: body[5:]}
	copy(out.Identity[:], d.take(16))
	out.Number = d.int()
	d.digest(&out.Previous)
	copy(out.Writer[:], d.take(16))
	copy(out.Nonce[:], d.take(16))
	out.Time = time.Unix(0, int64(binary.LittleEndian.Uint64(d.take(8)))).UTC()
	out.Before, out.After = d.position(), d.position()
	d.digest(&out.Tip.Record)
	d.digest(&out.Tip.Chunk)
	d.digest(&out.Tip.Payload)
	if err := out.decodeEntries(&d); err != nil {
		return nil, err
	}
	if d.failed {
		return nil, corruptErrorf("malformed entry")
	}
	return out, nil
}

// decodeEntries decodes the typed entries that follow the batch's header into b. Malformed input sets d.failed.
func (b *Batch) decodeEntries(d *decoder) error {
	last := byte(entryPack)
	payload := b.Before.Payload // row id of the previous payload, since ids are stored as deltas
	for len(d.remaining) > 0 && !d.failed {
		kind := d.byte()
		entry := decoder{remaining: d.take(d.count())}
		if d.failed {
			break
		}
		if kind > entrySnapshot {
			return ErrNewer
		}
		if kind < last || kind == last && (kind == entryChunks || kind >= entryHorizon) {
			return corruptErrorf("entries out of order")
		}
		last = kind
		switch kind {
		case entryPack:
			var p PackRef
			copy(p.Name[:], entry.take(16))
			p.Size = entry.positiveUvarint()
			b.Packs = append(b.Packs, p)
		case entryChunks:
			b.decodeChunks(&entry)
		case entryPayload:
			p := entry.payload(payload, b.After)
			b.Rows.Payloads = append(b.Rows.Payloads, p)
			payload = p.Row
		case entryTransaction:
			record := entry.take(len(entry.remaining))
			t, err := catalog.DecodeRecord(record)
			if err != nil {
				return corruptErrorf("transaction: %v", err)
			}
			b.Rows.Records = append(b.Rows.Records, replica.Record{ID: t.ID, Bytes: bytes.Clone(record)})
		case entryHorizon:
			b.Horizon = entry.positiveUvarint()
			entry.failed = entry.failed || b.Horizon >= 1<<48 // a ULID's timestamp has 48 bits
		default:
			b.decodeFormat3Entry(kind, &entry)
		}
		d.failed = d.failed || entry.failed || len(entry.remaining) > 0
	}
	return nil
}

// decodeChunks decodes an entry of type entryChunks into b.Rows.Chunks and b.Locations.
func (b *Batch) decodeChunks(d *decoder) {
	n := d.count()
	const least = 1 + 32 + 5 // smallest size of an encoded chunk, in bytes
	if n == 0 || n > len(d.remaining)/least {
		d.failed = true
		return
	}
	b.Rows.Chunks = make([]replica.Chunk, 0, n)
	b.Locations = make([]Location, 0, n)
	row := b.Before.Chunk
	for i := 0; i < n && !d.failed; i++ {
		var c replica.Chunk
		row += d.positiveUvarint()
		c.Row = row
		d.digest(&c.Digest)
		c.Size = d.positiveUvarint()
		p := d.location(b.Packs)
		d.failed = d.failed || row > b.After.Chunk || !p.isValidForSize(c.Size)
		b.Rows.Chunks, b.Locations = append(b.Rows.Chunks, c), append(b.Locations, p)
	}
}

// location decodes a chunk's location, which must lie within one of packs.
func (d *decoder) location(packs []PackRef) Location {
	p := Location{d.count(), d.positiveUvarint(), d.positiveUvarint(), Codec(d.byte())}
	d.failed = d.failed || p.Pack >= len(packs) || p.Codec >= codecCount || p.Offset > packs[p.Pack].Size-p.StoredSize
	return p
}

// isValidForSize reports whether the location's codec and stored size are possible for a chunk of size bytes.
func (p *Location) isValidForSize(size int64) bool {
	return size <= chunk.Max && (p.Codec == Raw && p.StoredSize == size || p.Codec != Raw && p.StoredSize < size)
}

// payload decodes a payload whose row id is stored as a delta from after. Neither the payload nor its chunks may
// lie beyond position end.
func (d *decoder) payload(after int64, end replica.Position) replica.Payload {
	p := replica.Payload{Row: after + d.positiveUvarint()}
	d.digest(&p.Digest)
	p.Size = d.uvarint()
	size := int64(0)
	for len(d.remaining) > 0 && !d.failed {
		e := replica.ChunkRef{Chunk: d.positiveUvarint(), Size: d.positiveUvarint()}
		size += e.Size
		d.failed = d.failed || e.Size > chunk.Max || e.Chunk > end.Chunk
		p.Entries = append(p.Entries, e)
	}
	d.failed = d.failed || size != p.Size || p.Row > end.Payload
	return p
}

// validate returns an error if the parts of a decoded batch contradict each other.
func (b *Batch) validate() error {
	if b.Number < 1 || (b.Number == 1) != (b.Previous == digest.Digest{}) {
		return corruptErrorf("number %d", b.Number)
	}
	for i, p := range b.Packs {
		if n, own := p.Name.EmbeddingBatch(); own && (i > 0 || n != b.Number || p.Size != int64(len(b.EmbeddedPack))) {
			return corruptErrorf("it names a pack in the log that is not its own")
		}
	}
	if b.EmbeddedPack != nil && (len(b.Packs) == 0 || b.Packs[0].Name != EmbeddedPackName(b.Number)) {
		return corruptErrorf("a pack that it does not name")
	}
	if b.Base.Number >= b.Number || b.Base.TombstonedUpTo > b.Base.Number {
		return corruptErrorf("its base is batch %d", b.Base.Number)
	}
	return b.validateRows()
}

// validateRows returns an error if the batch's rows contradict its Before and After positions.
func (b *Batch) validateRows() error {
	if b.Before.Transaction > b.After.Transaction || b.Before.Chunk > b.After.Chunk || b.Before.Payload > b.After.Payload || b.Before.Forgets > b.After.Forgets {
		return corruptErrorf("it ends before it begins")
	}
	if b.Before.Forgets != b.After.Forgets && b.Rows.Removal == nil && b.Snapshot == (digest.Digest{}) {
		return corruptErrorf("it counts a forget that it does not have")
	}
	id := b.Before.Transaction
	for _, r := range b.Rows.Records {
		if r.ID <= id {
			return corruptErrorf("transaction %d after %d", r.ID, id)
		}
		id = r.ID
	}
	if id > b.After.Transaction {
		return corruptErrorf("transaction %d lies beyond its end, %d", id, b.After.Transaction)
	}
	return nil
}

// decoder consumes values from the front of a byte slice. After the first malformed value, failed remains true.
type decoder struct {
	remaining []byte
	failed    bool
}

// take consumes and returns the next n bytes. If fewer remain, it sets d.failed and returns zeros.
func (d *decoder) take(n int) []byte {
	if d.failed || n < 0 || n > len(d.remaining) {
		d.failed, d.remaining = true, nil
		return make([]byte, min(max(n, 0), 64))
	}
	out := d.remaining[:n]
	d.remaining = d.remaining[n:]
	return out
}

func (d *decoder) byte() byte { return d.take(1)[0] }

func (d *decoder) digest(to *digest.Digest) { copy(to[:], d.take(len(to))) }

// maxNumber is the largest integer that the decoder accepts, so that sums do not overflow.
const maxNumber = 1<<62 - 1

// checkRange returns v as an int64, or sets d.failed if v exceeds maxNumber.
func (d *decoder) checkRange(v uint64) int64 {
	if v > maxNumber {
		d.failed = true
		return 0
	}
	return int64(v)
}

func (d *decoder) int() int64 { return d.checkRange(binary.LittleEndian.Uint64(d.take(8))) }

func (d *decoder) position() replica.Position {
	return replica.Position{Transaction: d.int(), Chunk: d.int(), Payload: d.int()}
}

func (d *decoder) uvarint() int64 {
	v, n := binary.Uvarint(d.remaining)
	if n <= 0 || n > 1 && d.remaining[n-1] == 0 { // reject padded varints, so that each number has only one encoding
		d.failed = true
		return 0
	}
	d.take(n)
	return d.checkRange(v)
}

// positiveUvarint decodes a uvarint that must be at least one.
func (d *decoder) positiveUvarint() int64 {
	v := d.uvarint()
	d.failed = d.failed || v == 0
	return v
}

// count decodes a uvarint that is a length, an index or a number of items. It must not exceed MaxBatchSize.
func (d *decoder) count() int {
	v := d.uvarint()
	if v > MaxBatchSize {
		d.failed = true
		return 0
	}
	return int(v)
}
