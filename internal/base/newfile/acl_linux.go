package newfile

import (
	"errors"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// takeACL gives a file the access list of the one that it will replace, or none if that has
// none: the new file may have inherited one from its directory.
func takeACL(file *os.File, root *os.Root, name string) error {
	const attribute = "system.posix_acl_access"
	old, err := root.OpenFile(name, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // it was removed meanwhile
	}
	if err != nil {
		return err
	}
	defer func() { _ = old.Close() }() // only read from
	size, err := unix.Fgetxattr(int(old.Fd()), attribute, nil)
	if err == nil {
		list := make([]byte, size)
		if size, err = unix.Fgetxattr(int(old.Fd()), attribute, list); err != nil {
			return err
		}
		return unix.Fsetxattr(int(file.Fd()), attribute, list[:min(size, len(list))], 0)
	}
	if errors.Is(err, unix.ENODATA) {
		err = unix.Fremovexattr(int(file.Fd()), attribute)
	}
	if errors.Is(err, unix.ENODATA) || errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	return err
}
