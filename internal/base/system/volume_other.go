//go:build !linux

package system

import "os"

// MountOf returns zero: without bind mounts, the device tells mounts apart.
func MountOf(*os.File) uint64 { return 0 }

// AreOnDifferentMounts reports false, since only Linux tells.
func AreOnDifferentMounts(string, string) bool { return false }

// IsBtrfs reports false.
func IsBtrfs(string) bool { return false }

// DisableCopyOnWrite does nothing here.
func DisableCopyOnWrite(*os.File) {}

// HidesLock reports false, since only an imitation of Linux is known to hide locks.
func HidesLock(*os.File, int64) bool { return false }
