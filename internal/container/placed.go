package container

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// Placed returns ErrMoved when the file that is open is not the one at its path. Later
// writes would be lost with it, or its log would be left behind. Other failures, such
// as a directory that is no longer searchable, are ignored.
func (c *Container) Placed() error {
	at, err := os.Lstat(c.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	open, openErr := c.disk.file.Stat()
	if openErr != nil || err == nil && os.SameFile(at, open) {
		return openErr
	}
	return fmt.Errorf("%w: put it back at %s", ErrMoved, c.path)
}
