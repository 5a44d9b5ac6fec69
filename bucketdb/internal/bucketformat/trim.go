package bucketformat

import (
	"bytes"
	"crypto/sha256"
	"slices"
)

const (
	trimMagic = "SDt\x01"
	trimSize  = 4 + 8 + 8 + 8
)

// Trim is the range of batch numbers whose tombstones may have been deleted: those above After, up to and including
// UpTo. The zero value announces that a later GC will set a range.
type Trim struct{ After, UpTo int64 }

// Covers reports whether batch number n is in the range.
func (t Trim) Covers(n int64) bool { return t.After < n && n <= t.UpTo }

// Encode returns the object's bytes, which are valid only in the database of that identity.
func (t Trim) Encode(of Identity) []byte {
	out := appendInt(appendInt([]byte(trimMagic), t.After), t.UpTo)
	sum := sha256.Sum256(slices.Concat(of[:], out))
	return append(out, sum[:8]...)
}

// DecodeTrim decodes and validates the trim object of the database with identity of. Its error wraps ErrCorrupt.
func DecodeTrim(object []byte, of Identity) (Trim, error) {
	if len(object) != trimSize {
		return Trim{}, corruptErrorf("a trim of %d bytes", len(object))
	}
	d := decoder{remaining: object[len(trimMagic):]}
	t := Trim{After: d.int(), UpTo: d.int()}
	if d.failed || !bytes.Equal(t.Encode(of), object) {
		return Trim{}, corruptErrorf("a trim that does not match its checksum")
	}
	if t.UpTo < t.After || t.After == 0 && t.UpTo > 0 {
		return Trim{}, corruptErrorf("a trim from %d to %d", t.After, t.UpTo)
	}
	return t, nil
}
