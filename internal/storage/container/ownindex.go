package container

import (
	"io/fs"
	"os"
	"sync"

	"github.com/stardustdb/stardust/internal/base/system"
)

// ownIndex notices when the shared memory, which has the log's index, is removed while connections use
// it. The next process would make another, learn nothing of later commits, and write over them.
type ownIndex struct {
	mu    sync.Mutex
	users int         // connections; SQLite itself removes the file with the last
	file  fs.FileInfo // nil until it was seen
	lost  fs.FileInfo // that file, if the last look missed it
}

// use counts a connection in, or out if change is -1.
func (x *ownIndex) use(change int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.users += change
	if x.users == 0 {
		x.file = nil
	}
}

// look sets lost unless path leads to the same file as at the first look.
func (x *ownIndex) look(path string) {
	if system.Windows {
		return // a mapped file cannot be removed there, and os.SameFile may fail to recognize it
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.file == nil {
		x.file, _ = os.Lstat(path) // SQLite may not have made it yet
		return
	}
	x.lost = nil
	if isGone(x.file, path) {
		x.lost = x.file
	}
}

// stillLost reports whether the last look missed the file, and it has not been put back.
func (x *ownIndex) stillLost(path string) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.lost != nil && isGone(x.lost, path)
}
