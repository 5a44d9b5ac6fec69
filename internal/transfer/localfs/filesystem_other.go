//go:build !linux && !darwin

package localfs

import "os"

// KeepsChangeTimes is not known here.
func KeepsChangeTimes(*os.File) bool { return false }
