//go:build linux

package mount

import (
	"os"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/stardustdb/stardust/internal/db/core"
)

// changed returns a change time, which the kernel asks the mount for.
func (f *fixture) changed(name string) time.Time {
	f.t.Helper()
	var s unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, f.path(name), unix.AT_SYMLINK_NOFOLLOW|unix.AT_STATX_FORCE_SYNC, unix.STATX_CTIME, &s); err != nil {
		f.t.Fatal(err)
	}
	return time.Unix(s.Ctime.Sec, int64(s.Ctime.Nsec))
}

// Incremental backups go by change times, since programs can set the others back.
func TestAChangeTimeIsThatOfTheLastCommit(t *testing.T) {
	f := mounted(t, nil)
	for _, c := range []struct{ name, script string }{
		{"f", "echo one >f; touch -d 2001-01-01 f"},
		{"f", "chmod 600 f"},
		{"g", "mv f g"},
		{"l", "ln -s g l; touch -h -d 2001-01-01 l"},
		{"d", "mkdir d; touch -d 2001-01-01 d"},
	} {
		f.sh(c.script)
		want, err := (*core.DB)(f.db).RevisionTime(f.revision())
		if got := f.changed(c.name); err != nil || !got.Equal(want) {
			t.Errorf("%s: %v, want %v, %v", c.script, got, want, err)
		}
	}
	before := f.changed("g")
	f.stop()
	later := time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC)
	f.start(&Options{Now: func() time.Time { return later }})
	if got := f.changed("g"); !got.Equal(before) {
		t.Errorf("after another mount: %v, want %v", got, before)
	}
	open, err := os.Create(f.path("d/open"))
	if err != nil {
		t.Fatal(err)
	}
	defer open.Close()
	if err := syscall.Futimes(int(open.Fd()), make([]syscall.Timeval, 2)); err != nil {
		t.Fatal(err)
	}
	if file, directory := f.changed("d/open"), f.changed("d"); !file.Equal(later) || !directory.Equal(later) {
		t.Errorf("before their commits: %v and %v", file, directory)
	}
}
