package faults

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// mishap is something that a person does to a database's file while a process has it open.
// The file is dir/db, and ../backup is a backup of it.
type mishap struct {
	name string
	do   func(dir string) error
	// old is where the open file is afterwards, relative to dir; empty when it is gone.
	old string
	// restored says that the backup has its name afterwards.
	restored bool
}

func mishaps() []mishap {
	rename := func(dir string, names ...string) (err error) {
		for i := 0; i < len(names) && err == nil; i += 2 {
			err = os.Rename(filepath.Join(dir, names[i]), filepath.Join(dir, names[i+1]))
		}
		return err
	}
	removeSides := func(dir string) {
		_ = os.Remove(filepath.Join(dir, "db-wal"))
		_ = os.Remove(filepath.Join(dir, "db-shm"))
	}
	return []mishap{
		{"renamed", func(dir string) error { return rename(dir, "db", "old") }, "old", false},
		{"removed", func(dir string) error { return os.Remove(filepath.Join(dir, "db")) }, "", false},
		{"replaced", func(dir string) error { return rename(dir, "db", "old", "../backup", "db") }, "old", true},
		{"replaced with its side files", func(dir string) error {
			removeSides(dir)
			return rename(dir, "db", "old", "../backup", "db")
		}, "old", true},
		{"its directory replaced", func(dir string) error {
			return errors.Join(os.Rename(dir, dir+".old"), os.Mkdir(dir, 0o700), rename(dir, "../backup", "db"))
		}, "../dir.old/db", true},
		{"copied over", func(dir string) error {
			data, err := os.ReadFile(filepath.Join(dir, "../backup"))
			return errors.Join(err, os.WriteFile(filepath.Join(dir, "db"), data, 0o600))
		}, "", true},
	}
}

// ledger writes files, and remembers those that were acknowledged.
type ledger struct {
	prefix string
	tried  int
	acked  []string
}

func (l *ledger) put(db *stardust.DB) error {
	l.tried++
	name := fmt.Sprint(l.prefix, l.tried)
	_, err := db.Tree().Put(name, strings.NewReader(name), nil)
	if err == nil {
		l.acked = append(l.acked, name)
	}
	return err
}

// verify checks that the file at path is whole, with all of one ledger's files and none of another's.
func (l *ledger) verify(path string, stranger *ledger) error {
	s := newSession(path)
	s.options.MustExist = true
	if err := s.open(); err != nil {
		return err
	}
	errs := []error{checkClean(s.db)}
	for _, name := range l.acked {
		record, err := s.db.Tree().Lookup(0, name)
		if err == nil {
			_, err = load(s.db, record.Digest)
		}
		errs = append(errs, err)
	}
	for _, name := range stranger.acked {
		if _, err := s.db.Tree().Lookup(0, name); !errors.Is(err, stardust.StatusNotFound) {
			errs = append(errs, fmt.Errorf("it has %s of the other file: %w", name, err))
		}
	}
	return errors.Join(append(errs, s.close())...)
}

// TestAFileMayBeMovedAtAnyStep renames, replaces or removes the file before each operation on
// the disk. A second writer then takes the name, if it may. Each file ends up whole, with
// all that was acknowledged to its own writer.
func TestAFileMayBeMovedAtAnyStep(t *testing.T) {
	need.NoRace(t)
	need.Long(t)
	need.AlsoEncrypted(t)
	need.NotOnWindows(t, need.OpenFilesStay)
	seed := newSession(filepath.Join(need.FastDir(t), "db"))
	err := seed.open()
	if err == nil {
		err = errors.Join((&ledger{prefix: "seed"}).put(seed.db), seed.db.Backup(t.Context(), seed.path+".backup", nil), seed.close())
	}
	file, errFile := os.ReadFile(seed.path)
	backup, errBackup := os.ReadFile(seed.path + ".backup")
	if err := errors.Join(err, errFile, errBackup); err != nil {
		t.Fatal(err)
	}
	stride := len(mishaps()) // between them, they meet every step
	if longTests() {
		stride = 1
	}
	for i, m := range mishaps() {
		t.Run(m.name, func(t *testing.T) {
			t.Parallel()
			// The first operation writes the note by which later ones know the file. A copy
			// between its check and its write is not noticed.
			first := 1 + i%stride
			if m.name == "copied over" {
				first = 2
			}
			for step, happened := first, true; happened; step += stride {
				dir := filepath.Join(need.FastDir(t), "dir")
				err := errors.Join(os.Mkdir(dir, 0o700),
					os.WriteFile(filepath.Join(dir, "db"), file, 0o600), os.WriteFile(filepath.Join(dir, "../backup"), backup, 0o600))
				if err == nil {
					happened, err = m.happenAt(dir, step)
				}
				if err != nil {
					t.Fatalf("before operation %d: %v", step, err)
				}
			}
		})
	}
}

// happenAt reports whether the old writer made as many operations.
func (m mishap) happenAt(dir string, step int) (happened bool, err error) {
	path := filepath.Join(dir, "db")
	old, young := newSession(path), newSession(path)
	olds, youngs := &ledger{prefix: "old"}, &ledger{prefix: "young"}
	takeOver := func() error {
		if err := young.open(); err != nil {
			return err
		}
		return youngs.put(young.db)
	}
	var mu sync.Mutex
	ops := 0
	access.SetHook(&old.options, func(_ container.Op, do func() error) error {
		mu.Lock()
		defer mu.Unlock()
		if ops++; ops == step {
			happened, err = true, m.do(dir)
			if err == nil && m.restored {
				if err = takeOver(); errors.Is(err, container.ErrLocked) {
					err = nil
				}
			}
		}
		return do()
	})
	refusal := old.open()
	for i := 0; i < 2 && refusal == nil; i++ {
		refusal = olds.put(old.db)
	}
	if refusal != nil && !errors.Is(refusal, container.ErrMoved) {
		return happened, errors.Join(fmt.Errorf("the old writer is not told why: %w", refusal), old.close(), young.close())
	}
	if closed := old.close(); m.old != "" {
		err = errors.Join(err, closed)
	}
	if !happened {
		return false, err
	}
	if m.restored {
		err = errors.Join(err, takeOver(), young.close(), youngs.verify(path, olds))
	}
	if m.old != "" {
		err = errors.Join(err, olds.verify(filepath.Join(dir, m.old), youngs))
	}
	return true, err
}

// A backup that was moved into place can be read at once, and written when the process that
// has the old file open has ended.
func TestARestoredFileBesideAnOldProcess(t *testing.T) {
	need.NotOnWindows(t, need.OpenFilesStay)
	for _, readOnly := range []bool{false, true} {
		path := filepath.Join(need.FastDir(t), "db")
		old, olds := newSession(path), &ledger{prefix: "old"}
		if err := old.open(); err != nil {
			t.Fatal(err)
		}
		err := errors.Join(old.db.Backup(t.Context(), path+".backup", nil), olds.put(old.db))
		if old.options.ReadOnly = readOnly; readOnly {
			err = errors.Join(err, old.close(), old.open())
		}
		if err := errors.Join(err, os.Rename(path, path+".old"), os.Rename(path+".backup", path)); err != nil {
			t.Fatal(err)
		}
		log, _ := os.ReadFile(path + "-wal")
		young := newSession(path)
		if err := young.open(); !errors.Is(err, stardust.StatusConflict) || !strings.Contains(err.Error(), "stop that process") {
			t.Fatalf("a writer beside the old process: %v", err)
		}
		young.options.ReadOnly = true
		if err := young.open(); err != nil {
			t.Fatal(err)
		}
		if _, err := young.db.Tree().Lookup(0, olds.acked[0]); !errors.Is(err, stardust.StatusNotFound) {
			t.Errorf("a reader sees the old file's commit: %v", err)
		}
		if err := young.close(); err != nil {
			t.Fatal(err)
		}
		if now, _ := os.ReadFile(path + "-wal"); !bytes.Equal(now, log) || !exists(path+"-shm") {
			t.Error("the old file's side files were touched")
		}
		none := new(ledger)
		if err := errors.Join(old.close(), olds.verify(path+".old", none), none.verify(path, olds)); err != nil {
			t.Error(err)
		}
	}
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, os.ErrNotExist)
}

func TestNoWriteIsAcknowledgedWithoutTheLogsIndex(t *testing.T) {
	need.NotOnWindows(t, need.OpenFilesStay)
	s, files := newSession(filepath.Join(t.TempDir(), "db")), &ledger{prefix: "f"}
	if err := s.open(); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(files.put(s.db), os.Remove(s.path+"-shm")); err != nil {
		t.Fatal(err)
	}
	if err := files.put(s.db); !errors.Is(err, container.ErrMoved) {
		t.Errorf("a write that other processes cannot see: %v, want ErrMoved", err)
	}
	if err := errors.Join(s.close(), files.verify(s.path, new(ledger))); err != nil {
		t.Error(err)
	}
}
