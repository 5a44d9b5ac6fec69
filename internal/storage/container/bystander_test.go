package container

import (
	"bytes"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/base/system"
)

// copyWithLog copies an open database and its log, and adds the lock file of a writer on another machine.
func copyWithLog(t *testing.T, from, to, claimedPath string) {
	t.Helper()
	other := lockFileOwner{Path: claimedPath, Writes: true}
	ofAnotherMachine(&other)
	var claim bytes.Buffer
	err := errors.Join(copyToNewFile(from, to), copyToNewFile(from+"-wal", to+"-wal"), other.writeTo(&claim))
	if err := errors.Join(err, os.WriteFile(to+lockFileSuffix, claim.Bytes(), 0o600)); err != nil {
		t.Fatal(err)
	}
}

func TestABystanderReadsTheLogAndChangesNothing(t *testing.T) {
	for name, o := range map[string]Options{"plain": {}, "encrypted": encrypted(t)} {
		t.Run(name, func(t *testing.T) {
			original, dir := filepath.Join(t.TempDir(), "db"), t.TempDir()
			o.Create = true
			writer := connect(t, openTest(t, original, o))
			defer writer.Close()
			run(t, writer, `CREATE TABLE t (a INTEGER PRIMARY KEY, b BLOB)`)
			run(t, writer, `INSERT INTO t (b) SELECT randomblob(3000) FROM generate_series(1, 20)`)
			run(t, writer, `PRAGMA wal_checkpoint(TRUNCATE)`)
			run(t, writer, `INSERT INTO t (b) SELECT randomblob(3000) FROM generate_series(1, 100)`)
			path := filepath.Join(dir, "db")
			copyWithLog(t, original, path, original)
			before := readAll(t, dir)

			// The original is in sight, so the reader knows a copy and does not wait.
			c := openTest(t, path, Options{ReadOnly: true, Credentials: o.Credentials, LockTimeout: time.Hour})
			conn := connect(t, c)
			wantText(t, conn, `SELECT count(*) FROM t WHERE length(b) = 3000`, "120")
			wantText(t, conn, `PRAGMA integrity_check`, "ok")
			if !maps.Equal(before, readAll(t, dir)) {
				t.Errorf("it changed something among %s", names(t, dir))
			}

			// The other machine begins its log anew, with other pages in the same places.
			run(t, writer, `PRAGMA wal_checkpoint(TRUNCATE)`)
			run(t, writer, `INSERT INTO t (b) SELECT randomblob(3000) FROM generate_series(1, 200)`)
			log, err := os.ReadFile(original + "-wal")
			if err := errors.Join(err, system.WritePrivate(path+"-wal", log), conn.Exec(`PRAGMA shrink_memory`)); err != nil {
				t.Fatal(err)
			}
			if err := conn.Exec(`SELECT sum(length(b)) FROM t`); !errors.Is(err, ErrLocked) {
				t.Errorf("it read on in another log: %v", err)
			}
			_ = conn.Close()
		})
	}
}

func TestAReaderDoesNotStandByAWriterThatIsAtWork(t *testing.T) {
	path := plantClaim(t, func(c *lockFileOwner) {
		ofAnotherMachine(c)
		c.Writes = true
	})
	f, _, err := openFile(path, false)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	k := &lockFile{self: lockFileOwner{Path: path}}
	if err := k.tryAcquire(true); !errors.Is(err, ErrLocked) {
		t.Fatalf("it did not wait: %v", err)
	}
	if _, err := f.WriteAt((&controlRecord{sequence: 1000}).encode(), headControlOff); err != nil {
		t.Fatal(err)
	}
	k.timedOut = true
	if err := k.tryAcquire(true); !errors.Is(err, ErrLocked) {
		t.Errorf("it went on after a write: %v", err)
	}
}
