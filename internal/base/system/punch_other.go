//go:build !linux

package system

import "os"

// Punch reports false: only Linux gives a range of a file back.
func Punch(*os.File, int64, int64) (bool, error) { return false, nil }
