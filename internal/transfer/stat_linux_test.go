package transfer

import (
	"os"
	"testing"
	"time"
)

func TestOnlyARealChangeTimeSparesReadingAFile(t *testing.T) {
	for _, c := range []struct {
		keeps bool
		ctime time.Time
		want  bool
	}{{true, time.Unix(100, 1), true}, {true, time.Unix(100, 0), false}, {false, time.Unix(100, 1), false}} {
		s := stat{exact: true, keepsCTime: c.keeps, ctime: c.ctime.UnixNano()}
		if e := s.entry("a", time.Unix(200, 0)); s.unchanged(&e) != c.want {
			t.Errorf("%+v: unchanged is %v", c, !c.want)
		}
	}
	disk := t.TempDir()
	writeFile(t, disk+"/a", "")
	for path, want := range map[string]bool{disk: true, "/proc/sys": false} {
		dir, err := os.Open(path)
		mustAll(t, err)
		defer dir.Close()
		if entries, err := readEntries(dir, 1, nil); err != nil || entries[0].stat.keepsCTime != want {
			t.Errorf("%s: %+v, %v", path, entries, err)
		}
	}
}
