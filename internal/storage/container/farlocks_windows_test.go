package container

import (
	"bytes"
	"errors"
	"path/filepath"
	"testing"
)

// Windows fails a read or write of a locked byte, and Wine does not. So this test asks at every change
// which bytes are locked.
func TestNoLockedByteIsReadOrWritten(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	table(t, path)
	locked := func(path string, size int64) bool {
		return probeLocks(path, func(l *locks) bool { return l.checkUnlocked(0, size) != nil })
	}
	check := func() {
		// Of the shared memory, only the header is read.
		if locked(path, lockBase) || locked(path+"-wal", lockBase) || locked(path+"-shm", walIndexHeaderSize) {
			t.Error("content is locked")
		}
	}
	reading := connect(t, openTest(t, path, Options{ReadOnly: true}))
	defer reading.Close()
	run(t, reading, `BEGIN; SELECT * FROM sqlite_schema`)
	if !locked(path+"-shm", PageSize) {
		t.Fatal("the test cannot see locks")
	}
	c := openTest(t, path, Options{Hook: func(_ Op, do func() error) error {
		check()
		return do()
	}})
	if c.aux.savedSHM != nil {
		t.Error("the writer read all of the shared memory")
	}
	writing := connect(t, c)
	defer writing.Close()
	run(t, writing, `BEGIN IMMEDIATE; CREATE TABLE later(x)`)
	content := bytes.Repeat([]byte("x"), 2*PageSize)
	got := make([]byte, len(content))
	_, err := c.Allocate(sqliteLockOffset + PageSize)
	err = errors.Join(err, c.WriteAt(sqliteLockOffset-PageSize, content), c.ReadPieces(sqliteLockOffset-PageSize, got))
	if err != nil || !bytes.Equal(got, content) {
		t.Errorf("content around 1 GiB: %v", err)
	}
	run(t, writing, `COMMIT`)
	check()
}
