//go:build linux

package fusemount

import (
	"syscall"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

// InodeLimit is greater than every inode number. JavaScript holds such a number in a double, which cannot tell
// greater neighbours apart.
const InodeLimit = 1 << 53

// Dots is the number of entries that [DotEntries] returns.
const Dots = 2

// DotEntries returns the entries "." and "..", with which the listing of a directory begins.
func DotEntries(directory *fs.Inode) []fuse.DirEntry {
	_, parent := directory.Parent()
	if parent == nil { // the root, or a directory that was removed
		parent = directory
	}
	return []fuse.DirEntry{
		{Name: ".", Mode: syscall.S_IFDIR, Ino: directory.StableAttr().Ino, Off: 1},
		{Name: "..", Mode: syscall.S_IFDIR, Ino: parent.StableAttr().Ino, Off: Dots},
	}
}
