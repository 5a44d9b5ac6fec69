//go:build !unix

package system

// OpenFileLimit returns how many files and connections this process may have open. Windows sets
// no such limit, so this is a number that it bears well.
func OpenFileLimit() int { return 1 << 14 }

// OpenFiles returns how many files and connections this process has open, or 0 if the system does not say.
func OpenFiles() int { return 0 }
