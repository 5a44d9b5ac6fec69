package apitest

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// TestAFullDiskCanBeRead opens a database at rest on a completely full disk. Writes
// fail with the reason, and work again once there is room.
func TestAFullDiskCanBeRead(t *testing.T) {
	need.Ask(t, need.Mount)
	disk := t.TempDir()
	if err := syscall.Mount("tmpfs", disk, "tmpfs", 0, "size=2m"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(disk, 0) })
	path, ballast := filepath.Join(disk, "db"), filepath.Join(disk, "ballast")
	db, err := stardust.Open(path, withObjects())
	if err != nil {
		t.Fatal(err)
	}
	kept := put(t, db, "file", []byte("still there"))
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(ballast, make([]byte, 4<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}

	options := withObjects()
	options.ReadOnly = true
	if db, err = stardust.Open(path, options); err != nil {
		t.Fatal(err)
	}
	r, err := db.Tree().Open(kept.Digest)
	if err != nil {
		t.Fatal(err)
	}
	if text, err := io.ReadAll(r); err != nil || string(text) != "still there" {
		t.Errorf("%q, %v", text, err)
	}
	if err := errors.Join(r.Close(), db.Close()); err != nil {
		t.Error(err)
	}
	var e *stardust.Error
	if db, err = stardust.Open(path, withObjects()); !errors.As(err, &e) || e.Code != stardust.CodeNoSpace {
		t.Errorf("to write: %v, %v", db, err)
	}
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	if db, err = stardust.Open(path, withObjects()); err != nil {
		t.Fatal(err)
	}
	put(t, db, "another", []byte("there is room"))
	if err := db.Close(); err != nil {
		t.Error(err)
	}
}
