//go:build !linux

package transfer

import "os"

// mountOf is not known here.
func mountOf(*os.File) uint64 { return 0 }

// keepsChangeTimes is not known here.
func keepsChangeTimes(*os.File) bool { return false }
