//go:build !linux && !darwin

package localfs

import (
	"errors"
	"os"
)

// ReadXattrs keeps none here.
func ReadXattrs(*os.File, func(string) bool) (map[string][]byte, error) { return nil, nil }

// ReadACL knows none here.
func ReadACL(*os.File) []byte { return nil }

// SetXattrs sets none here.
func SetXattrs(_ *os.File, xattrs map[string][]byte) error {
	if len(xattrs) == 0 {
		return nil
	}
	return errors.New("its extended attributes: not supported on this system")
}

// ReadLinkXattrs keeps none here.
func ReadLinkXattrs(*os.File, string, func(string) bool) (map[string][]byte, error) { return nil, nil }

// setLinkXattrs fails for any extended attribute, since this platform has none.
func setLinkXattrs(_ *os.Root, _ string, xattrs map[string][]byte) error {
	return SetXattrs(nil, xattrs)
}

// RemoveXattr has none to remove here.
func RemoveXattr(*os.File, string) error { return nil }
