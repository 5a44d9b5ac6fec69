package container

import (
	"path/filepath"
	"testing"
	"time"
)

// A connection that moves a read mark locks it for a moment.
func TestAReadGoesOnOnceTheReadMarksAreFree(t *testing.T) {
	const firstReadLock, readLocks = 123, 5 // SQLite's locks in the shared memory
	c := openTest(t, filepath.Join(t.TempDir(), "db"), Options{Create: true})
	conn := connect(t, c)
	defer conn.Close()
	run(t, conn, `CREATE TABLE t AS SELECT 7 AS a`)
	wantText(t, conn, `SELECT a FROM t`, "7")

	other, err := openLocks(c.shmPath())
	if err != nil {
		t.Fatal(err)
	}
	for readLock := range int64(readLocks) {
		err := other.acquire(firstReadLock+readLock, true, 0, nil)
		if err != nil {
			t.Fatal(err)
		}
	}
	released := make(chan error)
	time.AfterFunc(100*time.Millisecond, func() { released <- other.Close() })
	wantText(t, conn, `SELECT a FROM t`, "7")
	err = <-released
	if err != nil {
		t.Fatal(err)
	}
	run(t, conn, `INSERT INTO t VALUES (8)`)
	wantText(t, conn, `SELECT a FROM t`, "7,8")
}
