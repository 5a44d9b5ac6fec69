package system

import (
	"path/filepath"

	"golang.org/x/sys/windows"
)

// resolve asks Windows only where Go fails, since Windows also replaces a drive by the share or
// the folder that it stands for.
func resolve(path string) (string, error) {
	resolved, err := filepath.EvalSymlinks(path)
	if err == nil {
		return resolved, nil
	}
	f, failed := Open(path)
	if failed != nil {
		return "", err
	}
	defer f.Close()
	return finalPath(windows.Handle(f.Fd()), path), nil
}

// finalPath returns the path of an open file without links and junctions. Some drivers cannot tell;
// the path by which it was opened then serves.
func finalPath(file windows.Handle, opened string) string {
	name := make([]uint16, windows.MAX_LONG_PATH)
	n, err := windows.GetFinalPathNameByHandle(file, &name[0], uint32(len(name)), 0)
	if err != nil || int(n) >= len(name) {
		return opened
	}
	return PlainPath(windows.UTF16ToString(name[:n]))
}
