//go:build !linux && !windows

package system

// FileSystemUUID returns "", since it cannot tell the UUID of a file system here.
func FileSystemUUID(string) string { return "" }
