package catalog

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/testing/kit"
)

func TestSoftwareThatRunsTriggersCannotWriteToALiveFile(t *testing.T) {
	path := "file:" + filepath.ToSlash(filepath.Join(t.TempDir(), "db"))
	c, err := Open(path, Options{})
	kit.Must(t, err)
	defer c.Close()
	earlier, err := sqlite3.Open(path)
	kit.Must(t, err)
	defer earlier.Close()
	const insert = `INSERT INTO log(record, crc) VALUES(x'', 0)`
	kit.Must(t, c.Write(t.Context(), func(tx *Tx) error { return tx.MakePartial("read") }), c.Write(t.Context(), (*Tx).MakeLive))
	if err := earlier.Exec(insert); err == nil || !strings.Contains(err.Error(), "replicate --live") || !c.IsLive() {
		t.Errorf("live: %v; the insert: %v", c.IsLive(), err)
	}
	kit.Must(t, c.Write(t.Context(), (*Tx).MakeWhole))
	if err := earlier.Exec(insert); err != nil || c.IsLive() {
		t.Errorf("live: %v; the insert: %v", c.IsLive(), err)
	}
}
