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
	// An object of the log may begin with a pack. Software that knows only format 2 takes this
	// for a newer one of those, and says so; with a magic of its own it would report damage.
	tombstoneMagic = "SDp\x02"
	// TombstoneSize is the size of a tombstone in bytes. Every batch is larger.
	TombstoneSize = 4 + 8 + 32 + 4*8 + 8 + 8 + 8
)

// Tombstone takes the place of a batch that a base stands for, so that its name is never free.
type Tombstone struct {
	Number int64
	// Sum is the batch's digest, which covers its writer and nonce.
	Sum         digest.Digest
	After       replica.Position
	Fingerprint uint64 // of the state after it
	Record      uint64 // the catalog.ShortSum of the last transaction then
}

// Tombstone returns that of a batch with a digest.
func (b *Batch) Tombstone(sum digest.Digest) *Tombstone {
	return &Tombstone{b.Number, sum, b.After, Fingerprint(b.After, &b.Tip), catalog.ShortSum(b.Tip.Record)}
}

// Encode returns the object's bytes, which are valid only in the database of that identity.
func (t *Tombstone) Encode(of Identity) []byte {
	out := append(appendInt([]byte(tombstoneMagic), t.Number), t.Sum[:]...)
	out = appendInt(appendPosition(out, t.After), t.After.Forgets)
	out = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(out, t.Fingerprint), t.Record)
	sum := sha256.Sum256(slices.Concat(of[:], out))
	return append(out, sum[:8]...)
}

// IsTombstone reports whether an object of the log claims to be one.
func IsTombstone(object []byte) bool { return bytes.HasPrefix(object, []byte(tombstoneMagic)) }

// DecodeTombstone is the reverse of Encode. Its error wraps ErrCorrupt.
func DecodeTombstone(object []byte, of Identity) (*Tombstone, error) {
	if len(object) != TombstoneSize {
		return nil, corrupt("a tombstone of %d bytes", len(object))
	}
	d := decoder{rest: object[len(tombstoneMagic):]}
	t := &Tombstone{Number: d.int()}
	d.digest(&t.Sum)
	t.After = d.position()
	t.After.Forgets, t.Fingerprint, t.Record = d.int(), binary.LittleEndian.Uint64(d.take(8)), binary.LittleEndian.Uint64(d.take(8))
	if d.bad || !bytes.Equal(t.Encode(of), object) {
		return nil, corrupt("a tombstone that does not match its checksum")
	}
	return t, nil
}
