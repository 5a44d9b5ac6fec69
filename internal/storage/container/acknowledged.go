package container

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/ncruces/go-sqlite3/vfs/readervfs"
)

// Unacknowledged reports whether the leftover log has commits after the last one that the
// file's first note records. A crash leaves at most a few. In a copy that was made while
// somebody wrote they may be many, and only their records can be missing from the file.
func (c *Container) Unacknowledged() bool {
	return c.Recovered() && c.log0.log.frames > c.side.acknowledged
}

// LastCommitInherited reports whether the notes may have the log's last commit only from a writer that found
// it there. Writers up to release 39de5140 note such a commit although the index lacks it, and cut off its records.
func (c *Container) LastCommitInherited() bool { return c.side.inherited }

// WithoutLastCommit reports whether the option of that name has taken effect.
func (c *Container) WithoutLastCommit() bool { return c.side.void.frames > 0 }

// Acknowledged calls fn with the URI of a read-only SQLite database that has the tables as
// they were at the last commit that the first note records. Reading a page fails where a
// checkpoint may have replaced it with a later one. Nothing may be written meanwhile.
func (c *Container) Acknowledged(fn func(dsn string) error) error {
	f, err := c.openLog(os.O_RDONLY)
	if err != nil {
		return err
	}
	defer f.Close()
	image := acknowledgedImage{pageImage: c.newPageImage(f)}
	if image.frames, err = image.newestFrames(0, c.side.acknowledged); err != nil {
		return err
	}
	if image.later, err = image.newestFrames(c.side.acknowledged, c.side.checkpointed); err != nil {
		return err
	}
	name := c.vfsName + "-acknowledged"
	readervfs.Create(name, &image)
	defer readervfs.Delete(name)
	return fn("file:" + name + "?vfs=reader")
}

// pageImage is SQLite's database, read without SQLite: the file's pages, and over them
// some frames of the log.
type pageImage struct {
	c      *Container
	log    io.ReaderAt     // as SQLite sees it
	frames map[int64]int64 // by page, from 0
}

func (c *Container) newPageImage(log *os.File) pageImage {
	return pageImage{c: c, log: c.plainLog(log)}
}

// newestFrames returns the newest frame of each page among the frames in [from, to).
func (m *pageImage) newestFrames(from, to uint64) (map[int64]int64, error) {
	frames := make(map[int64]int64)
	var number [4]byte
	for n := int64(from); n < int64(to); n++ {
		if _, err := m.log.ReadAt(number[:], logHeader+n*frameSize); err != nil {
			return nil, fmt.Errorf("read the log: %w", err)
		}
		frames[int64(binary.BigEndian.Uint32(number[:]))] = n
	}
	return frames, nil
}

// Pages returns how many pages the file and its log may have.
func (m *pageImage) Pages() int64 {
	n := m.c.super.extents.capacity() / PageSize
	for page := range m.frames {
		n = max(n, page)
	}
	return n
}

// Page fills p with a page of SQLite's database, counted from 1, and reports whether it
// is intact.
func (m *pageImage) Page(number int64, p []byte) (bool, error) {
	if frame, ok := m.frames[number]; ok {
		_, err := m.log.ReadAt(p[:PageSize], logHeader+frame*frameSize+frameHeader)
		return err == nil, err
	}
	off := (number - 1) * PageSize
	at, ok := m.c.super.extents.locate(off)
	if !ok {
		return false, nil
	}
	n, err := m.c.disk.readAt(p[:PageSize], at)
	if n < PageSize {
		if isEOF(err) {
			err = nil
		}
		return false, err
	}
	return m.c.sums.check(p, off), nil
}

// acknowledgedImage is the file that Acknowledged gives to SQLite.
type acknowledgedImage struct {
	pageImage
	later map[int64]int64 // pages of later commits that a checkpoint may have written
}

// Size implements ioutil.SizeReaderAt.
func (m *acknowledgedImage) Size() (int64, error) { return m.Pages() * PageSize, nil }

// ReadAt implements io.ReaderAt for a part of one page, as SQLite reads.
func (m *acknowledgedImage) ReadAt(p []byte, off int64) (int, error) {
	number := off/PageSize + 1
	_, logged := m.frames[number]
	if _, replaced := m.later[number]; replaced && !logged {
		return 0, fmt.Errorf("%w: page %d may be of a later commit", ErrPage, number)
	}
	var page [PageSize]byte
	if intact, err := m.Page(number, page[:]); !intact {
		return 0, errors.Join(ErrPage, err)
	}
	return copy(p, page[off%PageSize:]), nil
}
