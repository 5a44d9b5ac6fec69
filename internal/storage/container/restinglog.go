package container

import (
	"errors"
	"fmt"
	"os"

	"github.com/stardustdb/stardust/internal/base/system"
)

// walOverlay lets a reader that uses no shared memory see the commits in a WAL. It overlays the WAL's pages on the
// file's pages, and changes nothing on disk. A nil *walOverlay has no pages.
type walOverlay struct {
	pageImage
	file *os.File
}

// frameSaltsOff is the offset at which a frame header repeats the WAL's salts.
const frameSaltsOff = 8

// openWALOverlay opens the WAL and indexes its committed pages. examineWAL must have found that the WAL belongs to
// the file.
func (c *Container) openWALOverlay() (*walOverlay, error) {
	f, err := system.Open(c.walPath())
	if err != nil {
		return nil, err
	}
	end := c.control.wal.frames
	if c.HasDiscardedLastCommit() {
		end = c.aux.framesBeforeLastCommit
	}
	l := &walOverlay{pageImage: c.newPageImage(f), file: f}
	l.frames, err = l.newestFrames(0, end)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return l, nil
}

// read fills p with the page at the offset off of SQLite's database, if the WAL has that page.
func (l *walOverlay) read(p []byte, off int64) (found bool, err error) {
	if l == nil {
		return false, nil
	}
	number := off/PageSize + 1
	frame, found := l.frames[number]
	if !found {
		return false, nil
	}
	_, err = l.Page(number, p)
	// A writer on another machine may have restarted the WAL. That writer writes a frame's header before the
	// frame's page. So if the header still has the old salts after the read, the page that was read is the old one
	// too.
	var salts [8]byte
	if err == nil {
		_, err = l.wal.ReadAt(salts[:], walHeaderSize+frame*frameSize+frameSaltsOff)
	}
	if isEOF(err) || err == nil && salts != l.c.control.wal.salts {
		return true, errForeignWrite(l.c.path)
	}
	if overtaken := l.c.disk.lockFile.checkNoForeignWrite(); overtaken != nil {
		return true, overtaken
	}
	if err != nil {
		return true, fmt.Errorf("read the log: %w", err)
	}
	return true, nil
}

func (l *walOverlay) close() error {
	if l == nil {
		return nil
	}
	return l.file.Close()
}
