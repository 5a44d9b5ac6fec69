//go:build !linux

package transfer

import (
	"errors"
	"os"
)

// readXattrs keeps none here.
func readXattrs(*os.File, func(string) bool) (map[string][]byte, error) { return nil, nil }

// readACL knows none here.
func readACL(*os.File) []byte { return nil }

// setXattrs sets none here.
func setXattrs(_ *os.File, xattrs map[string][]byte) error {
	if len(xattrs) == 0 {
		return nil
	}
	return errors.New("its extended attributes: not supported on this system")
}

// readLinkXattrs keeps none here.
func readLinkXattrs(*os.File, string, func(string) bool) (map[string][]byte, error) { return nil, nil }

// setLinkXattrs sets none here.
func setLinkXattrs(_ *os.Root, _ string, xattrs map[string][]byte) error {
	return setXattrs(nil, xattrs)
}
