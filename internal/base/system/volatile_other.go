//go:build !linux

package system

// IsVolatile returns false, since only Linux has file systems that each mount makes anew.
func IsVolatile(string) bool { return false }
