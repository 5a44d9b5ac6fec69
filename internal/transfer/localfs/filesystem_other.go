//go:build !linux && !darwin

package localfs

import "os"

// MountOf is not known here.
func MountOf(*os.File) uint64 { return 0 }

// KeepsChangeTimes is not known here.
func KeepsChangeTimes(*os.File) bool { return false }
