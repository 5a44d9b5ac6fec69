package apitest

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"filippo.io/age"
	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// The tests in this file read an encrypted database using only docs/design/formats.md.

// xaes decrypts a message with XAES-256-GCM as c2sp.org/XAES-256-GCM describes it.
func xaes(key, nonce, sealed, context []byte) ([]byte, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	k1 := make([]byte, 16)
	block.Encrypt(k1, k1)
	top := k1[0] >> 7
	for i := range k1 {
		k1[i] <<= 1
		if i < 15 {
			k1[i] |= k1[i+1] >> 7
		}
	}
	k1[15] ^= top * 0x87
	derived := make([]byte, 0, 32)
	for _, counter := range []byte{1, 2} {
		m := append([]byte{0, counter, 'X', 0}, nonce[:12]...)
		for i := range m {
			m[i] ^= k1[i]
		}
		block.Encrypt(m, m)
		derived = append(derived, m...)
	}
	if block, err = aes.NewCipher(derived); err != nil {
		return nil, err
	}
	gcm, err := cipher.NewGCM(block)
	if err != nil {
		return nil, err
	}
	return gcm.Open(nil, nonce[12:], sealed, context)
}

// encryptedFile is an encrypted database at rest, read according to the documentation.
type encryptedFile struct {
	formatsFile
	key []byte // the file's key
}

func derive(t *testing.T, secret, salt []byte, info string) []byte {
	t.Helper()
	key, err := hkdf.Key(sha256.New, secret, salt, info, 32)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// open decrypts a message of the file.
func (f *encryptedFile) open(what, purpose string, salt []byte, number uint32, sealed, context []byte) []byte {
	f.t.Helper()
	key := derive(f.t, f.key, f.identity, "stardust "+purpose)
	message, err := xaes(key, binary.BigEndian.AppendUint32(bytes.Clone(salt), number), sealed, context)
	if err != nil {
		f.t.Fatalf("%s: %v", what, err)
	}
	return message
}

// unlock recovers the file's key from the first slot, which is an age slot.
func (f *encryptedFile) unlock(identity age.Identity) {
	f.t.Helper()
	slot := f.data[2008:2212]
	if slot[0] != 2 || slot[1] != 1 {
		f.t.Fatalf("the first slot begins % x", slot[:4])
	}
	secret, err := identity.Unwrap([]*age.Stanza{{Type: "X25519", Args: []string{base64.RawStdEncoding.EncodeToString(slot[4:36])}, Body: slot[36:68]}})
	if err != nil {
		f.t.Fatal(err)
	}
	wrap := derive(f.t, secret, nil, "stardust age slot")
	if f.key, err = xaes(wrap, append(bytes.Clone(slot[68:88]), 0, 0, 0, 0), slot[88:136], slot[4:68]); err != nil {
		f.t.Fatal(err)
	}
	label, err := xaes(derive(f.t, f.key, nil, "stardust labels"), append(bytes.Clone(slot[136:156]), 0, 0, 0, 0), slot[156:204], slot[4:68])
	if err != nil || !bytes.HasPrefix(label, []byte("age1")) {
		f.t.Errorf("label %q, %v", label, err)
	}
}

// sum checks a keyed sum.
func (f *encryptedFile) sum(letter byte, from, to uint64) {
	h := hmac.New(sha256.New, derive(f.t, f.key, f.identity, "stardust sums"))
	h.Write([]byte{letter})
	h.Write(f.data[from:to])
	if !bytes.Equal(h.Sum(nil), f.data[to:to+32]) {
		f.t.Errorf("the keyed sum %c of the bytes %d to %d differs", letter, from, to)
	}
}

// tables decrypts SQLite's database.
func (f *encryptedFile) tables() *sqlite3.Conn {
	f.t.Helper()
	var pages []byte
	number := uint64(0)
	for i := range uint64(f.u32(60)) {
		for at := f.u64(64 + 16*i); at < f.u64(64+16*i)+f.u64(72+16*i); at += 4096 {
			number++
			page := f.data[at : at+4096]
			plain := f.open(fmt.Sprint("page ", number), "pages", page[4076:], 0, page[:4076], binary.LittleEndian.AppendUint64(nil, number))
			pages = append(append(pages, plain...), make([]byte, 36)...)
		}
	}
	path := filepath.Join(f.t.TempDir(), "tables.sqlite")
	if err := os.WriteFile(path, pages[:4096*uint64(binary.BigEndian.Uint32(pages[28:32]))], 0o666); err != nil {
		f.t.Fatal(err)
	}
	c, err := sqlite3.Open(path)
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { c.Close() })
	return c
}

// unveil returns the n veiled bytes of a record.
func (f *encryptedFile) unveil(at uint64, n int) []byte {
	f.t.Helper()
	raw := f.data[at:]
	veil, err := aes.NewCipher(derive(f.t, f.key, f.identity, "stardust veil"))
	if err != nil {
		f.t.Fatal(err)
	}
	first := make([]byte, 16)
	veil.Encrypt(first, raw[:16])
	for i := range n {
		first[i] ^= raw[20+i]
	}
	return first[:n]
}

// short decrypts the stored bytes of a short record.
func (f *encryptedFile) short(at, size, stored uint64) []byte {
	f.t.Helper()
	first := f.unveil(at, 6)
	if want := binary.LittleEndian.AppendUint32([]byte("SDs"), uint32(size+4096*stored))[:6]; !bytes.Equal(first, want) {
		f.t.Errorf("short record at %d: % x is veiled, want % x", at, first, want)
	}
	context := append(binary.LittleEndian.AppendUint64(nil, at), first...)
	return f.open("short record", "records", f.data[at:at+20], 0, f.data[at+26:at+42+stored], context)
}

// record decrypts a record into the form it has in a plain file.
func (f *encryptedFile) record(at, size, stored uint64) []byte {
	f.t.Helper()
	raw, first := f.data[at:], f.unveil(at, 12)
	blocks := (size + 65535) / 65536
	h := 44 + 4*blocks
	if stored != size {
		h += 4 * blocks
	}
	context := append(binary.LittleEndian.AppendUint64(nil, at), raw[20:32]...)
	plain := f.open("header", "records", raw[:20], 0, raw[32:48+h], context)
	if !bytes.Equal(first[:8], plain[:8]) || !bytes.Equal(first[8:12], make([]byte, 4)) {
		f.t.Errorf("record at %d: % x is veiled, the header begins % x", at, first[:12], plain[:8])
	}
	rest := raw[48+h:]
	for i := range blocks {
		n := min(65536, size-65536*i)
		if stored != size {
			n = uint64(binary.LittleEndian.Uint32(plain[40+8*i:]))
		}
		plain = append(plain, f.open("block", "records", raw[:20], uint32(i+1), rest[:n+16], nil)...)
		rest = rest[n+16:]
	}
	return plain
}

// TestTheEncryptedFormatIsAsDocumented writes an encrypted database and reads it
// according to the documentation.
func TestTheEncryptedFormatIsAsDocumented(t *testing.T) {
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(need.FastDir(t), "db")
	options := withObjects()
	options.Encryption = &stardust.Encryption{Identities: []string{identity.String()}}
	db := openAt(t, path, options)
	upload(t, db, noise.Bytes(5, 600<<10))
	upload(t, db, bytes.Repeat([]byte("compressible "), 9000))
	small := noise.Bytes(6, 4095)
	upload(t, db, small)
	upload(t, db, noise.Bytes(7, 4096))
	create(t, db, `[{name d}]`)
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	f := &encryptedFile{formatsFile: formatsFile{t: t}}
	if f.data, err = os.ReadFile(path); err != nil {
		t.Fatal(err)
	}
	f.identity, f.trailer = f.data[32:48], f.u64(4084)
	if version, reserved := f.u32(16), f.u32(56); version != 5 || reserved != 36 {
		t.Errorf("version %d, %d reserved bytes", version, reserved)
	}
	f.unlock(identity)
	for _, slot := range []uint64{0, 4096, f.trailer} {
		f.sum('s', slot, slot+4048)
	}
	for _, note := range []uint64{8192, f.trailer + 4096} {
		f.note(note)
		f.sum('n', note+4, note+456)
	}
	plain := formatsFile{t: t}
	packed, short := 0, 0
	rows(t, f.tables(), `SELECT offset, size, `+digestOfChunk+` FROM chunk`, func(s *sqlite3.Stmt) {
		offset, column, digest := uint64(s.ColumnInt64(0)), uint64(s.ColumnInt64(1)), s.ColumnBlob(2, nil)
		size, stored := column&(1<<32-1), column>>32
		if size < 4096 {
			short++
			if !bytes.Equal(f.short(offset, size, size), small) {
				t.Error("the short record has other bytes")
			}
			return
		}
		if stored == 0 {
			plain.data = f.record(offset, size, size)
			plain.chunk(0, size, digest)
			return
		}
		packed++
		plain.data = f.record(offset, size, stored)
		plain.packed(0, size, stored, digest)
	})
	if packed == 0 || short != 1 {
		t.Errorf("%d records are compressed, and %d short", packed, short)
	}
}
