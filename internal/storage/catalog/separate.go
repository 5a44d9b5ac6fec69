package catalog

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
)

// separate prepares the count and facts of a well-formed record for compression. It takes
// the digests out, whose random bytes would spoil the statistics of the rest, and replaces
// each entity by its difference from the one before.
func separate(rest []byte) (facts, digests []byte) {
	d := recordDecoder{b: rest}
	facts = binary.AppendUvarint(make([]byte, 0, len(rest)), d.uvarint())
	for last := int64(0); len(d.b) > 0 && !d.bad; {
		entity := int64(d.uvarint())
		fact, digestSize := d.upToDigest()
		facts = append(binary.AppendVarint(facts, entity-last), fact...)
		digests, last = append(digests, d.take(digestSize)...), entity
	}
	return facts, digests
}

// appendJoined is the reverse of separate, given its facts followed by its digests.
func appendJoined(out, separated []byte) ([]byte, error) {
	facts := recordDecoder{b: separated}
	count := facts.uvarint()
	digests := facts
	for i := uint64(0); i < count && !digests.bad; i++ {
		digests.varint()
		digests.upToDigest()
	}
	digests.bad = digests.bad || count > maxFacts
	out = binary.AppendUvarint(slices.Grow(out, len(separated)*9/8), count)
	for entity := int64(0); count > 0 && !digests.bad; count-- {
		entity += facts.varint()
		fact, digestSize := facts.upToDigest()
		out = append(binary.AppendUvarint(out, uint64(entity)), fact...)
		out = append(out, digests.take(digestSize)...)
	}
	if digests.bad || len(digests.b) > 0 {
		return nil, corrupt("malformed compressed transaction record")
	}
	return out, nil
}

// upToDigest takes a fact's attribute, kind and value, unless that is a digest. It returns
// their bytes, and how many it left out.
func (d *recordDecoder) upToDigest() (taken []byte, digestSize uint64) {
	begin := d.b
	if d.byte() == 0 {
		d.take(d.uvarint())
	}
	switch ValueKind(d.byte()) {
	case Retracted:
	case Int:
		d.varint()
	case Text, JSON:
		d.take(d.uvarint())
	case DigestValue:
		digestSize = sha256.Size
	}
	return begin[:len(begin)-len(d.b)], digestSize
}
