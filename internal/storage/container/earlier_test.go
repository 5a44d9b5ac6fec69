package container

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/ncruces/go-sqlite3/vfs"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// An earlier release locks the file as the driver does.
func TestOnlyAnEarlierReleaseIsTakenForOne(t *testing.T) {
	need.NotOnWindows(t, "there any process is")
	path := filepath.Join(t.TempDir(), "db")
	writer := openTest(t, path, Options{Create: true})
	for _, c := range []*Container{writer, openTest(t, path, Options{ReadOnly: true})} {
		conn := connect(t, c)
		defer conn.Close()
		wantText(t, conn, `SELECT count(*) FROM sqlite_schema`, "0")
	}
	conn := connect(t, writer)
	defer conn.Close()
	earlier, _, err := vfs.Find("").(vfs.VFSFilename).OpenFilename(conn.Filename("main"), vfs.OPEN_READONLY)
	kit.Must(t, err, writer.ExcludeEarlierReleases())
	defer earlier.Close()
	if earlier.Lock(vfs.LOCK_SHARED) == nil {
		t.Fatal("it was not kept out")
	}
	writer.AdmitEarlierReleases()
	kit.Must(t, earlier.Lock(vfs.LOCK_SHARED))
	if err := writer.ExcludeEarlierReleases(); !errors.Is(err, ErrEarlierRelease) {
		t.Error(err)
	}
}
