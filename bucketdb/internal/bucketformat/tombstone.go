package bucketformat

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

const (
	// A tombstone begins like an embedded pack of a newer version. A release that knows only format 2 therefore
	// asks for an upgrade. With a separate magic, that release would report damage.
	tombstoneMagic = "SDp\x02"
	// TombstoneSize is the size of a tombstone in bytes. Every batch is larger.
	TombstoneSize = 4 + 8 + 32 + 4*8 + 8 + 8 + 8
)

// Tombstone overwrites a batch that the base's snapshot has replaced, so that the batch's number never becomes
// free.
type Tombstone struct {
	Number int64
	// Sum is the batch's digest, which covers its writer and nonce.
	Sum           digest.Digest
	After         replica.Position
	Fingerprint   uint64 // of the database state after the batch
	LastRecordSum uint64 // catalog.ShortHash of the last transaction at position After
}

// Tombstone returns the tombstone of the batch, whose digest is sum.
func (b *Batch) Tombstone(sum digest.Digest) *Tombstone {
	return &Tombstone{b.Number, sum, b.After, Fingerprint(b.After, &b.Tip), catalog.ShortHash(b.Tip.Record)}
}

// Encode returns the object's bytes, which are valid only in the database of that identity.
func (t *Tombstone) Encode(of Identity) []byte {
	out := append(appendInt([]byte(tombstoneMagic), t.Number), t.Sum[:]...)
	out = appendInt(appendPosition(out, t.After), t.After.Forgets)
	out = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(out, t.Fingerprint), t.LastRecordSum)
	sum := sha256.Sum256(slices.Concat(of[:], out))
	return append(out, sum[:8]...)
}

// IsTombstone reports whether a log object begins with the tombstone magic. It does not validate the rest.
func IsTombstone(object []byte) bool { return bytes.HasPrefix(object, []byte(tombstoneMagic)) }

// DecodeTombstone decodes and validates a tombstone of the database with identity of. Its error wraps ErrCorrupt.
func DecodeTombstone(object []byte, of Identity) (*Tombstone, error) {
	if len(object) != TombstoneSize {
		return nil, corruptErrorf("a tombstone of %d bytes", len(object))
	}
	d := decoder{remaining: object[len(tombstoneMagic):]}
	t := &Tombstone{Number: d.int()}
	d.digest(&t.Sum)
	t.After = d.position()
	t.After.Forgets, t.Fingerprint, t.LastRecordSum = d.int(), binary.LittleEndian.Uint64(d.take(8)), binary.LittleEndian.Uint64(d.take(8))
	if d.failed || !bytes.Equal(t.Encode(of), object) {
		return nil, corruptErrorf("a tombstone that does not match its checksum")
	}
	return t, nil
}
