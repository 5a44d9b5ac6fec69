//go:build !linux

package addressspace

// limitAllows always reports true. On these systems, SQLite's allocator finds out whether the address space
// suffices.
func limitAllows(int) bool { return true }
