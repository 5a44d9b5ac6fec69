//go:build linux

package mount

import (
	"errors"
	"os"
	"syscall"
	"testing"
)

func TestTheTopDirectoryRefusesAModeThatItCannotKeep(t *testing.T) {
	f := mounted(t, nil)
	if err := os.Chmod(f.dir, 0o700); !errors.Is(err, syscall.EPERM) {
		t.Errorf("chmod 700: %v", err)
	}
	if err := os.Chmod(f.dir, 0o755); err != nil {
		t.Errorf("chmod to the mode that it has: %v", err)
	}
}
