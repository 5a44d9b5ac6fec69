package system

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
)

// IsLocalDisk reports whether a path, which need not exist, is on a file system that no other machine can use at the same
// time. Unlike [IsShare], it trusts no network file system, whatever its locks, and none that it does not know.
func IsLocalDisk(path string) bool {
	for {
		if _, err := os.Stat(path); err == nil || path == filepath.Dir(path) {
			return isLocalDisk(path)
		}
		path = filepath.Dir(path)
	}
}

// UserTempDir returns the path of the user's own directory in the temporary directory. Call [MakeUserTempDir] before
// trusting what is in it. If other machines may share the temporary directory, each has a directory of its own.
func UserTempDir() string {
	name := "stardust-" + strconv.Itoa(max(os.Geteuid(), 0)) // on Windows, the temporary directory is the user's
	if !IsLocalDisk(os.TempDir()) {
		site, _ := SiteOf(os.TempDir()) // if this fails, so does MakeUserTempDir
		name += "-" + site.Mount
	}
	return filepath.Join(os.TempDir(), name)
}

// MakeUserTempDir makes the [UserTempDir] if it is missing, and returns it. It fails if that is a link, or if another user
// owns it or may enter it: anybody can take a name in /tmp.
func MakeUserTempDir() (string, error) {
	dir := UserTempDir()
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return "", explainTempDir(err)
	}
	info, err := os.Lstat(dir)
	if err == nil && (!info.IsDir() || !isPrivate(info)) {
		err = fmt.Errorf("%s is not a private directory of this user", dir)
	}
	if err != nil {
		return "", explainTempDir(err)
	}
	return dir, nil
}
