//go:build linux

package mount

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// isOtherProcess reports whether the closing thread belongs to a different process than the
// writer, and the writer is still running. It reports false if it cannot tell.
func isOtherProcess(closer, writer uint32) bool {
	if closer == writer || closer == 0 || writer == 0 {
		return false
	}
	if _, err := os.Stat(fmt.Sprintf("/proc/%d/task/%d", closer, writer)); !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	_, err := os.Stat(fmt.Sprintf("/proc/%d", writer))
	return err == nil
}

// hasOtherDescriptor reports whether a thread's process has another descriptor for inode ino,
// besides the one it is closing. It reports false if it cannot tell.
func hasOtherDescriptor(thread uint32, ino uint64) bool {
	dir := filepath.Join("/proc", fmt.Sprint(thread), "fdinfo")
	entries, err := os.ReadDir(dir)
	if err != nil {
		return false
	}
	want := fmt.Sprintf("\nino:\t%d\n", ino)
	for _, entry := range entries {
		// The descriptor may have been closed meanwhile.
		if text, err := os.ReadFile(filepath.Join(dir, entry.Name())); err == nil && strings.Contains(string(text), want) {
			return true
		}
	}
	return false
}
