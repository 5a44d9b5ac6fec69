package main

import (
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/need"
)

func TestAnAttributeThatIsLostIsAFailureIfItWasAskedFor(t *testing.T) {
	dir := need.FastDir(t) // tmpfs has room for more attributes than are kept
	saveFiles(t, dir, map[string]string{"src/a": "kept"})
	for i := range 9 {
		if err := syscall.Setxattr(filepath.Join(dir, "src/a"), fmt.Sprint("user.", i), make([]byte, 64<<10), 0); err != nil {
			t.Skip(err)
		}
	}
	for _, c := range []struct {
		line, says string
		code       int
	}{
		{"put db src/a / --preserve xattrs", "was stored, but", 1},
		{"import db src --preserve xattrs", "failed: a: its extended attribute", 1},
		{"import db src", "skipped: a: its extended attribute", 0},
	} {
		if code, _, stderr := stardustCommand(t, dir, strings.Fields(c.line)...); code != c.code || !strings.Contains(stderr, c.says) {
			t.Errorf("%s: exit code %d: %s", c.line, code, stderr)
		}
	}
}
