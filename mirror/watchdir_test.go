package mirror_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/mirror/vfs"
	"github.com/stardustdb/stardust/objectstore"
)

// withSuccessor runs a test of a mirror whose directory was removed, and of another that has made
// it again. Each has a copy of "x", from a remote of its own.
func withSuccessor(t *testing.T, identity string, test func(first, second *env, where string)) {
	t.Helper()
	need.NotOnWindows(t, need.OpenFilesStay)
	synctest.Test(t, func(t *testing.T) {
		where := filepath.Join(t.TempDir(), "mirror")
		open := func(identity, data string) *env {
			e := newEnv(t, nil)
			m, err := mirror.Open(t.Context(), where, e.remote, e.policy, &mirror.Options{Identity: identity, RecreateDir: true, WithoutRemoteScan: true})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = m.Close() }) // it cannot write its index without its directory
			e.m, e.h = m, m.Handle()
			e.put("x", data)
			return e
		}
		first := open("first", "one")
		err := os.RemoveAll(where)
		if err != nil {
			t.Fatal(err)
		}
		test(first, open(identity, "two"), where)
	})
}

func TestAMirrorThatLostItsDirectoryLeavesItsSuccessorsAlone(t *testing.T) {
	withSuccessor(t, "second", func(first, second *env, _ string) {
		for range 2 { // before and after it has looked for its LOCK
			first.wantAbsent("x")
			_, err := first.m.Put(first.Context(), "x", objectstore.Bytes([]byte("ONE")), nil)
			if !errors.As(err, new(*mirror.Local)) || first.h.DiskErr() == nil {
				t.Errorf("a write: %v; the disk: %v", err, first.h.DiskErr())
			}
			err = first.m.Delete(first.Context(), "x")
			if err != nil {
				t.Error(err)
			}
			first.sleep(5 * time.Second)
		}
		second.wantLocal("x", "two")
	})
}

func TestAMirrorLocksItsDirectoryAgainWhenItsSuccessorHasEnded(t *testing.T) {
	withSuccessor(t, "first", func(first, second *env, where string) {
		second.close()
		first.sleep(5 * time.Second)
		_, err := vfs.OS{}.Lock(filepath.Join(where, mirror.LockName))
		if !errors.Is(err, vfs.ErrLocked) || first.h.DiskErr() != nil {
			t.Errorf("another lock: %v; the disk: %v", err, first.h.DiskErr())
		}
		first.fetch("x")
		first.wantLocal("x", "one")
	})
}
