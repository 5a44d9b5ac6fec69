package container

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/storage/seal"
)

// passphraseSlot returns a slot that costs nearly nothing to open.
func passphraseSlot(t testing.TB, key seal.Key, number byte, passphrase string) seal.Slot {
	t.Helper()
	slot, err := seal.NewPassphraseSlot(key, passphrase, "", seal.Cost{Passes: 1, Memory: 8, Threads: 1})
	if err != nil {
		t.Fatal(err)
	}
	slot.Number = number
	return slot
}

func with(passphrase string) *seal.Credentials {
	return &seal.Credentials{Passphrase: func() (string, error) { return passphrase, nil }}
}

// encrypted returns options that make and open encrypted files.
func encrypted(t testing.TB) Options {
	t.Helper()
	key := seal.NewKey()
	return Options{Encryption: &Sealing{Key: key, Slots: []seal.Slot{passphraseSlot(t, key, 1, "x")}}, Credentials: with("x")}
}

// readAll returns the files of a directory.
func readAll(t testing.TB, dir string) map[string]string {
	t.Helper()
	all := make(map[string]string)
	for name := range strings.FieldsSeq(names(t, dir)) {
		data, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		all[name] = string(data)
	}
	return all
}

// TestNothingOfAnEncryptedFileCanBeRead looks at the file, its log and its shared
// memory, in use and at rest.
func TestNothingOfAnEncryptedFileCanBeRead(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "db")
	o := encrypted(t)
	o.Create = true
	c := openTest(t, path, o)
	conn := connect(t, c)
	run(t, conn, `CREATE TABLE readable (a INTEGER PRIMARY KEY, b TEXT)`)
	run(t, conn, `INSERT INTO readable (b) SELECT 'the content ' || hex(randomblob(300)) FROM generate_series(1, 2000)`)
	run(t, conn, `PRAGMA wal_checkpoint(PASSIVE)`)
	run(t, conn, `UPDATE readable SET b = b || ' changed' WHERE a % 10 = 0`)
	want, err := queryText(conn, `SELECT b FROM readable`)
	if err != nil {
		t.Fatal(err)
	}
	look := func(when string, files int) {
		all := readAll(t, dir)
		if len(all) != files {
			t.Errorf("%s: %d files", when, len(all))
		}
		for name, data := range all {
			for _, text := range []string{"SQLite", "readable", "CREATE", "content", "changed"} {
				if strings.Contains(data, text) {
					t.Errorf("%s: %s has %q in it", when, name, text)
				}
			}
		}
	}
	look("in use", 3)
	if n, kind, err := c.readControlRecord(headControlOff); err != nil || kind != controlIntact || n.holder != (Holder{PID: int64(os.Getpid())}) {
		t.Errorf("the note in use: %+v, %v, %v", n, kind, err)
	}
	if err := errors.Join(conn.Close(), c.Close()); err != nil {
		t.Fatal(err)
	}
	look("at rest", 1)
	o.ReadOnly = true
	c = openTest(t, path, o)
	conn = connect(t, c)
	defer conn.Close()
	wantText(t, conn, `SELECT b FROM readable`, want)
	wantText(t, conn, `PRAGMA integrity_check`, "ok")
}

// TestAnEncryptedFileWantsItsKey checks that without the key, a file left with a log is
// refused and the files next to it are unchanged.
func TestAnEncryptedFileWantsItsKey(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "db")
	o := encrypted(t)
	for name, data := range killed(t, o) {
		if err := os.WriteFile(filepath.Join(dir, "db"+name), []byte(data), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	before := readAll(t, dir)
	for _, try := range []struct {
		o    Options
		want error
	}{
		{Options{}, seal.ErrNoKey},
		{Options{ReadOnly: true}, seal.ErrNoKey},
		{Options{Create: true}, seal.ErrNoKey},
		{Options{Credentials: with("y")}, seal.ErrWrongKey},
		{Options{Credentials: with("y"), ReadOnly: true}, seal.ErrWrongKey},
	} {
		if _, err := Open(path, try.o); !errors.Is(err, try.want) || !strings.Contains(err.Error(), path) {
			t.Errorf("%+v: %v", try.o, err)
		}
	}
	if after := readAll(t, dir); fmt.Sprint(after) != fmt.Sprint(before) {
		t.Error("a refused open changed something")
	}
	c := openTest(t, path, Options{Credentials: with("x")})
	conn := connect(t, c)
	defer conn.Close()
	wantText(t, conn, `SELECT count(*) FROM t`, "20")
}

// killed returns the files left by a killed writer, keyed by file name suffix. Some
// data is only in the log.
func killed(t testing.TB, o Options) map[string]string {
	t.Helper()
	dir := t.TempDir()
	o.Create = true
	c := openTest(t, filepath.Join(dir, "db"), o)
	conn := connect(t, c)
	defer conn.Close()
	run(t, conn, `CREATE TABLE t (a INTEGER PRIMARY KEY, b BLOB)`)
	for range 20 {
		run(t, conn, `INSERT INTO t (b) VALUES (randomblob(3000))`)
	}
	left := make(map[string]string)
	for name, data := range readAll(t, dir) {
		left[strings.TrimPrefix(name, "db")] = data
	}
	return left
}

// TestALogOfAnEncryptedFileIsItsOwn puts foreign logs next to a file and moves frames
// within its own log: either the committed data is present or the file is refused. A
// foreign log is kept.
func TestALogOfAnEncryptedFileIsItsOwn(t *testing.T) {
	o := encrypted(t)
	mine, same, other, plain := killed(t, o), killed(t, o), killed(t, encrypted(t)), killed(t, Options{})
	frame := func(log string, n int) string {
		return log[sealedWALHeaderSize+int64(n)*sealedFrameSize:][:sealedFrameSize]
	}
	change := func(log string, n int, to string) string {
		at := sealedWALHeaderSize + int64(n)*sealedFrameSize
		return log[:at] + to + log[at+sealedFrameSize:]
	}
	own := mine["-wal"]
	for name, log := range map[string]string{
		"of a file with the same key":  same["-wal"],
		"of a file with another key":   other["-wal"],
		"of a plain file":              plain["-wal"],
		"with two frames swapped":      change(change(own, 3, frame(own, 4)), 4, frame(own, 3)),
		"with a frame in two places":   change(own, 8, frame(own, 7)),
		"with a frame of another file": change(own, 8, frame(same["-wal"], 8)),
		"cut":                          mine["-wal"][:len(mine["-wal"])/2],
	} {
		path := filepath.Join(t.TempDir(), "db")
		if err := errors.Join(os.WriteFile(path, []byte(mine[""]), 0o600), os.WriteFile(path+"-wal", []byte(log), 0o600)); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(path, o); !errors.Is(err, ErrLogMissing) && !errors.Is(err, ErrLogDamaged) {
			t.Errorf("a log %s: %v", name, err)
		}
		if left, err := os.ReadFile(path + "-wal"); err != nil || string(left) != log {
			t.Errorf("a log %s did not stay as it was", name)
		}
	}
	// A foreign log next to a file at rest is set aside.
	for name, pair := range map[string][2]string{
		"of a file with another key, beside an encrypted file": {string(sampleOf(t, o)), other["-wal"]},
		"of a plain file, beside an encrypted one":             {string(sampleOf(t, o)), plain["-wal"]},
		"of an encrypted file, beside a plain one":             {string(sample(t)), mine["-wal"]},
	} {
		dir := t.TempDir()
		path := filepath.Join(dir, "db")
		if err := errors.Join(os.WriteFile(path, []byte(pair[0]), 0o600), os.WriteFile(path+"-wal", []byte(pair[1]), 0o600)); err != nil {
			t.Fatal(err)
		}
		if err := openTest(t, path, Options{Credentials: with("x")}).Close(); err != nil {
			t.Fatal(err)
		}
		kept := false
		for file, data := range readAll(t, dir) {
			kept = kept || strings.HasPrefix(file, "db-wal.foreign-") && data == pair[1]
		}
		if !kept {
			t.Errorf("a log %s was not kept", name)
		}
	}
}

// TestWhoLacksTheKeyCannotForge modifies the unencrypted parts and fixes up their checksums.
func TestWhoLacksTheKeyCannotForge(t *testing.T) {
	o := encrypted(t)
	good := sampleOf(t, o)
	s, err := decodeSuperblock(good[:PageSize])
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "db")
	for name, data := range map[string][]byte{
		"superblock": edit(good, func(p []byte) {
			for _, at := range []int64{0, PageSize, s.trailerOffset} {
				p[at+sbGeneration]++
				resum(p[at : at+PageSize])
			}
		}),
		"notes": edit(good, func(p []byte) {
			for _, at := range []int64{headControlOff, s.trailerControlOffset()} {
				n, _ := decodeControlRecord(p[at : at+controlSize])
				n.checkpointedWAL = walPosition{}
				copy(p[at:], n.encode())
			}
		}),
	} {
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(path, o); !errors.Is(err, ErrDamaged) && !errors.Is(err, ErrLogDamaged) {
			t.Errorf("a forged %s: %v", name, err)
		}
		if left, err := os.ReadFile(path); err != nil || !bytes.Equal(left, data) {
			t.Errorf("a forged %s: the file did not stay as it was", name)
		}
	}
}

// TestSlotsSurviveACrash changes the slots and crashes after each operation, keeping
// all or none of the unsynced writes: one set of slots is intact, and no trace of a
// removed slot remains once a writer has opened the file.
func TestSlotsSurviveACrash(t *testing.T) {
	o := encrypted(t)
	path := filepath.Join(t.TempDir(), "db")
	if err := os.WriteFile(path, sampleOf(t, o), 0o600); err != nil {
		t.Fatal(err)
	}
	old, added := o.Encryption.Slots[0], passphraseSlot(t, o.Encryption.Key, 2, "new")
	images := make(map[string]int) // completed step, keyed by content
	step := 0
	record := o
	record.Hook = func(op Op, do func() error) error {
		if op.Kind == OpSync { // nothing that came after the last sync reached the disk
			images[readAll(t, filepath.Dir(path))["db"]] = step
		}
		if err := do(); err != nil {
			return err
		}
		images[readAll(t, filepath.Dir(path))["db"]] = step
		return nil
	}
	c := openTest(t, path, record)
	for i, slots := range [][]seal.Slot{{old, added}, {added}} {
		step = i + 1
		err := c.UpdateKeySlots(func(seal.Key, []seal.Slot) ([]seal.Slot, error) { return slots, nil })
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := c.UpdateKeySlots(func(seal.Key, []seal.Slot) ([]seal.Slot, error) { return nil, nil }); err == nil {
		t.Error("all slots could be removed")
	}
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	if at := readAll(t, filepath.Dir(path))["db"]; strings.Contains(at, string(old.Encode())) {
		t.Error("the removed slot is still in the file")
	}
	if len(images) < 8 {
		t.Fatalf("only %d images", len(images))
	}
	for image, step := range images {
		if err := os.WriteFile(path, []byte(image), 0o600); err != nil {
			t.Fatal(err)
		}
		_ = os.Remove(path + "-wal")
		var opens []string
		for _, passphrase := range []string{"x", "new"} {
			c, err := Open(path, Options{Credentials: with(passphrase)})
			if err != nil {
				continue
			}
			opens = append(opens, passphrase)
			slots := c.Sealing().Slots
			if err := c.Close(); err != nil {
				t.Error(err)
			}
			if left := readAll(t, filepath.Dir(path))["db"]; len(slots) == 1 && slots[0].Number == 2 && strings.Contains(left, string(old.Encode())) {
				t.Errorf("step %d: a removed slot is in the file after the next writer", step)
			}
		}
		if got, want := strings.Join(opens, " "), [][]string{{"x"}, {"x", "x new"}, {"x new", "new"}}[step]; got != want[0] && got != want[len(want)-1] {
			t.Errorf("step %d: the file opens with %q", step, got)
		}
	}
}

// FuzzLogReader reads arbitrary logs: data that fails to decrypt reads as zeros, and no
// more is returned than the file holds.
func FuzzLogReader(f *testing.F) {
	o := encrypted(f)
	log := killed(f, o)["-wal"]
	f.Add([]byte(log[:3*sealedFrameSize]), int64(0), 5000)
	f.Add([]byte(log[:sealedWALHeaderSize+100]), int64(walHeaderSize), frameSize)
	f.Add([]byte{}, int64(1<<40), 1)
	keys := o.Encryption.Key.Of([16]byte{}, nil)
	f.Fuzz(func(t *testing.T, data []byte, off int64, n int) {
		if off < 0 || off > 1<<50 || n < 0 || n > 1<<16 {
			return
		}
		p := make([]byte, n)
		got, err := (&sealedWALReader{bytes.NewReader(data), keys}).ReadAt(p, off)
		if got < n && !isEOF(err) || got > 0 && off+int64(got) > plainWALSize(int64(len(data))) {
			t.Fatalf("%d bytes from %d on: %d, %v", n, off, got, err)
		}
		if len(bytes.Trim(p, "\x00")) > 0 {
			t.Fatal("bytes of another file")
		}
	})
}
