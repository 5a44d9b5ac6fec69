package accounts_test

import (
	"errors"
	"os"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust/internal/gateway/accounts"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// A server changes the file unasked, and root may run it.
func TestAChangeLeavesTheFileToItsOwner(t *testing.T) {
	need.AlsoAsRoot(t)
	const nobody = 65534
	_, path := file(t)
	if err := os.WriteFile(path, []byte("{}"), 0o600); err != nil {
		t.Fatal(err)
	}
	want := uint32(os.Getuid())
	if os.Chown(path, nobody, nobody) == nil {
		want = nobody
	}
	f, err := accounts.Open(path, false)
	if err := errors.Join(err, f.EndLinks("any")); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{path, path + ".lock"} {
		var info syscall.Stat_t
		if err := syscall.Stat(name, &info); err != nil || info.Uid != want {
			t.Errorf("%s belongs to %d, want %d: %v", name, info.Uid, want, err)
		}
	}
}
