package container

import (
	"os"
	"sync"

	"github.com/stardustdb/stardust/internal/base/system"
)

// indexHeader is the size of the header of the log's index, with which the shared memory begins.
const indexHeader = 48

// stamps reads that header.
type stamps struct {
	open sync.Once
	file *os.File // nil if it cannot be opened
}

// Stamp returns a value that each commit of any process changes as it becomes visible, and whether it
// could be read. A connection must be open, which keeps the shared memory in place.
//
// It is the first copy of the header of the log's index. That counts the commits and has the log's
// salts, and SQLite writes it last of all (https://sqlite.org/walformat.html).
func (c *Container) Stamp() (stamp [indexHeader]byte, known bool) {
	if c.immutable {
		return stamp, true // no writer can come
	}
	if system.Windows {
		return stamp, false // it does not promise that a read sees what was written to a mapping
	}
	c.stamps.open.Do(func() { c.stamps.file, _ = os.Open(c.memoryPath()) }) // reading a nil file fails
	_, err := c.stamps.file.ReadAt(stamp[:], 0)
	const initialized = 12 // the offset of a byte that says so
	return stamp, err == nil && stamp[initialized] == 1
}

func (s *stamps) close() { _ = s.file.Close() } // it was only read
