package sidecar

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust/internal/gateway/control"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore/memory"
)

func ownerOf(t *testing.T, name string) uint32 {
	t.Helper()
	var info syscall.Stat_t
	if err := syscall.Lstat(name, &info); err != nil {
		t.Fatal(err)
	}
	return info.Uid
}

func TestWhatRootMakesBelongsToTheOwnerOfTheDirectory(t *testing.T) {
	need.AlsoAsRoot(t)
	const nobody = 65534
	home, secret := t.TempDir(), filepath.Join(t.TempDir(), "secret")
	_ = os.Chown(home, nobody, nobody) // only root can
	o := mirroring(t, memory.New(nil), &mirror.KeepAll{WithoutWarming: true})
	o.Dir = filepath.Join(home, "state", "mirror")
	s, client, _ := serve(t, o)
	defer control.Serve(t.Context(), s.Mirror(), o.Dir, slog.New(slog.DiscardHandler))()
	err := errors.Join(
		put(t, client, "k", make([]byte, 200_000)),
		os.WriteFile(secret, nil, 0o600),
		os.Symlink(secret, filepath.Join(o.Dir, "INDEX.tmp")),
		s.Mirror().Close(), // writes the index
	)
	if err != nil {
		t.Fatal(err)
	}
	files := 0
	err = filepath.WalkDir(home, func(name string, entry fs.DirEntry, err error) error {
		files++
		if err == nil && entry.Type() != fs.ModeSymlink && ownerOf(t, name) != ownerOf(t, home) {
			t.Errorf("%s belongs to %d", name, ownerOf(t, name))
		}
		return err
	})
	if err != nil || files < 8 {
		t.Errorf("%d files: %v", files, err)
	}
	if int(ownerOf(t, secret)) != os.Getuid() {
		t.Error("the target of a link was given away")
	}
}
