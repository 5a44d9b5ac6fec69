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

func TestARenameCommitsTheDraftOfAFileThatTheDatabaseHas(t *testing.T) {
	f := mounted(t, nil)
	f.sh("echo old >taken")
	for _, target := range []string{"taken", "free"} {
		f.sh("echo junk >temp")
		temp, err := os.Create(f.path("temp"))
		if err != nil {
			t.Fatal(err)
		}
		_, err = temp.WriteString("new")
		err = errors.Join(err, os.Rename(f.path("temp"), f.path(target)))
		got := f.content(target)
		err = errors.Join(err, temp.Close())
		if err != nil || got != "new" {
			t.Errorf("before the close, the database has %q at %s; %v", got, target, err)
		}
	}
}
