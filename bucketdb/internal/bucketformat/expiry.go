package bucketformat

import (
	"bytes"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// appendExpiry appends the entries that format 3 adds.
func (b *Batch) appendExpiry(out []byte) []byte {
	entry := []byte{0}
	if b.Abandons {
		entry[0] = 1
	}
	entry = append(appendNumbers(entry, b.Before.Forgets, b.After.Forgets), b.Tip.Forget[:]...)
	if entry = appendNumbers(entry, b.Base.Number); b.Base.Number > 0 {
		entry = append(appendNumbers(entry, b.Base.Packs, b.Base.Swept), b.Base.Snapshot[:]...)
	}
	out = appendEntry(out, entryExpiry, entry)
	if len(b.Moves) > 0 {
		entry = entry[:0]
		row := int64(0)
		for _, m := range b.Moves {
			entry, row = appendPlace(appendNumbers(entry, m.Row-row), m.Location), m.Row
		}
		out = appendEntry(out, entryMoves, entry)
	}
	if len(b.Retired) > 0 {
		entry = entry[:0]
		for _, name := range b.Retired {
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

// expiry decodes one of the entries that format 3 adds.
func (b *Batch) expiry(kind byte, d *decoder) {
	d.bad = len(d.rest) == 0 || b.Expiring == (kind == entryExpiry)
	switch kind {
	case entryExpiry:
		flags := d.byte()
		b.Expiring, b.Abandons, b.Before.Forgets, b.After.Forgets = true, flags == 1, d.uvarint(), d.uvarint()
		copy(b.Tip.Forget[:], d.take(len(b.Tip.Forget)))
		if b.Base.Number = d.uvarint(); b.Base.Number > 0 {
			b.Base.Packs, b.Base.Swept = int64(d.count()), d.uvarint()
			d.digest(&b.Base.Snapshot)
		}
		d.bad = d.bad || flags > 1
	case entryMoves:
		for row := int64(0); len(d.rest) > 0 && !d.bad; {
			row += d.positive()
			b.Moves = append(b.Moves, Move{row, d.place(b.Packs)})
			d.bad = d.bad || row > b.Before.Chunk
		}
	case entryRetired:
		for last := (Name{}); len(d.rest) > 0 && !d.bad; {
			name := Name(d.take(len(last)))
			d.bad = d.bad || name.Compare(last) <= 0
			b.Retired, last = append(b.Retired, name), name
		}
	case entryRemoval:
		var err error
		b.Rows.Removal, err = catalog.DecodeRemoval(d.take(len(d.rest)))
		d.bad = d.bad || err != nil || b.Rows.Removal.ID != b.Tip.Forget
	case entrySnapshot:
		d.digest(&b.Snapshot)
		d.bad = d.bad || b.Snapshot == digest.Digest{} || b.Rows.Removal != nil || len(b.Rows.Payloads)+len(b.Rows.Records) > 0
	}
}

// Compare orders names by their times; those of packs in the log come first.
func (n Name) Compare(other Name) int { return bytes.Compare(n[:], other[:]) }
