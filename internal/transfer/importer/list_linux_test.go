package importer

import (
	"os"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

func TestOnlyARealChangeTimeSparesReadingAFile(t *testing.T) {
	for _, c := range []struct {
		keeps bool
		ctime time.Time
		want  bool
	}{{true, time.Unix(100, 1), true}, {true, time.Unix(100, 0), false}, {false, time.Unix(100, 1), false}} {
		s := localfs.Stat{Exact: true, KeepsCTime: c.keeps, CTime: c.ctime.UnixNano()}
		if e := s.Entry("a", time.Unix(200, 0)); s.Unchanged(&e) != c.want {
			t.Errorf("%+v: unchanged is %v", c, !c.want)
		}
	}
	disk := t.TempDir()
	writeFile(t, disk+"/a", "")
	for path, want := range map[string]bool{disk: true, "/proc/sys": false} {
		dir, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		defer dir.Close()
		if entries, err := readEntries(dir, 1, nil); err != nil || entries[0].stat.KeepsCTime != want {
			t.Errorf("%s: %+v, %v", path, entries, err)
		}
	}
}
