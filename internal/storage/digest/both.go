package digest

import (
	"crypto/sha256"
	"hash"
)

// WriteBoth writes x to a and y to b, two different hashes made by sha256.New. Each round
// of one hash waits for the round before it, which leaves much of the processor idle;
// where [Interleaves] says so, the other hash runs in those gaps (docs/design/decisions/chunks.md).
func WriteBoth(a hash.Hash, x []byte, b hash.Hash, y []byte) {
	x, y = interleave(a, x, b, y)
	a.Write(x)
	b.Write(y)
}

// OfBoth returns the digests of x and y, by [WriteBoth].
func OfBoth(x, y []byte) (Digest, Digest) {
	a, b := sha256.New(), sha256.New()
	WriteBoth(a, x, b, y)
	return Digest(a.Sum(nil)), Digest(b.Sum(nil))
}
