package bucketdb

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// has reports whether the cache has the name or the content of a file.
func (m *slotMachine) has(number int) (found bool) {
	name, secret := slotFile(number)
	m.eachFile(func(path string, _ fs.FileInfo) {
		data, _ := os.ReadFile(path) // a log may end meanwhile
		found = found || bytes.Contains(data, secret[1000:1064]) || bytes.Contains(data, []byte(name))
	})
	return found
}

func (m *slotMachine) erase(r *Replica, number int) (*stardust.EraseReport, error) {
	name, _ := slotFile(number)
	return r.Erase(m.Context(), name, nil)
}

func TestAnEraseReachesOtherSpellingsAndOpenDatabases(t *testing.T) {
	need.NotOnWindows(t, need.OpenFilesStay)
	m := newSlotMachine(t, 2)
	spelled := *m
	spelled.cache.URL += "?another=spelling"
	open, idle := spelled.open(true), spelled.open(true)
	m.read(open, 0, 1)
	must(t, idle.Close())
	if !m.has(0) {
		t.Fatal("the file was not cached")
	}
	eraser := m.open(false)
	report, err := m.erase(eraser, 0)
	must(t, err, eraser.Close())
	if len(report.Stays) != 0 || report.Bytes != slotFileSize || m.has(0) {
		t.Errorf("the report is %+v; the cache has the erased file: %v", report, m.has(0))
	}
	m.read(open, 1, 1)
	if must(t, open.Close()); m.has(0) {
		t.Error("the cache has the erased file, although all have closed it")
	}
}

// Unlike the tests of a slotMachine, this one is quick enough for Wine, where open files cannot be deleted.
func TestTheCacheLacksAnErasedNameOnceTheEraserHasClosed(t *testing.T) {
	const secret = "a-secret-name"
	b := newCachedBucket(t, secret, "other")
	m := &slotMachine{T: t, cache: *b.cache}
	eraser := b.open(false)
	report, err := eraser.Erase(t.Context(), secret, nil)
	if must(t, err, eraser.Close()); len(report.Stays) != 0 {
		t.Errorf("the erase lists %+v", report.Stays)
	}
	m.eachFile(func(path string, _ fs.FileInfo) {
		if data, _ := os.ReadFile(path); bytes.Contains(data, []byte(secret)) {
			t.Errorf("%s has the name", path)
		}
	})
	next := b.open(true)
	defer next.Close()
	if b.mustHave(next.DB, "other"); next.Cloned {
		t.Error("the eraser has left no base")
	}
}

func TestAnEraseListsAReplicaWithLostCommits(t *testing.T) {
	m := newSlotMachine(t, 1)
	first := m.open(false)
	put(t, first.DB, "lost", []byte("precious"))
	must(t, first.Close(), m.store.Delete(t.Context(), batchlog.Path(int64(len(objectsOf(t, m.store, batchlog.Prefix))))))
	report, err := m.erase(m.open(false), 0)
	if !status.HasCode(err, stardust.CodeIncomplete) || len(report.Stays) != 1 || report.Stays[0].Reason != stardust.StaySetAside {
		t.Errorf("erase: %v with %+v, want the replica that was set aside", err, report)
	}
}

func TestANewDatabaseAtTheURLLeavesTheLastCopyOfTheOldOne(t *testing.T) {
	m := newSlotMachine(t, 1)
	old := m.open(true)
	m.read(old, 0, 1)
	must(t, old.Close())
	m.store = &talliedStore{Store: memory.New(nil)}
	mustPush(t, newDB(t), m.store)
	if must(t, m.open(false).Close()); !m.has(0) {
		t.Error("the cache has lost the only copy")
	}
}

func TestAWritersOwnForgetsLeaveItsCacheWithinTheLimit(t *testing.T) {
	m := newSlotMachine(t, 1)
	m.size = 4 * slotFileSize
	r := m.open(false)
	for round := range uint64(16) {
		put(t, r.DB, "checkpoint", noise.Bytes(100+round, slotFileSize))
		must(t, errOf(r.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1})))
	}
	kit.Eventually(t, "the cache is within its limit", func() bool { return m.storedBytes() <= 2*m.size })
}

func TestAnOpenDoesNotWaitForAStalledClone(t *testing.T) {
	if need.Short(t) {
		t.Skip("it waits for many seconds of real time")
	}
	t.Parallel()
	m := newSlotMachine(t, 1)
	m.cache.makeDir()
	unlock, err := m.cache.location().Lock(t.Context())
	must(t, err)
	defer unlock()
	m.read(m.open(true), 0, 1)
}

func TestAnUnwritableCacheFallsBackOnOnePrivateDirectory(t *testing.T) {
	if system.Windows {
		t.Skip("the temporary directory is not checked on Windows")
	}
	m := newSlotMachine(t, 1)
	t.Setenv("TMPDIR", t.TempDir())
	m.cache.Dir = filepath.Join(os.DevNull, "cache")
	downloadsOfARun := func() int64 {
		before, r := m.store.downloads.Load(), m.open(true)
		m.read(r, 0, 1)
		must(t, r.Close())
		return m.store.downloads.Load() - before
	}
	if downloadsOfARun() == 0 || downloadsOfARun() != 0 {
		t.Error("the second run did not find what the first had cached")
	}
	must(t, os.Chmod(system.UserTempDir(), 0o777))
	if downloadsOfARun() == 0 {
		t.Error("a directory that others can write was used")
	}
}
