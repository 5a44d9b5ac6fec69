package localfs

import (
	"net/url"
	"os"
	"path/filepath"

	"github.com/stardustdb/stardust/internal/base/fileurl"
	"github.com/stardustdb/stardust/internal/base/system"
)

// Resolved returns the absolute path without symbolic links, as far as it exists.
func Resolved(path string) string {
	if absolute, err := filepath.Abs(path); err == nil {
		path = absolute
	}
	if target, err := system.Resolve(path); err == nil {
		return target
	}
	if dir := filepath.Dir(path); dir != path {
		return filepath.Join(Resolved(dir), filepath.Base(path))
	}
	return path
}

// DirOf returns the directory that a path or a file: URL names, without links. It returns "" for any other URL.
func DirOf(pathOrURL string) string {
	u, err := url.Parse(fileurl.Slashed(pathOrURL))
	if err == nil && u.Scheme == "file" {
		pathOrURL = fileurl.Path(u)
	}
	info, err := os.Stat(pathOrURL)
	if err != nil || !info.IsDir() {
		return ""
	}
	return Resolved(pathOrURL)
}
