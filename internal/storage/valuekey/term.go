package valuekey

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"hash/crc32"
)

// A term stands for one scalar within an attribute's value: the attribute's name, the members that lead to the
// scalar, and the scalar's key. The terms of one place sort as their keys do, up to maxTermKey bytes. Different
// scalars of one attribute can share a term, but different attributes never do.
//
// Files store terms, so their form and these limits must never change. docs/design/formats-catalog.md has the form.
const (
	maxTermName = 16 // a longer name is replaced by as many bytes of its SHA-256
	maxTermKey  = 24 // a longer key is cut, and followed by its CRC-32
	// The byte after the name. Each sorts before the first letter of any key.
	markOversized, markMember = "\x00", "\x01"
)

// Place is an attribute, or a member within an attribute's value. An array's elements are at the array's place.
type Place struct {
	name     string // in the form that begins a term
	isMember bool
	members  uint32 // the CRC-32 of the members' names, each followed by a zero byte
}

// PlaceOf returns the place of an attribute's own value.
func PlaceOf(attribute string) Place {
	length := min(len(attribute), maxTermName+1)
	if length > maxTermName {
		sum := sha256.Sum256([]byte(attribute))
		attribute = string(sum[:maxTermName])
	}
	return Place{name: string(rune(length)) + attribute}
}

// Member returns the place of a member of the object at p.
func (p Place) Member(name string) Place {
	return Place{p.name, true, crc32.Update(p.members, crc32.IEEETable, []byte(name+"\x00"))}
}

func (p Place) prefix() string {
	if !p.isMember {
		return p.name
	}
	return p.name + markMember + bigEndian(p.members)
}

func bigEndian(n uint32) string { return string(binary.BigEndian.AppendUint32(make([]byte, 0, 4), n)) }

// Term returns the term of a scalar at p, by the scalar's key.
func (p Place) Term(key string) string {
	if len(key) > maxTermKey {
		key = key[:maxTermKey] + bigEndian(crc32.ChecksumIEEE([]byte(key)))
	}
	return p.prefix() + key
}

// Oversized returns the one term of a value that is too large to have a term for each scalar.
func (p Place) Oversized() string { return p.name + markOversized }

// TermsOf returns a range that has the term of every scalar at p whose key lies in keys.
func (p Place) TermsOf(keys Range) Range {
	if keys.IsSingle() {
		return Only(p.Term(keys.From))
	}
	if len(keys.To) > maxTermKey {
		keys.To = Next(keys.To[:maxTermKey] + "\xff\xff\xff\xff")
	}
	return Range{p.prefix() + keys.From[:min(len(keys.From), maxTermKey)], p.prefix() + keys.To}
}

// IsKeyed reports whether compact JSON is a scalar of up to 256 bytes whose own key [SQL] computes.
func IsKeyed(json []byte) bool {
	if len(json) == 0 || len(json) > 256 {
		return false
	}
	switch json[0] {
	case '[', '{':
		return false
	case '"':
		return bytes.IndexByte(json, '\\') < 0
	case 't', 'f', 'n':
		return true
	}
	return len(json) <= 40 && !bytes.ContainsAny(json, "eE")
}
