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

// Removing files and forgetting them are commits, and so need room before they make any. A server
// whose clients have filled its volume has nobody to free that room. So it keeps a reserve: a file
// without a name beside the database, which it gives up for the length of such a commit.

// reserveBytes is the size of the reserve. It holds the log of some hundred removals.
const reserveBytes = 4 << 20

// reserve is the room that a holder keeps.
type reserve struct {
	mu    sync.Mutex
	file  *os.File // nil while none is kept
	size  int64
	users int // of its room, which the file lacks meanwhile
	// lent says that there are users. Records are refused then, or uploads would take the room.
	lent atomic.Bool
}

// KeepReserve keeps a reserve until DropReserve or Close, and takes what that lacks as far as the volume
// has room. If its file cannot be made, there is none.
func (c *Container) KeepReserve() {
	r := &c.reserve
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.file == nil {
		r.file, _ = system.CreateNameless(filepath.Dir(c.path), ".stardust-reserve-")
	}
	r.fill()
}

// DropReserve gives up the reserve, if there is one.
func (c *Container) DropReserve() {
	r := &c.reserve
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.file != nil {
		_, _ = r.file.Truncate(0), r.file.Close() // nothing in it matters
	}
	r.file, r.size = nil, 0
}

func (r *reserve) fill() {
	if r.file == nil || r.users > 0 || r.size >= reserveBytes {
		return
	}
	piece := make([]byte, 64<<10)
	for r.size < reserveBytes {
		_, _ = rand.Read(piece) // zeros might take no room
		n, err := r.file.WriteAt(piece, r.size)
		r.size += int64(n)
		if err != nil {
			return
		}
	}
}

// LendReserve frees the reserve's room until takeBack is called, and reports whether there is a
// reserve. Meanwhile no record can be written.
func (c *Container) LendReserve() (takeBack func(), ok bool) {
	r := &c.reserve
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.file == nil {
		return nil, false
	}
	r.users++
	r.lent.Store(true)
	if r.file.Truncate(0) == nil {
		r.size = 0
	}
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.users--
		r.fill()
		r.lent.Store(r.users > 0)
	}, true
}

// check refuses a record while the reserve is lent.
func (r *reserve) check() error {
	if r.lent.Load() {
		return fmt.Errorf("the last room is being used to free space: %w", syscall.ENOSPC)
	}
	return nil
}
