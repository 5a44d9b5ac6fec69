package seal

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
)

// Sizes in bytes.
const (
	// KeySize is the size of every key.
	KeySize = 32
	// SaltSize is the size of a seal's salt: random bytes that need not be secret.
	SaltSize = 20
	// TagSize is how much longer a sealed message is than the message.
	TagSize = 16
	// Overhead is how much longer a message is once it is sealed alone, with
	// its salt.
	Overhead = SaltSize + TagSize

	nonceSize = 24
	saltInKey = 12 // bytes of the nonce that the derived key depends on
)

// ErrOpen says that a message is not what was sealed: changed, truncated, moved, from
// another file, or sealed with another key.
var ErrOpen = errors.New("it failed authentication")

// Cipher seals messages with XAES-256-GCM (c2sp.org/XAES-256-GCM): AES-256-GCM
// whose key is derived for each salt, so that random nonces never run out. It may
// be used concurrently.
type Cipher struct {
	block cipher.Block
	mask  [aes.BlockSize]byte // K1 of the specification
	watch Watch
}

// Watch sees, for tests, the nonce of every message that is sealed with a key. It
// may be called from many goroutines.
type Watch func(nonce [nonceSize]byte)

func newCipher(key []byte, watch Watch) *Cipher {
	block, err := aes.NewCipher(key)
	if err != nil {
		panic(fmt.Sprintf("seal: a key of %d bytes", len(key))) // all of ours have KeySize
	}
	c := &Cipher{block: block, watch: watch}
	block.Encrypt(c.mask[:], c.mask[:])
	carry := byte(0)
	for i := len(c.mask) - 1; i >= 0; i-- {
		next := c.mask[i] >> 7
		c.mask[i] = c.mask[i]<<1 | carry
		carry = next
	}
	c.mask[len(c.mask)-1] ^= carry * 0x87
	return c
}

// Seal seals messages under one salt. Each has a number of its own, which is a part
// of its nonce. It may be used concurrently.
type Seal struct {
	block cipher.Block
	aead  cipher.AEAD
	salt  [SaltSize]byte
	watch Watch
}

// New returns a seal with a new random salt.
func (c *Cipher) New() *Seal {
	var salt [SaltSize]byte
	_, _ = rand.Read(salt[:]) // it never fails
	return c.At(salt[:])
}

// At returns the seal with a salt of SaltSize bytes, to open what was sealed.
func (c *Cipher) At(salt []byte) *Seal {
	s := &Seal{salt: [SaltSize]byte(salt), watch: c.watch}
	var key [KeySize]byte
	for i := range 2 {
		half := key[i*aes.BlockSize:][:aes.BlockSize]
		half[1], half[2] = byte(i+1), 'X'
		copy(half[aes.BlockSize-saltInKey:], salt[:saltInKey])
		for j := range half {
			half[j] ^= c.mask[j]
		}
		c.block.Encrypt(half, half)
	}
	var err error
	if s.block, err = aes.NewCipher(key[:]); err == nil {
		s.aead, err = cipher.NewGCM(s.block)
	}
	if err != nil {
		panic("seal: " + err.Error()) // key and block have the right sizes
	}
	return s
}

// nonce returns the nonce of a message.
func (s *Seal) nonce(number uint32) (n [nonceSize]byte) {
	copy(n[:], s.salt[:])
	binary.BigEndian.PutUint32(n[SaltSize:], number)
	return n
}

// Salt returns the seal's salt.
func (s *Seal) Salt() []byte { return s.salt[:] }

// Seal appends a message to dst, encrypted and TagSize bytes longer. Opening it
// requires the same number and context. No number may be used twice. dst must overlap
// message exactly or not at all.
func (s *Seal) Seal(dst, message []byte, number uint32, context []byte) []byte {
	n := s.nonce(number)
	if s.watch != nil {
		s.watch(n)
	}
	return s.aead.Seal(dst, n[saltInKey:], message, context)
}

// Open decrypts a sealed message and appends it to dst, or returns ErrOpen. dst must
// overlap sealed exactly or not at all.
func (s *Seal) Open(dst, sealed []byte, number uint32, context []byte) ([]byte, error) {
	n := s.nonce(number)
	message, err := s.aead.Open(dst, n[saltInKey:], sealed, context)
	if err != nil {
		return nil, ErrOpen
	}
	return message, nil
}

// Decrypt fills dst with a message without authenticating it. It is only for callers
// that verify the whole message against a digest before anybody else sees it. That
// saves half of the work. dst has the message's size.
func (s *Seal) Decrypt(dst, sealed []byte, number uint32) { s.DecryptFrom(dst, sealed, number, 0) }

// DecryptFrom is Decrypt for the part of a message that begins at an offset.
func (s *Seal) DecryptFrom(dst, sealed []byte, number uint32, offset int) {
	n := s.nonce(number)
	const first = 2 // GCM's counter for the first block of a message
	var counter [aes.BlockSize]byte
	binary.BigEndian.PutUint32(counter[copy(counter[:], n[saltInKey:]):], first+uint32(offset/aes.BlockSize))
	stream := cipher.NewCTR(s.block, counter[:])
	skipped := make([]byte, offset%aes.BlockSize)
	stream.XORKeyStream(skipped, skipped)
	stream.XORKeyStream(dst, sealed[:len(dst)])
}

// Alone seals one message under a salt of its own, which comes first.
func (c *Cipher) Alone(message, context []byte) []byte {
	s := c.New()
	return s.Seal(append(make([]byte, 0, len(message)+Overhead), s.Salt()...), message, 0, context)
}

// OpenAlone opens what Alone sealed, or returns ErrOpen.
func (c *Cipher) OpenAlone(sealed, context []byte) ([]byte, error) {
	if len(sealed) < Overhead {
		return nil, ErrOpen
	}
	return c.At(sealed[:SaltSize]).Open(nil, sealed[SaltSize:], 0, context)
}
