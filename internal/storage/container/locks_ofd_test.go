//go:build linux || darwin

package container

import (
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// A forked child has a copy of every descriptor, as dup makes one.
func TestALockEndsAtCloseThoughAChildHasItsDescriptor(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	c := openTest(t, path, Options{Create: true})
	inherited, err := unix.Dup(int(c.locks.File().Fd()))
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(inherited)
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	openTest(t, path, Options{})
}
