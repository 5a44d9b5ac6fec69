package newfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/windows"
)

// TakeOver gives a new file the access list of the one that it will replace, which has a name in
// root and is described by old. It returns the permissions that the new file is to have.
func TakeOver(file *os.File, root *os.Root, name string, old fs.FileInfo) (fs.FileMode, error) {
	return old.Mode().Perm(), takeACL(file, filepath.Join(root.Name(), name))
}

// OwnLike leaves the owner alone: on Windows the access list decides.
func OwnLike(*os.File, fs.FileInfo) {}

// Accompany gives a file that was just made the access list of the open one that it belongs to.
func Accompany(file, main *os.File) error { return takeACL(file, main.Name()) }

func takeACL(file *os.File, from string) error {
	security, err := windows.GetNamedSecurityInfo(from, windows.SE_FILE_OBJECT, windows.DACL_SECURITY_INFORMATION)
	if err != nil || security == nil {
		return nil // it is gone, or has no list that we may see: the directory's applies
	}
	list, _, err := security.DACL()
	if err != nil || list == nil {
		return nil // as on FAT
	}
	control, _, err := security.Control()
	if err != nil {
		return err
	}
	what := windows.SECURITY_INFORMATION(windows.DACL_SECURITY_INFORMATION)
	if control&windows.SE_DACL_PROTECTED != 0 {
		what |= windows.PROTECTED_DACL_SECURITY_INFORMATION
	}
	err = windows.SetNamedSecurityInfo(file.Name(), windows.SE_FILE_OBJECT, what, nil, nil, list, nil)
	if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, fs.ErrPermission) {
		return nil // a share may let nobody set lists
	}
	return os.NewSyscallError("SetNamedSecurityInfo", err)
}
