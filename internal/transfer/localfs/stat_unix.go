//go:build linux || darwin

package localfs

import (
	"io/fs"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/system"
)

// KnowsInodes says that owners, hard links and extended attributes can be read here.
const KnowsInodes = true

// StatOf converts a FileInfo to a stat.
func StatOf(info fs.FileInfo) Stat {
	s := Stat{Mode: system.ModeOf(info), Size: info.Size(), MTime: info.ModTime()}
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		s.Exact, s.CTime, s.Inode, s.Device = true, changeTime(st), st.Ino, uint64(st.Dev) //nolint:unconvert // differs by system
		s.UID, s.GID = st.Uid, st.Gid
		s.links, s.blocks = uint64(st.Nlink), int64(st.Blocks) //nolint:unconvert // the types differ by system
	}
	return s
}

// StatIn describes a name in an open directory, without following a link.
func StatIn(dir *os.File, name string) (s Stat, err error) {
	var st unix.Stat_t
	for {
		err = unix.Fstatat(int(dir.Fd()), name, &st, unix.AT_SYMLINK_NOFOLLOW)
		if err != unix.EINTR {
			break
		}
	}
	if err != nil {
		return s, &fs.PathError{Op: "lstat", Path: name, Err: err}
	}
	mode := uint32(st.Mode) //nolint:unconvert // differs by system
	s = Stat{
		Mode: attributes.FileMode(mode), Size: st.Size, MTime: time.Unix(st.Mtim.Unix()),
		Exact: true, CTime: st.Ctim.Nano(), Inode: st.Ino, Device: uint64(st.Dev), //nolint:unconvert // differs by system
		UID: st.Uid, GID: st.Gid,
		links: uint64(st.Nlink), blocks: int64(st.Blocks), //nolint:unconvert // the types differ by system
	}
	for _, kind := range [...]struct {
		bits uint32
		mode fs.FileMode
	}{
		{unix.S_IFDIR, fs.ModeDir},
		{unix.S_IFLNK, fs.ModeSymlink},
		{unix.S_IFIFO, fs.ModeNamedPipe},
		{unix.S_IFSOCK, fs.ModeSocket},
		{unix.S_IFBLK, fs.ModeDevice},
		{unix.S_IFCHR, fs.ModeDevice | fs.ModeCharDevice},
	} {
		if mode&unix.S_IFMT == kind.bits {
			s.Mode |= kind.mode
		}
	}
	return s, nil
}

// ReadNames reads up to n names of a directory, and says that StatIn describes
// them; otherwise the directory has to be read in another way.
func ReadNames(f fs.File, n int) (dir *os.File, names []string, err error) {
	dir, ok := f.(*os.File)
	if !ok {
		return nil, nil, nil
	}
	names, err = dir.Readdirnames(n)
	return dir, names, err
}
