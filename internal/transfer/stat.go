package transfer

import (
	"io/fs"
	"time"

	"github.com/stardustdb/stardust/internal/attributes"
	"github.com/stardustdb/stardust/internal/transfer/fileindex"
)

// stat is a file's metadata at one point in time.
type stat struct {
	mode  fs.FileMode
	size  int64
	mtime time.Time
	// exact says that ctime and inode are known.
	exact  bool
	ctime  int64 // nanoseconds since 1970
	inode  uint64
	device uint64
	uid    uint32
	gid    uint32
	links  uint64 // names that the file has
	blocks int64  // 512-byte blocks allocated
	// keepsCTime says that its file system sets ctime at every change.
	keepsCTime bool
}

// granularity is the coarsest timestamp resolution of file systems: a second change
// within it may leave no trace.
const granularity = 2 * time.Second

// entry returns the index entry for a file examined at time now.
func (s *stat) entry(name string, now time.Time) fileindex.Entry {
	e := fileindex.Entry{
		Name: name, Size: s.size, MTime: s.mtime.UnixNano(), CTime: s.ctime, Inode: s.inode, Mode: attributes.ModeBits(s.mode),
		Racy: now.Sub(time.Unix(0, s.ctime)) < granularity,
	}
	switch s.mode.Type() {
	case fs.ModeDir:
		e.Kind = fileindex.Directory
	case fs.ModeSymlink:
		e.Kind = fileindex.Link
	}
	return e
}

// realCTime reports whether an equal change time means an unchanged file. One in whole
// seconds was probably given to it by a program that builds images.
func (s *stat) realCTime() bool { return s.exact && s.keepsCTime && s.ctime%int64(time.Second) != 0 }

// unchanged reports whether a file is as an index says, so that it need not be
// read.
func (s *stat) unchanged(e *fileindex.Entry) bool {
	if !s.realCTime() || e.Racy || e.Size != s.size || e.CTime != s.ctime || e.Inode != s.inode || e.MTime != s.mtime.UnixNano() {
		return false
	}
	if e.Mode != attributes.ModeBits(s.mode) {
		return false
	}
	switch e.Kind {
	case fileindex.Directory:
		return false
	case fileindex.Link:
		return s.mode.Type() == fs.ModeSymlink
	default:
		return s.mode.IsRegular()
	}
}

// sameDirectory reports whether a directory has the permissions and the time that
// an index knows.
func (s *stat) sameDirectory(e *fileindex.Entry) bool {
	return s.realCTime() && s.mode.IsDir() && e.Kind == fileindex.Directory && e.CTime == s.ctime && e.Mode == attributes.ModeBits(s.mode) &&
		e.MTime == s.mtime.UnixNano()
}
