package container

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/kit"
)

// TestTemporaryFilesOfAnEncryptedFileCannotBeRead finds them among the process's
// descriptors, since they have no names.
func TestTemporaryFilesOfAnEncryptedFileCannotBeRead(t *testing.T) {
	dir := kit.PlainDir(t)
	t.Setenv("SQLITE_TMPDIR", dir)
	o := encrypted(t)
	o.Create = true
	conn := connect(t, openTest(t, filepath.Join(t.TempDir(), "db"), o))
	defer conn.Close()
	// This is the database that VACUUM makes, but it stays open.
	run(t, conn, `PRAGMA temp_store = FILE; ATTACH '' AS scratch; PRAGMA scratch.cache_size = 1;
		CREATE TABLE scratch.t AS SELECT 'readable ' || hex(randomblob(300)) AS b FROM generate_series(1, 200)`)
	wantText(t, conn, `SELECT count(*) FROM scratch.t WHERE b LIKE 'readable %'`, "200")
	size := 0
	for fd := range strings.FieldsSeq(names(t, "/proc/self/fd")) {
		link := filepath.Join("/proc/self/fd", fd)
		if target, _ := os.Readlink(link); filepath.Dir(target) != dir {
			continue
		}
		data, err := os.ReadFile(link)
		if size += len(data); err != nil || bytes.Contains(data, []byte("readable")) {
			t.Errorf("a temporary file has the rows in it (%v)", err)
		}
	}
	if size == 0 {
		t.Error("no temporary file was written")
	}
}
