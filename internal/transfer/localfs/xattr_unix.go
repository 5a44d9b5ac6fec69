//go:build linux || darwin

package localfs

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/localname"
)

// ReadXattrs returns the extended attributes of an open file that are wanted. The error
// says which of them cannot be kept; the others are returned with it. A file system
// without any is not an error.
func ReadXattrs(file *os.File, want func(name string) bool) (map[string][]byte, error) {
	list := func(to []byte) (int, error) { return unix.Flistxattr(int(file.Fd()), to) }
	get := func(name string, to []byte) (int, error) { return unix.Fgetxattr(int(file.Fd()), name, to) }
	return collectXattrs(list, get, want)
}

// ReadLinkXattrs is ReadXattrs for a symbolic link in an open directory. On Linux without /proc it finds none.
func ReadLinkXattrs(dir *os.File, link string, want func(name string) bool) (map[string][]byte, error) {
	path := pathIn(dir, link)
	list := func(to []byte) (int, error) { return unix.Llistxattr(path, to) }
	get := func(name string, to []byte) (int, error) { return unix.Lgetxattr(path, name, to) }
	return collectXattrs(list, get, want)
}

func collectXattrs(listAll func([]byte) (int, error), get func(string, []byte) (int, error), want func(string) bool) (map[string][]byte, error) {
	list, err := readAll(listAll)
	if errors.Is(err, unix.ENOTSUP) || errors.Is(err, unix.ENOSYS) || errors.Is(err, unix.ENOENT) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("its extended attributes cannot be listed: %w", err)
	}
	names := strings.Split(strings.TrimSuffix(string(list), "\x00"), "\x00")
	slices.Sort(names)
	found := make(map[string][]byte)
	size := 0
	var errs []error
	for _, name := range names {
		if name == "" || !want(xattrNamespace+name) {
			continue
		}
		value, err := readAll(func(to []byte) (int, error) { return get(name, to) })
		if errors.Is(err, errNoXattr) {
			continue // gone meanwhile
		}
		if err == nil && size+len(name)+len(value) > MaxXattrs {
			err = fmt.Errorf("the file's extended attributes exceed %d bytes in total", MaxXattrs)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("its extended attribute %q is not kept: %w", name, err))
			continue
		}
		size += len(name) + len(value)
		found[localname.Escape(xattrNamespace+name)] = value
	}
	return found, errors.Join(errs...)
}

// ReadACL returns the access list of an open file, or nil.
func ReadACL(file *os.File) []byte {
	acl, _ := readAll(func(to []byte) (int, error) { return unix.Fgetxattr(int(file.Fd()), attributes.XattrACL, to) }) // most files have no access list
	return acl
}

// readAll reads something that reports its size first, and may have grown by
// the time it is read.
func readAll(read func(to []byte) (int, error)) ([]byte, error) {
	for {
		n, err := read(nil)
		if err != nil || n == 0 {
			return nil, err
		}
		buffer := make([]byte, n)
		n, err = read(buffer)
		if errors.Is(err, unix.ERANGE) || errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil {
			return nil, err
		}
		return buffer[:n], nil
	}
}

// SetXattrs gives an open file extended attributes, and leaves alone others that it
// has. The error says which could not be set.
func SetXattrs(file *os.File, xattrs map[string][]byte) error {
	return setEachXattr(xattrs, func(name string, value []byte) error { return unix.Fsetxattr(int(file.Fd()), name, value, 0) })
}

// setLinkXattrs is SetXattrs for a symbolic link.
func setLinkXattrs(root *os.Root, link string, xattrs map[string][]byte) error {
	if len(xattrs) == 0 {
		return nil
	}
	dir, err := root.Open(".")
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }() // nothing is written through it
	return setEachXattr(xattrs, func(name string, value []byte) error { return unix.Lsetxattr(pathIn(dir, link), name, value, 0) })
}

func setEachXattr(xattrs map[string][]byte, set func(name string, value []byte) error) error {
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(xattrs)) {
		if IsStorageHint(name) {
			_ = set(name, xattrs[name]) // any other kind of file system refuses it
			continue
		}
		if strings.ContainsRune(name, 0) {
			errs = append(errs, fmt.Errorf("its extended attribute %q: invalid name", name))
			continue
		}
		local, known := strings.CutPrefix(localname.Unescape(name), xattrNamespace)
		if !known {
			errs = append(errs, fmt.Errorf("its extended attribute %q: means nothing on this system", name))
			continue
		}
		if err := set(local, xattrs[name]); err != nil {
			errs = append(errs, fmt.Errorf("its extended attribute %q: %w", name, err))
		}
	}
	return errors.Join(errs...)
}

// RemoveXattr removes an extended attribute of an open file.
func RemoveXattr(file *os.File, name string) error {
	return unix.Fremovexattr(int(file.Fd()), strings.TrimPrefix(name, xattrNamespace))
}
