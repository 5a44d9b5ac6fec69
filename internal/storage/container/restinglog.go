package container

import (
	"errors"
	"fmt"
	"os"

	"github.com/stardustdb/stardust/internal/base/system"
)

// restingLog lets a reader that uses no shared memory see the commits in a log. It lays their pages
// over the file's, and changes nothing on the disk. A nil *restingLog has no pages.
type restingLog struct {
	pageImage
	file *os.File
}

// frameSalts is where a frame's header repeats the salts of its log.
const frameSalts = 8

// openRestingLog finds the pages of the log that examine has judged to be the file's own.
func (c *Container) openRestingLog() (*restingLog, error) {
	f, err := system.Open(c.logPath())
	if err != nil {
		return nil, err
	}
	end := c.log0.log.frames
	if c.WithoutLastCommit() {
		end = c.side.beforeLast
	}
	l := &restingLog{pageImage: c.newPageImage(f), file: f}
	l.frames, err = l.newestFrames(0, end)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return l, nil
}

// read fills p with the page at an offset of SQLite's database, if the log has it.
func (l *restingLog) read(p []byte, off int64) (found bool, err error) {
	if l == nil {
		return false, nil
	}
	number := off/PageSize + 1
	frame, found := l.frames[number]
	if !found {
		return false, nil
	}
	_, err = l.Page(number, p)
	// A writer on another machine may have begun the log anew. It writes a frame's header before
	// its page, so the page is the old one if the header still is afterward.
	var salts [8]byte
	if err == nil {
		_, err = l.log.ReadAt(salts[:], logHeader+frame*frameSize+frameSalts)
	}
	if isEOF(err) || err == nil && salts != l.c.log0.log.salts {
		return true, errOvertaken(l.c.path)
	}
	if overtaken := l.c.disk.claim.overtaken(); overtaken != nil {
		return true, overtaken
	}
	if err != nil {
		return true, fmt.Errorf("read the log: %w", err)
	}
	return true, nil
}

func (l *restingLog) close() error {
	if l == nil {
		return nil
	}
	return l.file.Close()
}
