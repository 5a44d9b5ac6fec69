package mirrorcmd

import (
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust/internal/gateway/control"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/mirror/vfs"
	"github.com/stardustdb/stardust/objectstore/memory"
)

func TestACommandWaitsForAMirrorThatStartsOrStops(t *testing.T) {
	for _, starts := range []bool{true, false} {
		dir, remote := t.TempDir(), memory.New(nil)
		open := func() (*mirror.Mirror, error) {
			m, err := mirror.Open(t.Context(), dir, remote, &mirror.KeepAll{}, nil)
			if err == nil {
				t.Cleanup(func() { kit.Must(t, m.Close()) })
			}
			return m, err
		}
		holder, err := open()
		kit.Must(t, err)
		tries := 0
		_, err = awaitMirrorDir(t.Context(), dir, func() (*mirror.Mirror, error) {
			tries++
			switch {
			case tries == 2 && starts:
				t.Cleanup(control.Serve(t.Context(), holder, dir, slog.New(slog.DiscardHandler)))
			case tries == 2:
				kit.Must(t, holder.Close())
			}
			return open()
		})
		if tries < 2 || (err != nil) != starts {
			t.Errorf("starts %v: after %d tries: %v", starts, tries, err)
		}
	}
}

func TestTheWaitForAMirrorsDirectoryEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		_, err := awaitMirrorDir(t.Context(), t.TempDir(), func() (int, error) { return 0, vfs.ErrLocked })
		if !errors.Is(err, vfs.ErrLocked) || time.Since(began) != mirrorLockWait {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}
