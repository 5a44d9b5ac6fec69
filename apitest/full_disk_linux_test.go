package apitest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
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

func TestAHolderOnAFullVolumeCanMakeRoom(t *testing.T) {
	need.Ask(t, need.Mount)
	disk := t.TempDir()
	if err := syscall.Mount("tmpfs", disk, "tmpfs", 0, "size=12m"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(disk, 0) })
	x := &expiring{T: t, db: openAt(t, filepath.Join(disk, "db"), withObjects())}
	x.maintain()
	kit.Eventually(x, "the reserve", func() bool {
		var volume syscall.Statfs_t
		return syscall.Statfs(disk, &volume) == nil && int64(volume.Bavail)*int64(volume.Bsize) < 8<<20 //nolint:unconvert // its type depends on the platform
	})
	var stored []stardust.Record
	fill := func() {
		for _, size := range []int{256 << 10, 100, 0} {
			for {
				name := fmt.Sprint("file ", len(stored))
				record, err := x.db.Tree().Put(name, bytes.NewReader(noise.Bytes(uint64(len(stored)), size)), nil)
				if e, ok := errors.AsType[*stardust.Error](err); ok && e.Code == stardust.CodeNoSpace {
					break
				}
				x.must(err)
				stored = append(stored, record)
			}
		}
	}
	fill()
	for _, record := range stored[:8] {
		x.must(x.db.Tree().Remove(record.Entity, 0))
		fill() // others go on writing
	}
	_, err := x.db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1})
	x.must(err)
	_, err = x.db.Compact(t.Context(), nil)
	x.must(err)
	x.put("there is room again", noise.Bytes(1<<32, 512<<10))
}

func TestAGuestOnAFullVolumeGetsAnError(t *testing.T) {
	need.Ask(t, need.Mount)
	disk := t.TempDir()
	err := syscall.Mount("tmpfs", disk, "tmpfs", 0, "size=24m")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(disk, 0) })
	path, filler := filepath.Join(disk, "db"), filepath.Join(disk, "filler")
	options := withObjects()
	options.Shared = true
	openAt(t, path, options) // the first is the holder
	guest := openAt(t, path, options)
	for round := range int64(8) {
		var volume syscall.Statfs_t
		err := errors.Join(os.WriteFile(filler, nil, 0o600), syscall.Statfs(disk, &volume))
		free := int64(volume.Bavail) * int64(volume.Bsize) //nolint:unconvert // its type depends on the platform
		err = errors.Join(err, os.WriteFile(filler, make([]byte, free-(round+2)*500_000), 0o600))
		if err != nil {
			t.Fatal(err)
		}
		_, err = guest.Tree().Put("file", bytes.NewReader(noise.Bytes(uint64(round), 6<<20)), nil)
		e, ok := errors.AsType[*stardust.Error](err)
		if !ok || e.Code != stardust.CodeNoSpace {
			t.Errorf("round %d: %v", round, err)
		}
	}
}

func TestSideFilesBelongToTheOwnerOfTheDatabase(t *testing.T) {
	need.AlsoAsRoot(t)
	const nobody = 65534
	path := filepath.Join(t.TempDir(), "db")
	if err := openAt(t, path, withObjects()).Close(); err != nil {
		t.Fatal(err)
	}
	want := uint32(os.Getuid())
	if os.Chown(path, nobody, nobody) == nil {
		want = nobody
	}
	put(t, openAt(t, path, withObjects()), "file", []byte("text"))
	for _, suffix := range []string{"-wal", "-shm"} {
		var auxiliary syscall.Stat_t
		if err := syscall.Stat(path+suffix, &auxiliary); err != nil || auxiliary.Uid != want {
			t.Errorf("%s belongs to %d, want %d: %v", suffix, auxiliary.Uid, want, err)
		}
	}
}

// Otherwise a member of the file's group could write as a guest, but not take over.
func TestSideFilesHaveTheModeOfTheDatabaseWhateverTheUmask(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	if err := errors.Join(openAt(t, path, withObjects()).Close(), os.Chmod(path, 0o666)); err != nil {
		t.Fatal(err)
	}
	put(t, openAt(t, path, withObjects()), "file", []byte("text"))
	for _, suffix := range []string{"-wal", "-shm"} {
		auxiliary, err := os.Stat(path + suffix)
		if err != nil || auxiliary.Mode().Perm() != 0o666 {
			t.Errorf("%s: %v, %v", suffix, auxiliary, err)
		}
	}
}
