package seal

import (
	"bytes"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"filippo.io/age"
)

// SlotSize is the size of a slot in bytes, and MaxSlots how many a file can have.
const (
	SlotSize = slotHead + 2*sealedField
	MaxSlots = 10
)

// Kind says what opens a slot.
type Kind byte

// The kinds. Zero is a slot that is free.
const (
	Passphrase Kind = 1
	Age        Kind = 2 // an X25519 identity of age
)

// String returns the kind's name.
func (k Kind) String() string {
	switch k {
	case Passphrase:
		return "passphrase"
	case Age:
		return "age"
	}
	return fmt.Sprintf("kind %d", byte(k))
}

// The fields of a slot.
const (
	fieldSize   = 32
	slotSalt    = 4
	slotExtra   = slotSalt + fieldSize
	slotHead    = slotExtra + fieldSize
	sealedField = fieldSize + Overhead

	ageKeySize = 16
)

// LongestLabel is how many bytes a label keeps.
const LongestLabel = fieldSize

// Errors of slots.
var (
	// ErrSlot: a slot is malformed.
	ErrSlot = errors.New("a key slot is damaged")
	// ErrNoKey: the file is encrypted, and no key was given.
	ErrNoKey = errors.New("it is encrypted, and no key for it was given")
	// ErrWrongKey: the given keys open none of the file's slots.
	ErrWrongKey = errors.New("it is encrypted with a different key")
)

// Slot is a copy of the file's key that one passphrase or identity opens.
type Slot struct {
	Kind   Kind
	Number byte // user-visible number: 1 to 255

	salt  [fieldSize]byte // of the passphrase; or age's share
	extra [fieldSize]byte // the passphrase's cost; or what age wrapped
	key   [sealedField]byte
	label [sealedField]byte
}

// head returns the slot's public fields, to which the rest is bound.
func (s *Slot) head() []byte {
	p := make([]byte, 4, SlotSize)
	p[0], p[1] = byte(s.Kind), s.Number
	p = append(p, s.salt[:]...)
	return append(p, s.extra[:]...)
}

// Encode returns the slot's SlotSize bytes.
func (s *Slot) Encode() []byte {
	return append(append(s.head(), s.key[:]...), s.label[:]...)
}

// DecodeSlot reads a slot, or returns false for one that is free. The error wraps
// ErrSlot.
func DecodeSlot(p []byte) (s Slot, used bool, err error) {
	if len(p) != SlotSize {
		return s, false, fmt.Errorf("%w: it has %d bytes", ErrSlot, len(p))
	}
	if len(bytes.Trim(p, "\x00")) == 0 {
		return s, false, nil
	}
	s = Slot{
		Kind: Kind(p[0]), Number: p[1],
		salt: [fieldSize]byte(p[slotSalt:]), extra: [fieldSize]byte(p[slotExtra:]),
		key: [sealedField]byte(p[slotHead:]), label: [sealedField]byte(p[slotHead+sealedField:]),
	}
	switch {
	case s.Kind != Passphrase && s.Kind != Age, s.Number == 0, p[2] != 0, p[3] != 0:
		return Slot{}, false, fmt.Errorf("%w: number %d of %v", ErrSlot, s.Number, s.Kind)
	case s.Kind == Passphrase:
		err = s.cost().check()
	}
	if err != nil {
		return Slot{}, false, err
	}
	return s, true, nil
}

func (s *Slot) cost() Cost {
	return Cost{
		Passes:  binary.LittleEndian.Uint32(s.extra[:]),
		Memory:  binary.LittleEndian.Uint32(s.extra[4:]),
		Threads: binary.LittleEndian.Uint32(s.extra[8:]),
	}
}

// CheckNewPassphrase refuses a passphrase that is empty, or that is text with white space
// at either end. Editors add such white space unseen, and the words alone would not open the database.
func CheckNewPassphrase(passphrase string) error {
	switch {
	case passphrase == "":
		return errors.New("the passphrase is empty")
	case utf8.ValidString(passphrase) && strings.TrimSpace(passphrase) != passphrase:
		return errors.New("the new passphrase begins or ends with white space, so its words alone would not open the database; remove that space or line break")
	}
	return nil
}

// NewPassphraseSlot returns a slot that a passphrase opens. The label, of which
// LongestLabel bytes are kept, tells people which one it is.
func NewPassphraseSlot(key Key, passphrase, label string, cost Cost) (Slot, error) {
	return NewCachedSlot(key, passphrase, label, cost, nil)
}

// NewCachedSlot is NewPassphraseSlot, and tells a cache what it has derived.
func NewCachedSlot(key Key, passphrase, label string, cost Cost, cache *Cache) (Slot, error) {
	if err := CheckNewPassphrase(passphrase); err != nil {
		return Slot{}, err
	}
	if err := cost.check(); err != nil {
		return Slot{}, err
	}
	s := Slot{Kind: Passphrase}
	_, _ = rand.Read(s.salt[:]) // it never fails
	binary.LittleEndian.PutUint32(s.extra[:], cost.Passes)
	binary.LittleEndian.PutUint32(s.extra[4:], cost.Memory)
	binary.LittleEndian.PutUint32(s.extra[8:], cost.Threads)
	s.fill(key, cache.key(passphrase, &s), label)
	return s, nil
}

// ParseRecipient parses an age recipient such as "age1…". Its error repeats the text only if
// that looks like one: anything else may be a secret in the wrong place.
func ParseRecipient(text string) (age.Recipient, error) {
	text = strings.TrimSpace(text)
	r, err := age.ParseX25519Recipient(text) //nolint:staticcheck // users have such keys
	switch {
	case err == nil:
		return r, nil
	case strings.Contains(strings.ToUpper(text), "AGE-SECRET-KEY-"):
		return nil, errors.New("a secret key was given as an age recipient; age-keygen -y prints its recipient (age1...)")
	case strings.HasPrefix(text, "age1pq1"):
		return nil, errors.New("a post-quantum age recipient cannot be the key of a database; use one from age-keygen without -pq, or a passphrase")
	case !strings.HasPrefix(text, "age1"):
		return nil, errors.New("what was given is not an age recipient (age1..., from age-keygen)")
	}
	return nil, fmt.Errorf("%q is not an age recipient (age1..., from age-keygen): %w", text, err)
}

// NewAgeSlot returns a slot for a recipient such as "age1…", whose beginning is its
// label.
func NewAgeSlot(key Key, recipient string) (Slot, error) {
	r, err := ParseRecipient(recipient)
	if err != nil {
		return Slot{}, err
	}
	secret := make([]byte, ageKeySize)
	_, _ = rand.Read(secret) // it never fails
	stanzas, err := r.Wrap(secret)
	if err != nil {
		return Slot{}, fmt.Errorf("encrypt the key to %s: %w", recipient, err)
	}
	s := Slot{Kind: Age}
	if len(stanzas) != 1 || len(stanzas[0].Args) != 1 || len(stanzas[0].Body) != fieldSize {
		return Slot{}, fmt.Errorf("encrypt the key to %s: unexpected result from age", recipient)
	}
	share, err := base64.RawStdEncoding.DecodeString(stanzas[0].Args[0])
	if err != nil || len(share) != fieldSize {
		return Slot{}, fmt.Errorf("encrypt the key to %s: unexpected result from age", recipient)
	}
	copy(s.salt[:], share)
	copy(s.extra[:], stanzas[0].Body)
	s.fill(key, ageKey(secret), strings.TrimSpace(recipient))
	return s, nil
}

// ageKey returns what a slot's key is encrypted with, given what age wrapped.
func ageKey(secret []byte) []byte {
	key, err := hkdf.Key(sha256.New, secret, nil, "stardust age slot", KeySize)
	if err != nil {
		panic("seal: " + err.Error()) // only for lengths that HKDF cannot make
	}
	return key
}

// fill encrypts the file's key with that of the slot, and the label with the file's.
// The number is not bound to them: it is given when the slot gets its place.
func (s *Slot) fill(key Key, wrap []byte, label string) {
	copy(s.key[:], newCipher(wrap, nil).Alone(key[:], s.context()))
	text := make([]byte, fieldSize)
	copy(text, strings.ToValidUTF8(label[:min(len(label), fieldSize)], ""))
	copy(s.label[:], newCipher(key.derive(nil, "labels"), nil).Alone(text, s.context()))
}

// context is what the encrypted fields are bound to.
func (s *Slot) context() []byte { return s.head()[slotSalt:] }

// Label returns the label, or nothing when key is not the file's.
func (s *Slot) Label(key Key) string {
	text, err := newCipher(key.derive(nil, "labels"), nil).OpenAlone(s.label[:], s.context())
	if err != nil {
		return ""
	}
	return strings.ToValidUTF8(strings.TrimRight(string(text), "\x00"), "?")
}

// open returns the file's key, given that of the slot.
func (s *Slot) open(wrap []byte) (k Key, ok bool) {
	p, err := newCipher(wrap, nil).OpenAlone(s.key[:], s.context())
	if err != nil {
		return k, false
	}
	return Key(p), true
}
