package container_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// Each row of the base has a page to itself, and commit n raises the version of every row whose number n divides.
const baseRows, sparseCommits = 24, 8

func versionsAfter(commits int) (text string) {
	for row := 1; row <= baseRows; row++ {
		version := 0
		for n := 1; n <= commits; n++ {
			if row%n == 0 && n > 1 {
				version++
			}
		}
		text += fmt.Sprint(version)
	}
	return text
}

// newSparseFile makes a base, and returns the path of a sparse file over it.
func newSparseFile(t *testing.T, o container.Options) string {
	base := filepath.Join(need.FastDir(t), "base")
	o.Create = true
	s, err := start(base, o)
	kit.Must(t, err)
	kit.Must(t, s.conn.Exec(`CREATE TABLE v (n INTEGER PRIMARY KEY, version INT, body BLOB)`))
	for n := 1; n <= baseRows; n++ {
		kit.Must(t, s.conn.Exec(fmt.Sprintf(`INSERT INTO v VALUES (%d, 0, randomblob(3000))`, n)))
	}
	path := filepath.Join(filepath.Dir(base), "sparse")
	kit.Must(t, s.close(), container.MakeSparse(base, path), os.Remove(base))
	return path
}

func changeSparseFile(t *testing.T, path string, o container.Options, committed func(n int)) {
	s, err := start(path, o)
	kit.Must(t, err)
	kit.Must(t, s.conn.Exec(`PRAGMA wal_autocheckpoint = 10`))
	for n := 2; n <= sparseCommits; n++ {
		kit.Must(t, s.conn.Exec(fmt.Sprintf(`UPDATE v SET version = version + 1 WHERE n %% %d = 0`, n)))
		committed(n)
	}
	kit.Must(t, s.close())
}

func readVersions(path string, o container.Options) (text string, err error) {
	o.Hook = unsynced
	s, err := start(path, o)
	if err != nil {
		return "", err
	}
	stmt, _, err := s.conn.Prepare(`SELECT version FROM v ORDER BY n`)
	if err == nil {
		for stmt.Step() {
			text += stmt.ColumnText(0)
		}
		err = errors.Join(stmt.Err(), stmt.Close())
	}
	return text, errors.Join(err, s.close())
}

func plainAndEncrypted(t *testing.T, test func(*testing.T, container.Options)) {
	need.SlowUnderWine(t)
	t.Run("plain", func(t *testing.T) { test(t, container.Options{}) })
	t.Run("encrypted", func(t *testing.T) { test(t, encrypted(t)) })
}

func TestAZeroedPageOfASparseFileNeverShowsThatOfTheBase(t *testing.T) {
	need.NoRace(t)
	plainAndEncrypted(t, func(t *testing.T, o container.Options) {
		path := newSparseFile(t, o)
		changeSparseFile(t, path, o, func(int) {})
		intact, err := os.ReadFile(path)
		kit.Must(t, err)
		refused := 0
		for at := 0; at+container.PageSize <= len(intact); at += container.PageSize {
			damaged := bytes.Clone(intact)
			if clear(damaged[at:][:container.PageSize]); bytes.Equal(damaged, intact) {
				continue
			}
			kit.Must(t, os.WriteFile(path, damaged, 0o600))
			if got, err := readVersions(path, o); err != nil {
				refused++
			} else if got != versionsAfter(sparseCommits) {
				t.Errorf("with zeros at %d, the versions are %s", at, got)
			}
		}
		if refused < baseRows/2 {
			t.Errorf("only %d reads were refused", refused)
		}
	})
}

func TestTheRecordsOfASparseFileStayOutOfItsSyncs(t *testing.T) {
	need.NoRace(t)
	plainAndEncrypted(t, func(t *testing.T, o container.Options) {
		path, data, written := newSparseFile(t, o), noise.Bytes(1, 1<<20), 0
		counting := o
		counting.Hook = func(op container.Op, do func() error) error {
			written += len(bytes.Join(op.Data, nil))
			return do()
		}
		s, err := start(path, counting)
		kit.Must(t, err)
		at, err := s.h.Append(digest.Of(data), data)
		kit.Must(t, err, s.h.Sync(), s.conn.Exec(`UPDATE v SET version = 1 WHERE n = 1`), s.close())
		if written >= len(data) {
			t.Errorf("the files that are synced have got %d bytes", written)
		}
		s, err = start(path, o)
		kit.Must(t, err)
		got := make([]byte, len(data))
		kit.Must(t, s.h.Read(at, digest.Of(data), got), s.h.Erase(at), s.close())
		if left, err := os.ReadFile(path + "-records"); err != nil || len(bytes.Trim(left, "\x00")) > 0 {
			t.Errorf("an erased record has left bytes: %v", err)
		}
	})
}

func TestAPowerCutLeavesASparseFileWithEveryAcknowledgedCommit(t *testing.T) {
	need.NoRace(t)
	plainAndEncrypted(t, func(t *testing.T, o container.Options) {
		path, r := newSparseFile(t, o), &recorder{commits: 1}
		before, err := os.ReadFile(path)
		kit.Must(t, err)
		var lists [][]byte // the list of written pages, as it is at each operation
		recording := o
		recording.Hook = func(op container.Op, do func() error) error {
			list, err := os.ReadFile(path + "-pages")
			lists = append(lists, list)
			return errors.Join(err, r.hook(op, do))
		}
		changeSparseFile(t, path, recording, func(n int) { r.commits = n })
		rng := rand.New(rand.NewPCG(7, 7))
		file, log := &platter{durable: before, exists: true}, &platter{}
		for i, op := range r.ops {
			map[bool]*platter{false: file, true: log}[op.WAL].add(op)
			crash := crashes()[i%len(crashes())]
			data, _ := file.crash(crash.keep(rng, len(file.pending)))
			_, _ = os.Remove(path+"-shm"), os.Remove(path+"-wal")
			kit.Must(t, os.WriteFile(path, data, 0o600), os.WriteFile(path+"-pages", lists[i], 0o600))
			if data, exists := log.crash(crash.keep(rng, len(log.pending))); exists {
				kit.Must(t, os.WriteFile(path+"-wal", data, 0o600))
			}
			if got, err := readVersions(path, o); err != nil || got != versionsAfter(r.acked[i]) && got != versionsAfter(r.acked[i]+1) {
				t.Errorf("after operation %d and crash %q, with %d commits: %s, %v", i, crash.name, r.acked[i], got, err)
			}
		}
	})
}
