package container

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/stardustdb/stardust/internal/base/system"
)

// claimName keeps a writer and a reader apart that reach the file under different names:
// by a hard link, a bind mount of the file alone, or after a rename. Each name has its
// own log and shared memory, so the reader would miss commits and see pages change
// under it. Both announce their name before they look for the other's, so at least one
// notices.
func (c *Container) claimName(timeout time.Duration) error {
	name, err := c.nameNumber()
	if err != nil {
		return err
	}
	mine, theirs, who := writerNames, readerNames, "read"
	if c.readOnly {
		mine, theirs, who = readerNames, writerNames, "written"
	}
	if err := c.locks.Set(mine+name, false); err != nil {
		return err
	}
	err = retry(timeout, nil, func() error {
		if err := c.locks.free(theirs, name); err != nil {
			return err
		}
		return c.locks.free(theirs+name+1, nameBytes-name-1)
	})
	if errors.Is(err, errLockTaken) {
		return fmt.Errorf("%w: it is being %s under another name (a hard link, a mount of the file alone, or its name before a move); "+
			"use that name, or close it there", ErrLocked, who)
	}
	return err
}

// nameNumber returns a number below nameBytes that is the same for all paths that lead
// to the same side files, however their directory is reached.
func (c *Container) nameNumber() (int64, error) {
	dir, err := system.FileID(c.dir())
	if err != nil {
		return 0, err
	}
	name := filepath.Base(c.path)
	if lower := strings.ToLower(name); c.isCalled(lower) && c.isCalled(strings.ToUpper(name)) {
		name = lower // the file system ignores case
	}
	sum := sha256.Sum256(fmt.Append(nil, dir, name))
	return int64(binary.LittleEndian.Uint64(sum[:]) % uint64(nameBytes)), nil
}

// isCalled reports whether a name in the file's directory leads to the file.
func (c *Container) isCalled(name string) bool { return c.isAt(filepath.Join(c.dir(), name)) }

// isAt reports whether a path leads to the file.
func (c *Container) isAt(path string) bool {
	at, err := os.Lstat(path)
	open, openErr := c.Stat()
	return err == nil && openErr == nil && os.SameFile(at, open)
}
