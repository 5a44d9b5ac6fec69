//go:build !linux

package system

// isLocalDisk relies on isShare, which on these systems counts every network file system as a share.
func isLocalDisk(path string) bool { return !isShare(path) }
