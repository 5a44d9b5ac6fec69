package seal

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
)

// Key is the key of a file. Backups share it.
type Key [KeySize]byte

// NewKey returns a random key.
func NewKey() (k Key) {
	_, _ = rand.Read(k[:]) // it never fails
	return k
}

// derive returns a key for one purpose. Without a salt it is the same in all files
// that share k.
func (k *Key) derive(salt []byte, purpose string) []byte {
	derived, err := hkdf.Key(sha256.New, k[:], salt, "stardust "+purpose, KeySize)
	if err != nil {
		panic("seal: " + err.Error()) // only for lengths that HKDF cannot make
	}
	return derived
}

// Keys are what the contents of one file are encrypted with. They may be used
// concurrently.
type Keys struct {
	Pages   *Cipher // SQLite's pages in the file
	Records *Cipher // chunks
	Log     *Cipher // the write-ahead log
	Index   *Cipher // what imports saw of local files

	veil cipher.Block
	sums []byte
}

// Of returns the keys of the file with the given identity. Bytes of any other file do
// not open with them, even of one that has the same key. Watch, for tests, may be nil.
func (k Key) Of(identity [16]byte, watch Watch) *Keys {
	derive := func(purpose string) []byte { return k.derive(identity[:], purpose) }
	veil, err := aes.NewCipher(derive("veil"))
	if err != nil {
		panic("seal: " + err.Error()) // the key has the right size
	}
	return &Keys{
		Pages:   newCipher(derive("pages"), watch),
		Records: newCipher(derive("records"), watch),
		Log:     newCipher(derive("log"), watch),
		Index:   newCipher(derive("index"), watch),
		veil:    veil,
		sums:    derive("sums"),
	}
}

// NameSize is the size of what Name returns.
const NameSize = 16

// Name returns an identifier for a bucket's key. It reveals nothing to anyone who lacks
// the key.
func (k Key) Name(identity [16]byte) [NameSize]byte {
	return [NameSize]byte(k.derive(identity[:], "name"))
}

// Objects returns the cipher for the objects of the bucket with the given identity.
func (k Key) Objects(identity [16]byte) *Cipher {
	return newCipher(k.derive(identity[:], "objects"), nil)
}

// CachedContent returns the block cipher for the cached packs of the bucket with the given identity.
func (k Key) CachedContent(identity [16]byte) cipher.Block {
	block, err := aes.NewCipher(k.derive(identity[:], "cached content"))
	if err != nil {
		panic("seal: " + err.Error()) // the key has the right size
	}
	return block
}

// Files returns the cipher for each [File] beside a database.
func (k Key) Files() *Cipher { return newCipher(k.derive(nil, "files"), nil) }

// SumSize is the size of what Sum returns.
const SumSize = sha256.Size

// Sum returns a keyed hash (HMAC-SHA256) of data that is not secret but must not be
// changed. Its kind keeps sums of different things apart.
func (k *Keys) Sum(kind byte, p []byte) []byte {
	h := hmac.New(sha256.New, k.sums)
	h.Write([]byte{kind})
	h.Write(p)
	return h.Sum(nil)
}

// Same compares two sums in constant time.
func Same(a, b []byte) bool { return subtle.ConstantTimeCompare(a, b) == 1 }

// VeilSize is the most that Veil hides.
const VeilSize = aes.BlockSize

// Veil hides up to VeilSize bytes, or shows them again. It does not authenticate them;
// it is for data that must be recognized quickly, before a message is opened. The salt,
// of at least VeilSize bytes, must be a new one each time.
func (k *Keys) Veil(salt, p []byte) {
	var mask [VeilSize]byte
	k.veil.Encrypt(mask[:], salt[:VeilSize])
	subtle.XORBytes(p, p, mask[:])
}

// Proofs returns the key with which processes show each other that they have k.
func (k Key) Proofs(identity [16]byte) []byte { return k.derive(identity[:], "proofs") }
