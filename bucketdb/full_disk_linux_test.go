package bucketdb

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

func TestALiveFileMakesWayOnASmallDisk(t *testing.T) {
	need.Ask(t, need.Mount)
	if need.Short(t) {
		t.Skip("it moves many megabytes")
	}
	disk := t.TempDir()
	kit.Must(t, syscall.Mount("tmpfs", disk, "tmpfs", 0, "size=48m"))
	t.Cleanup(func() { _ = syscall.Unmount(disk, syscall.MNT_DETACH) })
	store := newCreatedStore(t)
	other, m := newLiveMachine(t, store).hold().worker(), newLiveMachine(t, store)
	m.path = filepath.Join(disk, "db")
	db := m.hold().worker()
	readMany := func() {
		for i := range uint64(60) {
			name, want := fmt.Sprint(i), noise.Bytes(i, 1<<20)
			put(t, other, name, want)
			if !bytes.Equal(content(t, db, name), want) {
				t.Fatalf("file %d has other content", i)
			}
		}
	}
	readMany()
	for i := range uint64(3) {
		put(t, db, "upload", noise.Bytes(100+i, 14<<20))
	}
	readMany()
	// A larger ballast would also take what evictions free meanwhile, until no content is left to evict.
	free, _ := system.FreeSpace(disk)
	err := os.WriteFile(filepath.Join(disk, "ballast"), make([]byte, free), 0o600)
	if err != nil && !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
	put(t, db, "beside the ballast", noise.Bytes(200, 1<<20))
}
