package seal

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"slices"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/noise"
)

// TestItIsXAES256GCM checks the cipher against the test vectors in its specification,
// c2sp.org/XAES-256-GCM.
func TestItIsXAES256GCM(t *testing.T) {
	for _, v := range []struct {
		key           byte
		context, want string
	}{
		{1, "", "ce546ef63c9cc60765923609b33a9a1974e96e52daf2fcf7075e2271"},
		{3, "c2sp.org/XAES-256-GCM", "986ec1832593df5443a179437fd083bf3fdb41abd740a21f71eb769d"},
	} {
		s := newCipher(bytes.Repeat([]byte{v.key}, KeySize), nil).At([]byte("ABCDEFGHIJKLMNOPQRST"))
		got := s.Seal(nil, []byte("XAES-256-GCM"), binary.BigEndian.Uint32([]byte("UVWX")), []byte(v.context))
		if hex.EncodeToString(got) != v.want {
			t.Errorf("key %d: %x", v.key, got)
		}
	}
}

// TestOnlyWhatWasSealedOpens changes everything that a message is bound to.
func TestOnlyWhatWasSealedOpens(t *testing.T) {
	key := NewKey()
	c := key.Of([16]byte{1}, nil).Records
	s := c.New()
	sealed := s.Seal(nil, []byte("message"), 7, []byte("place"))
	if got, err := c.At(s.Salt()).Open(nil, sealed, 7, []byte("place")); err != nil || string(got) != "message" {
		t.Fatalf("it does not open: %q, %v", got, err)
	}
	changed := bytes.Clone(sealed)
	changed[0] ^= 1
	salt := bytes.Clone(s.Salt())
	salt[SaltSize-1] ^= 1
	for what, try := range map[string]func() ([]byte, error){
		"a changed byte": func() ([]byte, error) { return s.Open(nil, changed, 7, []byte("place")) },
		"a cut end":      func() ([]byte, error) { return s.Open(nil, sealed[:len(sealed)-1], 7, []byte("place")) },
		"another number": func() ([]byte, error) { return s.Open(nil, sealed, 8, []byte("place")) },
		"another place":  func() ([]byte, error) { return s.Open(nil, sealed, 7, []byte("elsewhere")) },
		"another salt":   func() ([]byte, error) { return c.At(salt).Open(nil, sealed, 7, []byte("place")) },
		"another purpose": func() ([]byte, error) {
			return key.Of([16]byte{1}, nil).Pages.At(s.Salt()).Open(nil, sealed, 7, []byte("place"))
		},
		"another file": func() ([]byte, error) {
			return key.Of([16]byte{2}, nil).Records.At(s.Salt()).Open(nil, sealed, 7, []byte("place"))
		},
		"another file key": func() ([]byte, error) {
			return NewKey().Of([16]byte{1}, nil).Records.At(s.Salt()).Open(nil, sealed, 7, []byte("place"))
		},
	} {
		if got, err := try(); !errors.Is(err, ErrOpen) || got != nil {
			t.Errorf("with %s: %q, %v", what, got, err)
		}
	}
}

// Decrypt must begin at the counter with which GCM encrypts.
func FuzzDecryptUndoesSeal(f *testing.F) {
	for _, size := range []uint32{0, 1, 16, 255, 256, 257, 4095, 4096, 4113, 1 << 16, 1<<18 + 300} {
		f.Add(uint64(size), size, ^size)
	}
	f.Fuzz(func(t *testing.T, seed uint64, size, number uint32) {
		s := newCipher(noise.Bytes(seed, KeySize), nil).At(noise.Bytes(seed+1, SaltSize))
		message, margin := noise.Bytes(seed+2, int(size%(1<<19))), make([]byte, 1+seed%32)
		want := slices.Concat(margin, message, margin)
		got := make([]byte, len(want))
		s.Decrypt(got[len(margin):][:len(message)], s.Seal(nil, message, number, nil), number)
		if !bytes.Equal(got, want) {
			t.Errorf("a message of %d bytes, or the memory around it, differs", len(message))
		}
	})
}
