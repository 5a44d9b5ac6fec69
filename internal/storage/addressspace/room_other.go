//go:build !linux

package addressspace

// hasRoom leaves it to SQLite's allocator to find out.
func hasRoom(int) bool { return true }
