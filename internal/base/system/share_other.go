//go:build !linux && !darwin && !windows

package system

import "os"

// isShare cannot rule it out here.
func isShare(string) bool { return true }

func hasMandatoryLocks(string) bool { return false }

// dropCaches has nothing to add to the open.
func dropCaches(*os.File) {}
