//go:build !linux && !darwin && !windows

package system

// FreeSpace returns how many bytes this user may still write in a directory, if the system says.
func FreeSpace(string) (bytes uint64, known bool) { return 0, false }
