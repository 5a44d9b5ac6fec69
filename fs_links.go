package stardust

import (
	"errors"
	"io"
	"io/fs"
	"path"
	"strings"

	"github.com/stardustdb/stardust/internal/base/status"
)

// maxLinksInPath is how many symbolic links one name may pass through, as on Linux.
const maxLinksInPath = 40

// withLinkMode returns the info as package fs expects that of a link.
func (i FileInfo) withLinkMode() FileInfo {
	if i.isLink {
		i.mode |= fs.ModeSymlink
	}
	return i
}

// callFollowingLinks is like callWithFSName. If call meets a link, or finds nothing, it is called again with links resolved.
func callFollowingLinks[T any](t treeFS, op, name string, call func(path string) (_ T, isLink bool, _ error)) (T, error) {
	return callWithFSName(t, op, name, func(at string) (T, error) {
		result, isLink, err := call(at)
		if !isLink && !status.HasCode(err, CodeNotDirectory) {
			return result, err
		}
		var none T
		if at, err = t.resolveLinks(name); err != nil {
			return none, err
		}
		if result, isLink, err = call(at); isLink { // it has just become one
			return none, fs.ErrNotExist
		}
		return result, err
	})
}

// resolveLinks returns the path in the tree, without links, that a name leads to.
func (t treeFS) resolveLinks(name string) (string, error) {
	done, rest := ".", strings.Split(name, "/")
	for links := 0; len(rest) > 0; {
		next := path.Join(done, rest[0])
		if rest = rest[1:]; !fs.ValidPath(next) || links > maxLinksInPath {
			return "", fs.ErrNotExist
		}
		target, err := t.readLink(path.Join("/", t.root, next))
		switch {
		case errors.Is(err, fs.ErrInvalid):
			done = next
		case err != nil:
			return "", err
		case path.IsAbs(target):
			return "", fs.ErrNotExist
		default:
			links, rest = links+1, append(strings.Split(target, "/"), rest...)
		}
	}
	return path.Join("/", t.root, done), nil
}

// readLink returns the target of the link at a path of the tree, or fs.ErrInvalid for another node.
func (t treeFS) readLink(at string) (string, error) {
	file, info, err := t.tree.openFile(at)
	if err == nil {
		defer file.Close()
	}
	if info.IsDir() || err == nil && !info.isLink {
		return "", fs.ErrInvalid
	}
	if err != nil {
		return "", err
	}
	target, err := io.ReadAll(file)
	return string(target), err
}

// callOnLink is like callWithFSName, but follows the links above the name's last element.
func callOnLink[T any](t treeFS, op, name string, call func(path string) (T, error)) (T, error) {
	return callWithFSName(t, op, name, func(at string) (T, error) {
		result, err := call(at)
		if !status.HasCode(err, CodeNotDirectory) {
			return result, err
		}
		above, err := t.resolveLinks(path.Dir(name))
		if err != nil {
			return result, err
		}
		return call(path.Join(above, path.Base(name)))
	})
}

// ReadLink returns the target of a symbolic link.
func (t treeFS) ReadLink(name string) (string, error) {
	return callOnLink(t, "readlink", name, t.readLink)
}

// Lstat is like Stat, but describes a symbolic link itself.
func (t treeFS) Lstat(name string) (fs.FileInfo, error) {
	info, err := callOnLink(t, "lstat", name, t.tree.Stat)
	if err != nil {
		return nil, err
	}
	info.name = path.Base(name)
	return info.withLinkMode(), nil
}
