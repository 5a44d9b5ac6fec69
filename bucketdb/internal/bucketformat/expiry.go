package bucketformat

import (
	"bytes"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// appendFormat3Entries appends the entries that only format 3 has: expiry, moves, retired packs, removal and
// snapshot.
func (b *Batch) appendFormat3Entries(out []byte) []byte {
	entry := []byte{0}
	if b.AbandonsChunks {
		entry[0] = 1
	}
	entry = append(appendUvarints(entry, b.Before.Forgets, b.After.Forgets), b.Tip.Forget[:]...)
	if entry = appendUvarints(entry, b.Base.Number); b.Base.Number > 0 {
		entry = append(appendUvarints(entry, b.Base.PackCount, b.Base.TombstonedUpTo), b.Base.Snapshot[:]...)
	}
	out = appendEntry(out, entryExpiry, entry)
	if len(b.Moves) > 0 {
		entry = entry[:0]
		row := int64(0)
		for _, m := range b.Moves {
			entry, row = appendLocation(appendUvarints(entry, m.Row-row), m.Location), m.Row
		}
		out = appendEntry(out, entryMoves, entry)
	}
	if len(b.RetiredPacks) > 0 {
		entry = entry[:0]
		for _, name := range b.RetiredPacks {
			entry = append(entry, name[:]...)
		}
		out = appendEntry(out, entryRetired, entry)
	}
	if b.Rows.Removal != nil {
		out = appendEntry(out, entryRemoval, catalog.AppendRemoval(entry[:0], b.Rows.Removal))
	}
	if b.Snapshot != (digest.Digest{}) {
		out = appendEntry(out, entrySnapshot, b.Snapshot[:])
	}
	return out
}

// decodeFormat3Entry decodes into b one of the entry types that only format 3 has.
func (b *Batch) decodeFormat3Entry(kind byte, d *decoder) {
	d.failed = len(d.remaining) == 0 || b.IsFormat3 == (kind == entryExpiry)
	switch kind {
	case entryExpiry:
		flags := d.byte()
		b.IsFormat3, b.AbandonsChunks, b.Before.Forgets, b.After.Forgets = true, flags == 1, d.uvarint(), d.uvarint()
		copy(b.Tip.Forget[:], d.take(len(b.Tip.Forget)))
		if b.Base.Number = d.uvarint(); b.Base.Number > 0 {
			b.Base.PackCount, b.Base.TombstonedUpTo = int64(d.count()), d.uvarint()
			d.digest(&b.Base.Snapshot)
		}
		d.failed = d.failed || flags > 1
	case entryMoves:
		for row := int64(0); len(d.remaining) > 0 && !d.failed; {
			row += d.positiveUvarint()
			b.Moves = append(b.Moves, Move{row, d.location(b.Packs)})
			d.failed = d.failed || row > b.Before.Chunk
		}
	case entryRetired:
		for last := (PackName{}); len(d.remaining) > 0 && !d.failed; {
			name := PackName(d.take(len(last)))
			d.failed = d.failed || name.Compare(last) <= 0
			b.RetiredPacks, last = append(b.RetiredPacks, name), name
		}
	case entryRemoval:
		var err error
		b.Rows.Removal, err = catalog.DecodeRemoval(d.take(len(d.remaining)))
		d.failed = d.failed || err != nil || b.Rows.Removal.ID != b.Tip.Forget
	case entrySnapshot:
		d.digest(&b.Snapshot)
		d.failed = d.failed || b.Snapshot == digest.Digest{} || b.Rows.Removal != nil || len(b.Rows.Payloads)+len(b.Rows.Records) > 0
	}
}

// Compare orders pack names by their timestamps. Names of embedded packs come first.
func (n PackName) Compare(other PackName) int { return bytes.Compare(n[:], other[:]) }
