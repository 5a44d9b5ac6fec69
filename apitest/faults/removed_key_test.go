package faults

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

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
