package tree

import (
	"strings"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// SplitPath returns the names of a slash-separated path; leading and doubled slashes
// don't matter. The root's path has none. It returns a RefusedError for an invalid name.
func SplitPath(path string) ([]string, error) {
	var names []string
	for name := range strings.SplitSeq(path, "/") {
		if name == "" {
			continue
		}
		if err := CheckName(name); err != nil {
			return nil, Within("path "+Quote(path), err)
		}
		if names == nil {
			names = make([]string, 0, 4) // enough for most
		}
		names = append(names, name)
	}
	return names, nil
}

// Prefix is how far a path leads into the tree.
type Prefix struct {
	// Node is the deepest node of the path that exists; the zero Node is the root.
	Node catalog.Node
	// Depth is how many of the names exist.
	Depth int
}

// Find follows the names of a path, as SplitPath returns them, from the root as
// far as they exist. It refuses a path that leads through a file.
func Find(v Nodes, path string, names []string) (Prefix, error) {
	var at Prefix
	for _, name := range names {
		if at.Node.File {
			return at, Refuse(NotDirectory, "path %s: %s is a file, not a directory", Quote(path), join(names[:at.Depth]))
		}
		n, found, err := v.Child(at.Node.Entity, name)
		if err != nil || !found {
			return at, err
		}
		at.Node = n
		at.Depth++
	}
	return at, nil
}

// At returns the node that the names of a path lead to. It refuses with Missing or NotDirectory.
func At(v Nodes, path string, names []string) (catalog.Node, error) {
	at, err := Find(v, path, names)
	if err == nil && at.Depth < len(names) {
		err = Absent(path, names, at.Depth)
	}
	return at.Node, err
}

// Absent refuses a path of which only depth names exist.
func Absent(path string, names []string, depth int) error {
	if depth+1 == len(names) {
		return Refuse(Missing, "%s does not exist", join(names))
	}
	return Refuse(Missing, "path %s: %s does not exist", Quote(path), join(names[:depth+1]))
}

func join(names []string) string { return Quote("/" + strings.Join(names, "/")) }

// FileAt returns the file at a path, and whether there is one.
func FileAt(v *catalog.View, path string) (catalog.Node, bool, error) {
	names, err := SplitPath(path)
	var at Prefix
	if err == nil {
		at, err = Find(v, path, names)
	}
	if Refused(err) {
		return catalog.Node{}, false, nil
	}
	return at.Node, err == nil && at.Depth == len(names) && at.Node.File, err
}
