package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust/internal/need"
)

func TestPutFailsWhenAnAttributeThatWasAskedForIsLost(t *testing.T) {
	need.Ask(t, need.Attributes)
	dir := t.TempDir()
	file := filepath.Join(dir, "a")
	if err := errors.Join(os.WriteFile(file, []byte("kept"), 0o600), syscall.Setxattr(file, "user.\xff", []byte("v"), 0)); err != nil {
		t.Fatal(err)
	}
	if code, _, stderr := stardustCommand(t, dir, "put", "db", "a", "/", "--preserve", "xattrs"); code != 1 || !strings.Contains(stderr, "was stored, but") {
		t.Errorf("exit code %d: %s", code, stderr)
	}
}
