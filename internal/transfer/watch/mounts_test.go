//go:build linux

package watch

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/need"
)

func TestADiskThatIsMountedLaterIsReadAndWatched(t *testing.T) {
	need.Ask(t, need.Mount)
	dir := t.TempDir()
	early, late := filepath.Join(dir, "marked disk"), filepath.Join(dir, "late")
	if err := errors.Join(os.Mkdir(early, 0o777), os.Mkdir(late, 0o777)); err != nil {
		t.Fatal(err)
	}
	mount := func(at string) {
		if err := syscall.Mount("tmpfs", at, "tmpfs", 0, "size=1m"); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = syscall.Unmount(at, syscall.MNT_DETACH) })
	}
	r := start(t, dir)
	r.reach(t, "mark")
	mount(early)
	r.reach(t, "marked disk/found")
	r.reach(t, "marked disk/watched")

	mount(late) // just before the end
	if err := os.WriteFile(filepath.Join(late, "file"), []byte("text"), 0o666); err != nil {
		t.Fatal(err)
	}
	r.end()
	if err := <-r.result; err != nil || r.known["late/file"] != "text" {
		t.Errorf("the watch ended with %v, and knows %v", err, r.known)
	}
}
