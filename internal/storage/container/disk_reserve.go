package container

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/stardustdb/stardust/internal/base/system"
)

// diskReserveBytes is the size of the disk reserve. It is enough for the WAL frames of a few hundred removals.
const diskReserveBytes = 4 << 20

// diskReserve is disk space that a holder sets aside, as an unnamed file next to the database.
//
// Removing files and forgetting them are commits, so they need free space before they free any. A server whose
// clients have filled its volume has nobody to free that space. So the server releases its reserve for the duration
// of such a commit.
type diskReserve struct {
	mu             sync.Mutex
	file           *os.File // nil while no reserve is kept
	size           int64
	activeReleases int // number of active ReleaseDiskReserve calls; the file is empty meanwhile
	// isReleased is set while there are borrowers. New chunk records are refused meanwhile, so that uploads cannot use
	// up the released space.
	isReleased atomic.Bool
}

// ReserveDiskSpace sets aside diskReserveBytes of disk space until DropDiskReserve or Close. If the volume is too
// full, it takes what it can, and a later call tops the reserve up. If the reserve's file cannot be created, there is
// no reserve.
func (c *Container) ReserveDiskSpace() {
	r := &c.diskReserve
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.file == nil {
		r.file, _ = system.CreateNameless(filepath.Dir(c.path), ".stardust-reserve-")
	}
	r.fill()
}

// DropDiskReserve releases the reserved disk space, if there is any.
func (c *Container) DropDiskReserve() {
	r := &c.diskReserve
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.file != nil {
		_, _ = r.file.Truncate(0), r.file.Close() // the file's content does not matter
	}
	r.file, r.size = nil, 0
}

func (r *diskReserve) fill() {
	if r.file == nil || r.activeReleases > 0 || r.size >= diskReserveBytes {
		return
	}
	piece := make([]byte, 64<<10)
	for r.size < diskReserveBytes {
		_, _ = rand.Read(piece) // random bytes, since a file system may compress zeros
		n, err := r.file.WriteAt(piece, r.size)
		r.size += int64(n)
		if err != nil {
			return
		}
	}
}

// ReleaseDiskReserve releases the reserved disk space until takeBack is called, and reports whether there is a reserve.
// Meanwhile no new chunk record can be written.
func (c *Container) ReleaseDiskReserve() (takeBack func(), ok bool) {
	r := &c.diskReserve
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.file == nil {
		return nil, false
	}
	r.activeReleases++
	r.isReleased.Store(true)
	if r.file.Truncate(0) == nil {
		r.size = 0
	}
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.activeReleases--
		r.fill()
		r.isReleased.Store(r.activeReleases > 0)
	}, true
}

// check returns ENOSPC while the reserve is released, so that no new chunk record is written.
func (r *diskReserve) check() error {
	if r.isReleased.Load() {
		return fmt.Errorf("the last room is being used to free space: %w", syscall.ENOSPC)
	}
	return nil
}
