package localfs

import (
	"errors"
	"fmt"
	"io/fs"
	"math/bits"
	"os"
	"syscall"
	"time"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/transfer/fileindex"
)

// Stat is a file's metadata at one point in time.
type Stat struct {
	Mode  fs.FileMode
	Size  int64
	MTime time.Time
	// Exact says that ctime and inode are known.
	Exact  bool
	CTime  int64 // nanoseconds since 1970
	Inode  uint64
	Device uint64
	UID    uint32
	GID    uint32
	links  uint64 // names that the file has
	blocks int64  // 512-byte blocks allocated
	// KeepsCTime says that its file system sets ctime at every change.
	KeepsCTime bool
}

// Granularity is the coarsest timestamp resolution of file systems: a second change
// within it may leave no trace.
const Granularity = 2 * time.Second

// Entry returns the index entry for a file examined at time now.
func (s *Stat) Entry(name string, now time.Time) fileindex.Entry {
	e := fileindex.Entry{
		Name: name, Size: s.Size, MTime: s.MTime.UnixNano(), CTime: s.CTime, Inode: s.indexedInode(), Mode: attributes.ModeBits(s.Mode),
		Racy: now.Sub(time.Unix(0, s.CTime)) < Granularity,
	}
	switch s.Mode.Type() {
	case fs.ModeDir:
		e.Kind = fileindex.Directory
	case fs.ModeSymlink:
		e.Kind = fileindex.Link
	}
	return e
}

// indexedInode returns the number that an index has for the file. For a file with several names it depends on the device too,
// whose number may change at each mount. Otherwise a new name would get another [Stat.InodeText] than the unchanged ones have.
func (s *Stat) indexedInode() uint64 {
	if s.Linked() {
		return s.Inode ^ bits.Reverse64(s.Device)
	}
	return s.Inode
}

// hasReliableCTime reports whether an equal change time means an unchanged file. A change time in
// whole seconds was probably set by a program that builds images.
func (s *Stat) hasReliableCTime() bool {
	return s.Exact && s.KeepsCTime && s.CTime%int64(time.Second) != 0
}

// Unchanged reports whether a file is as an index says, so that it need not be
// read.
func (s *Stat) Unchanged(e *fileindex.Entry) bool {
	if !s.hasReliableCTime() || e.Racy || e.Size != s.Size || e.CTime != s.CTime || e.Inode != s.indexedInode() || e.MTime != s.MTime.UnixNano() {
		return false
	}
	if e.Mode != attributes.ModeBits(s.Mode) {
		return false
	}
	switch e.Kind {
	case fileindex.Directory:
		return false
	case fileindex.Link:
		return s.Mode.Type() == fs.ModeSymlink
	default:
		return s.Mode.IsRegular()
	}
}

// SameDirectory reports whether a directory has the permissions and the time that
// an index knows.
func (s *Stat) SameDirectory(e *fileindex.Entry) bool {
	return s.hasReliableCTime() && s.Mode.IsDir() && e.Kind == fileindex.Directory && e.CTime == s.CTime && e.Mode == attributes.ModeBits(s.Mode) &&
		e.MTime == s.MTime.UnixNano()
}

// Linked reports whether a file has several names.
func (s *Stat) Linked() bool { return s.Exact && !s.Mode.IsDir() && s.links > 1 }

// HasOtherNames reports whether a regular file is known to have hard links.
func HasOtherNames(info fs.FileInfo) bool {
	s := StatOf(info)
	return s.Linked()
}

// InodeText names a file by what all its names have in common.
func (s *Stat) InodeText() string { return fmt.Sprintf("%d:%d", s.Device, s.Inode) }

// KindOf names the type of a file that is neither regular nor expected.
func KindOf(mode fs.FileMode) string {
	switch {
	case mode.IsRegular():
		return "file"
	case mode.IsDir():
		return "directory"
	case mode&fs.ModeSymlink != 0:
		return "symbolic link"
	case mode&fs.ModeNamedPipe != 0:
		return "named pipe"
	case mode&fs.ModeSocket != 0:
		return "socket"
	case mode&fs.ModeDevice != 0:
		return "device"
	}
	return "special file"
}

// IsAbsent reports whether an error says that there is nothing at a path, also
// because something on the way is not a directory.
func IsAbsent(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

// StatSource describes a local file or directory, or says why it cannot be a source.
func StatSource(local string) (fs.FileInfo, error) {
	info, err := os.Stat(local)
	if err == nil && !info.IsDir() && !system.IsRegular(info) {
		err = &fs.PathError{Op: "import", Path: local, Err: fmt.Errorf("is a %s; stardust put stores what comes from it", KindOf(info.Mode()))}
	}
	return info, err
}

// ChangeTime returns when a file or its metadata last changed, in nanoseconds, which no
// program can set; 0 when it is not known.
func ChangeTime(info fs.FileInfo) int64 { return StatOf(info).CTime }
