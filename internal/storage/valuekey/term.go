package valuekey

import (
	"crypto/sha256"
	"encoding/binary"
	"strings"
	"time"
)

// A term says that a value with some key is at some place. It is the place, followed by the key. So the terms of one
// place sort as their keys do, up to MaxTermKey bytes.
//
// Files store terms, so their form and these limits must never change. docs/design/formats-catalog.md has the form.
const (
	maxTermPath = 32  // a longer path is replaced by the start of its SHA-256
	MaxTermKey  = 128 // a longer key is cut
	// The byte after the path. Each sorts before the first letter of any key.
	markOversized, markElement, markDotted = "\x00", "\x01", "\x02"
)

// Place is an attribute, or a member within an attribute's value. It goes by its path, in which dots join the names. So
// the member loss of the attribute metrics has the same place as an attribute named metrics.loss.
type Place struct {
	path      string
	name      string // the path, in the form that begins a term
	isElement bool   // an array lies on the way to the place
}

// PlaceOf returns the place of an attribute's own value, or of the member at a path.
func PlaceOf(path string) Place {
	short := path
	if len(path) > maxTermPath {
		sum := sha256.Sum256([]byte(path))
		short = string(sum[:16])
	}
	return Place{path: path, name: string(rune(min(len(path), maxTermPath+1))) + short}
}

// Member returns the place of a member of the object at p.
func (p Place) Member(name string) Place {
	member := PlaceOf(p.path + "." + name)
	member.isElement = p.isElement
	return member
}

// Elements returns the place of the elements of an array at p.
func (p Place) Elements() Place {
	p.isElement = true
	return p
}

// Prefix returns the start of all terms at p.
func (p Place) Prefix() string {
	if p.isElement {
		return p.name + markElement
	}
	return p.name
}

// Term returns the term of a value at p, by the value's key.
func (p Place) Term(key string) string { return p.Prefix() + key[:min(len(key), MaxTermKey)] }

// Oversized returns the term of an attribute whose value is too large to have terms for its elements and members.
func (p Place) Oversized() string { return p.name + markOversized }

// Dotted returns the term of an attribute or member that has a dot in its own name.
func (p Place) Dotted() string { return p.name + markDotted }

// TermsOf returns a range that has the term of every value at p whose key lies in keys. Of the other values, it has only
// terms for which [IsCut] holds.
func (p Place) TermsOf(keys Range) Range {
	terms := Range{p.Term(keys.From), p.Term(keys.To)}
	if len(keys.To) > MaxTermKey {
		terms.To = Next(terms.To)
	}
	return terms
}

// KeyIn returns the key in a term, and whether that is an element's. ok is false if the term is of another path than p.
func (p Place) KeyIn(term string) (key string, isElement, ok bool) {
	key, ok = strings.CutPrefix(term, p.name)
	key, isElement = strings.CutPrefix(key, markElement)
	return key, isElement, ok
}

// IsCut reports whether the term of a key may also stand for other keys.
func IsCut(key string) bool { return len(key) >= MaxTermKey }

// NameOfTimes is the name at whose place the modification times of nodes are. No attribute has it.
const NameOfTimes = ""

// OfTime returns the key of a modification time. Such keys sort as their times do, and occur only under [NameOfTimes].
func OfTime(t time.Time) string {
	var buffer [12]byte
	seconds := binary.BigEndian.AppendUint64(buffer[:0], uint64(t.Unix())+1<<63)
	return string(binary.BigEndian.AppendUint32(seconds, uint32(t.Nanosecond())))
}

// Times returns a range that has the key of every modification time.
func Times() Range { return Range{Next(markElement), "\xff"} }
