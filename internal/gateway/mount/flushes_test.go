//go:build linux

package mount

import (
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

func TestANewFileFlushesAsOftenAsAPutBeforeItsCloseReturns(t *testing.T) {
	need.Ask(t, need.FUSE)
	var flushes atomic.Int64
	options := new(stardust.Options)
	access.SetHook(options, func(op container.Op, do func() error) error {
		if op.Kind == container.OpSync {
			flushes.Add(1)
		}
		return do()
	})
	db, _, err := stardust.OpenTree(filepath.Join(t.TempDir(), "db"), options)
	kit.Must(t, err)
	defer db.Close()
	f := &fixture{t: t, db: db, dir: t.TempDir()}
	f.start(nil)
	defer f.stop()
	for i, c := range []struct {
		size    int
		flushes int64
	}{{1000, 1}, {100_000, 2}} {
		name, content := fmt.Sprint("file", i), noise.Bytes(uint64(i), c.size)
		flushes.Store(0)
		kit.Must(t, os.WriteFile(f.path(name), content, 0o600))
		if got := flushes.Load(); got != c.flushes || f.content(name) != string(content) {
			t.Errorf("%+v: %d flushes, or another content", c, got)
		}
	}
}
