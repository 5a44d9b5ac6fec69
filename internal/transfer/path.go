package transfer

import (
	"cmp"
	"path"
	"strings"

	"github.com/stardustdb/stardust/internal/base/localname"
)

// Join returns the path of a name in a directory.
func Join(directory, name string) string {
	if directory == "." {
		return name
	}
	return directory + "/" + name
}

// ParentOf returns the path of the directory containing a path.
func ParentOf(path string) string {
	for i := len(path) - 1; i >= 0; i-- {
		if path[i] == '/' {
			return path[:i]
		}
	}
	return "."
}

// BaseOf returns the last name of a path.
func BaseOf(path string) string {
	for i := len(path) - 1; i >= 0; i-- {
		if path[i] == '/' {
			return path[i+1:]
		}
	}
	return path
}

// Beneath returns the way from a directory to a path, and whether the path is that directory or lies in it.
func Beneath(directory, path string) (rest string, ok bool) {
	switch directory {
	case path:
		return ".", true
	case ".":
		return path, true
	}
	return strings.CutPrefix(path, directory+"/")
}

// LocalForm returns a path of the tree as transfers write it: with local names, without a slash
// in front, and "." for the root.
func LocalForm(stored string) string {
	return cmp.Or(localname.Unescape(path.Clean("/" + stored)[1:]), ".")
}

// StoredForm undoes LocalForm. The result begins with a slash.
func StoredForm(local string) string { return path.Join("/", localname.Escape(local)) }
