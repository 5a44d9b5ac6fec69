//go:build linux || darwin

package localfs

import (
	"errors"
	"io"
	"io/fs"
	"math"
	"os"

	"golang.org/x/sys/unix"
)

// HolesReader reads an open file and supplies the zeros of its holes without
// reading them. On a file system without holes it reads everything.
type HolesReader struct {
	File holesFile
	at   int64
	// data and end are where the next piece of data begins and ends; a hole is
	// before it.
	data, end int64
	Found     bool // there was a hole
}

// holesFile has the methods of *os.File that a HolesReader needs.
type holesFile interface {
	io.ReaderAt
	io.Seeker
	Stat() (fs.FileInfo, error)
}

func (r *HolesReader) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	if r.at >= r.end {
		if err := r.next(); err != nil {
			return 0, err
		}
	}
	if r.at < r.data {
		r.Found = true
		n := int(min(int64(len(p)), r.data-r.at))
		clear(p[:n])
		r.at += int64(n)
		return n, nil
	}
	n, err := r.File.ReadAt(p[:min(int64(len(p)), r.end-r.at)], r.at)
	r.at += int64(n)
	if n > 0 && err == io.EOF {
		err = nil
	}
	return n, err
}

// next finds the next piece of data, or the end of the file.
func (r *HolesReader) next() error {
	data, err := r.File.Seek(r.at, unix.SEEK_DATA)
	if errors.Is(err, unix.ENXIO) { // no more data follows
		info, err := r.File.Stat()
		if err != nil {
			return err
		}
		if r.at >= info.Size() {
			return io.EOF
		}
		r.data, r.end = info.Size(), info.Size()
		return nil
	}
	if err != nil {
		r.data, r.end = r.at, math.MaxInt64
		return nil // the file system cannot report holes
	}
	end, err := r.File.Seek(data, unix.SEEK_HOLE)
	if err != nil {
		end = math.MaxInt64
	}
	r.data, r.end = data, end
	return nil
}

// Rewind makes the next Read begin at the start of the file.
func (r *HolesReader) Rewind() { *r = HolesReader{File: r.File} }

// HasHoles reports whether a file takes up less than its size, so that looking
// for holes is worthwhile.
func (s *Stat) HasHoles() bool { return s.Exact && s.Mode.IsRegular() && s.blocks*512 < s.Size }

// HasHole reports whether there is a hole before a file's end.
func HasHole(file *os.File, size int64) bool {
	at, err := file.Seek(0, unix.SEEK_HOLE)
	_, back := file.Seek(0, io.SeekStart)
	return err == nil && back == nil && at < size
}
