package faults

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"filippo.io/age"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/documents"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

const testIdentity = need.Identity

// encryptionOfTests is how tests make their files: plain, or encrypted with
// STARDUST_ENCRYPTED=1, which "make encrypted" sets.
func encryptionOfTests() *stardust.Encryption {
	if os.Getenv("STARDUST_ENCRYPTED") == "" {
		return nil
	}
	return &stardust.Encryption{Identities: []string{testIdentity}}
}

func encryptedSession(t *testing.T) *session {
	s := newSession(filepath.Join(need.FastDir(t), "db"))
	s.options.Encryption = &stardust.Encryption{Passphrase: "first"}
	access.CheapenKeys(&s.options)
	return s
}

func opensWith(path string, e *stardust.Encryption) error {
	db, err := stardust.Open(path, &stardust.Options{Encryption: e, MustExist: true})
	if err != nil {
		return err
	}
	return db.Close()
}

func codeOfError(err error) string {
	if e, ok := errors.AsType[*stardust.Error](err); ok {
		return e.Code
	}
	return fmt.Sprint(err)
}

// A key that a new file cannot have is refused by name, and not left out in silence.
func TestPostQuantumKeysAreRefused(t *testing.T) {
	need.Also32Bit(t)
	hybrid, err := age.GenerateHybridIdentity()
	classic, failed := age.GenerateX25519Identity()
	if err = errors.Join(err, failed); err != nil {
		t.Fatal(err)
	}
	for i, keys := range []*stardust.Encryption{
		{Identities: []string{hybrid.String()}},
		{Identities: []string{hybrid.String(), classic.String()}},
		{Recipients: []string{hybrid.Recipient().String()}},
	} {
		db, err := stardust.Open(filepath.Join(t.TempDir(), "db"), &stardust.Options{Encryption: keys})
		if err == nil {
			_ = db.Close()
		}
		if !errors.Is(err, stardust.StatusInvalidArgument) || !strings.Contains(err.Error(), "post-quantum") {
			t.Errorf("keys %d: %.200v", i, err)
		}
	}
}

// TestKeysComeAndGo adds and removes keys: each opens the database until it is removed,
// and at least one always remains.
func TestKeysComeAndGo(t *testing.T) {
	s := encryptedSession(t)
	stepUpload([]byte("hello")).mustRun(t, s)
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	mine := &stardust.Encryption{Identities: []string{"# a comment\n" + identity.String()}}
	second, err := s.db.AddPassphrase("second", "for the safe")
	third, failed := s.db.AddRecipient(identity.Recipient().String())
	if err = errors.Join(err, failed); err != nil {
		t.Fatal(err)
	}
	if want := (stardust.Key{Number: 2, Kind: "passphrase", Label: "for the safe"}); second != want {
		t.Errorf("the second key is %+v", second)
	}
	if want := (stardust.Key{Number: 3, Kind: "age", Label: identity.Recipient().String()[:32]}); third != want {
		t.Errorf("the third key is %+v", third)
	}
	if keys, err := s.db.Keys(); err != nil || fmt.Sprint(keys) != fmt.Sprint([]stardust.Key{{Number: 1, Kind: "passphrase"}, second, third}) {
		t.Errorf("keys %v, %v", keys, err)
	}
	if err := errors.Join(s.db.RemoveKey(1), s.close()); err != nil {
		t.Fatal(err)
	}
	for _, try := range []struct {
		name string
		e    *stardust.Encryption
		code string
	}{
		{"nothing", nil, stardust.CodeKeyRequired},
		{"the removed passphrase", &stardust.Encryption{Passphrase: "first"}, stardust.CodeWrongKey},
		{"the second passphrase", &stardust.Encryption{Passphrase: "second"}, ""},
		{"an identity", mine, ""},
		{"another identity", &stardust.Encryption{Identities: []string{testIdentity}}, stardust.CodeWrongKey},
		{"an optional key", &stardust.Encryption{Passphrase: "second", Optional: true}, ""},
	} {
		if err := opensWith(s.path, try.e); (err == nil) != (try.code == "") || err != nil && codeOfError(err) != try.code {
			t.Errorf("with %s: %v", try.name, err)
		}
	}
	s.options.Encryption = mine
	if err := s.open(); err != nil {
		t.Fatal(err)
	}
	defer s.close()
	if err := s.db.RemoveKey(1); !errors.Is(err, stardust.StatusNotFound) {
		t.Errorf("the removed key again: %v", err)
	}
	if err := s.db.RemoveKey(2); err != nil {
		t.Error(err)
	}
	if err := s.db.RemoveKey(3); !errors.Is(err, stardust.StatusConflict) {
		t.Errorf("the last key: %v", err)
	}
	if _, err := s.db.AddRecipient("age1nobody"); !errors.Is(err, stardust.StatusInvalidArgument) {
		t.Errorf("no recipient: %v", err)
	}
	for range 9 {
		if _, err := s.db.AddPassphrase("more", ""); err != nil {
			t.Error(err)
		}
	}
	if _, err := s.db.AddPassphrase("more", ""); !errors.Is(err, stardust.StatusConflict) {
		t.Errorf("the eleventh key: %v", err)
	}
}

// TestAPlainFileIsNotTakenForAnEncryptedOne guards against someone substituting a plain file.
func TestAPlainFileIsNotTakenForAnEncryptedOne(t *testing.T) {
	s := newSession(filepath.Join(t.TempDir(), "db"))
	if err := errors.Join(s.open(), s.close()); err != nil {
		t.Fatal(err)
	}
	if err := opensWith(s.path, &stardust.Encryption{Passphrase: "x"}); codeOfError(err) != stardust.CodeNotEncrypted {
		t.Errorf("as an encrypted one: %v", err)
	}
	if err := opensWith(s.path, &stardust.Encryption{Passphrase: "x", Optional: true}); err != nil {
		t.Errorf("as either: %v", err)
	}
	// This keeps an encrypted clone from resuming in a file left by a plain one.
	other := &stardust.Options{Encryption: &stardust.Encryption{Passphrase: "x"}}
	access.CheapenKeys(other)
	encrypted, err := stardust.Open(s.path+".other", other)
	if err != nil {
		t.Fatal(err)
	}
	defer encrypted.Close()
	if err := opensWith(s.path, &stardust.Encryption{Like: (*core.DB)(encrypted)}); codeOfError(err) != stardust.CodeNotEncrypted {
		t.Errorf("like an encrypted one: %v", err)
	}
	if err := s.open(); err != nil {
		t.Fatal(err)
	}
	defer s.close()
	if _, err := s.db.AddPassphrase("x", ""); codeOfError(err) != stardust.CodeNotEncrypted || (*core.DB)(s.db).Encrypted() {
		t.Errorf("a key for it: %v", err)
	}
}

// TestNoNonceComesTwice runs a script that writes, forgets, compacts and overwrites on
// an encrypted database, and compares all nonces.
func TestNoNonceComesTwice(t *testing.T) {
	s := encryptedSession(t)
	var mu sync.Mutex
	seen, twice := make(map[[24]byte]bool), 0
	access.WatchNonces(&s.options, func(nonce [24]byte) {
		mu.Lock()
		defer mu.Unlock()
		if seen[nonce] {
			twice++
		}
		seen[nonce] = true
	})
	large := noise.Bytes(1, 2800<<10)
	for _, step := range []step{
		stepUpload([]byte("hello")), stepUpload(large), stepCreate(`[{name a digest {#sha256 "` + digestOf(large).String() + `"}} {name b}]`),
		stepAbandon(noise.Bytes(3, 5<<20)), stepMove(1, 2, "moved", false), stepClose(), stepOpen(),
		stepUpload(halves(2, 300<<10)), stepRemove(1), stepForget(1), stepCompact(), stepUpload(noise.Bytes(8, 1<<20)), stepClose(),
	} {
		step.mustRun(t, s)
	}
	if twice > 0 || len(seen) < 300 {
		t.Errorf("%d of %d nonces came more than once", twice, len(seen))
	}
}

// TestCopiesOfAnEncryptedDatabaseAreEncrypted checks that backups and salvaged files
// open with the same keys and cannot be read without them.
func TestCopiesOfAnEncryptedDatabaseAreEncrypted(t *testing.T) {
	s := encryptedSession(t)
	secret := bytes.Repeat([]byte("a secret that compresses; "), 5000)
	stepUpload(secret).mustRun(t, s)
	stepCreate(`[{name "secret name" digest {#sha256 "`+digestOf(secret).String()+`"}}]`).mustRun(t, s)
	if _, err := s.db.AddPassphrase("second", ""); err != nil {
		t.Fatal(err)
	}
	want, err := stateOf(s.db, s.payloads)
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Dir(s.path)
	backup, rescued := filepath.Join(dir, "backup"), filepath.Join(dir, "rescued")
	if err := errors.Join(s.db.Backup(context.Background(), backup, nil), s.close()); err != nil {
		t.Fatal(err)
	}
	data, err := os.ReadFile(s.path)
	if err != nil {
		t.Fatal(err)
	}
	clear(data[:12288]) // the copy of the superblock at the end has the keys, too
	damaged := filepath.Join(dir, "damaged")
	if err := os.WriteFile(damaged, data, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := stardust.Salvage(context.Background(), damaged, rescued, nil); codeOfError(err) != stardust.CodeKeyRequired {
		t.Errorf("a salvage without the key: %v", err)
	}
	if _, err := stardust.Salvage(context.Background(), damaged, rescued, &stardust.SalvageOptions{Encryption: s.options.Encryption}); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{backup, rescued} {
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		shows := func(text string) bool { return bytes.Contains(data, []byte(text)) }
		// A record's whole magic: its first three bytes are in one of sixty such files by chance.
		if shows("secret") || shows("SQLite") || shows("SDc\x01") || shows("SDc\x02") {
			t.Errorf("%s can be read", path)
		}
		copied := newSession(path)
		copied.options.Encryption = &stardust.Encryption{Passphrase: "second"}
		if err := copied.open(); err != nil {
			t.Fatal(err)
		}
		got, err := stateOf(copied.db, s.payloads)
		if err = errors.Join(err, checkClean(copied.db), copied.close()); err != nil || got != want {
			t.Errorf("%s: %v\n%s\nwant\n%s", path, err, got, want)
		}
	}
}

// TestOptionsOfADocumentEncrypt enables encryption the way programs in other languages do.
func TestOptionsOfADocumentEncrypt(t *testing.T) {
	read := func(text string) (*documents.Opening, error) {
		document, err := stardust.Parse([]byte(text), stardust.DUST)
		if err != nil {
			t.Fatal(err)
		}
		defer document.Close()
		return documents.ParseOptions(document)
	}
	o, err := read(`encryption {identities ["` + testIdentity + `"] recipients [a b] passphrase "p q" optional true}`)
	if err != nil || fmt.Sprintf("%v %s %v %d", o.Encryption.Recipients, o.Encryption.Passphrase, o.Encryption.Optional, len(o.Encryption.Identities)) != "[a b] p q true 1" {
		t.Errorf("%+v, %v", o, err)
	}
	for _, wrong := range []string{`encryption true`, `encryption {identities x}`, `encryption {recipients [1]}`, `encryption {key x}`} {
		if _, err := read(wrong); !errors.Is(err, stardust.StatusInvalidArgument) || !strings.Contains(err.Error(), "encryption") {
			t.Errorf("%s: %v", wrong, err)
		}
	}
	if err := opensWith(filepath.Join(t.TempDir(), "none"), &stardust.Encryption{Identities: []string{"x"}}); !errors.Is(err, stardust.StatusInvalidArgument) {
		t.Errorf("no identity: %v", err)
	}
}

// TestARemovedKeyIsGoneAfterAnInterruptedCompaction fails each write of a superblock
// or over an old one, and removes a key from what a kill would have left, and from the open
// file. A small record may have taken the beginning of a stray copy by then.
func TestARemovedKeyIsGoneAfterAnInterruptedCompaction(t *testing.T) {
	need.SlowUnderWine(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	base := encryptedSession(t)
	must(base.open())
	second, err := base.db.AddPassphrase("second", "")
	must(err)
	slot := access.Engine(base.db).Container.Sealing().Slots[1].Encode()
	store := func(s *session, name string, seed uint64, size int) {
		_, err := s.db.Tree().Put(name, bytes.NewReader(noise.Bytes(seed, size)), nil)
		must(err)
	}
	store(base, "a", 1, 64<<10)
	for range 2 { // the trailer moves as the tables grow, and again as they shrink
		(&retentionRun{T: t, session: base}).bloatTables()
	}
	must(errors.Join(base.close(), base.open()))
	store(base, "a", 2, 100<<10)
	must(errors.Join(stepForget(1).run(base), base.close()))

	copyOf := func(from string) *session {
		s := newSession(filepath.Join(need.FastDir(t), "db"))
		s.options = base.options
		must(copyFile(from, s.path))
		if _, err := os.Stat(from + "-wal"); err == nil {
			must(copyFile(from+"-wal", s.path+"-wal"))
		}
		return s
	}
	remove := func(s *session, when string) {
		store(s, "small", 3, 100)
		if s.db.RemoveKey(second.Number) != nil { // it may ask for this
			must(errors.Join(s.close(), s.open()))
			must(s.db.RemoveKey(second.Number))
		}
		data, err := os.ReadFile(s.path)
		must(errors.Join(err, checkClean(s.db), s.close()))
		if bytes.Contains(data, slot) {
			t.Errorf("%s: the removed key is still in the file", when)
		}
	}
	for n := 1; ; n++ {
		s, left := copyOf(base.path), 0
		var killed *session
		access.SetHook(&s.options, func(op container.Op, do func() error) error {
			// The head's slots are written alone, a trailer together with its note.
			if op.Kind == container.OpWrite && !op.WAL && (op.Offset < 2*container.PageSize || len(op.Data) == 2 && len(op.Data[0]) == container.PageSize) {
				if left--; left == 0 {
					killed = copyOf(s.path)
					return syscall.EIO
				}
			}
			return do()
		})
		must(s.open())
		left = n
		_ = stepCompact().run(s) // what it leaves is what counts
		left = 0
		if killed == nil {
			if must(s.close()); n <= 4 {
				t.Error("the trailer did not move")
			}
			return
		}
		remove(s, fmt.Sprint("failed at write ", n))
		must(killed.open())
		remove(killed, fmt.Sprint("killed at write ", n))
	}
}
