package faults

import (
	"bytes"
	"errors"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// TestCompactFreesSpaceEvenIfTheTablesCannotBeRewritten has no room for them in the log.
// The content was forgotten in this session, or in the one before.
func TestCompactFreesSpaceEvenIfTheTablesCannotBeRewritten(t *testing.T) {
	for _, reopen := range []bool{false, true} {
		r := &retentionRun{T: t, session: newSession(filepath.Join(need.FastDir(t), "db"))}
		var full atomic.Bool
		access.SetHook(&r.options, func(op container.Op, do func() error) error {
			if full.Load() && op.WAL && op.Kind == container.OpWrite {
				return syscall.ENOSPC
			}
			return do()
		})
		r.must(r.open())
		const size = 1 << 20
		for _, data := range [][]byte{noise.Bytes(1, size), []byte("small")} {
			_, err := r.db.Tree().Put("file", bytes.NewReader(data), nil)
			r.must(err)
		}
		r.bloatTables()
		r.must(stepForget(1).run(r.session))
		if reopen {
			r.must(errors.Join(r.close(), r.open()))
		}
		_, before, err := access.Engine(r.db).Container.Sizes()
		r.must(err)
		full.Store(true)
		if err := stepCompact().run(r.session); err == nil || !strings.Contains(err.Error(), "TMPDIR") {
			t.Errorf("the error does not say what to do: %v", err)
		}
		full.Store(false)
		_, after, err := access.Engine(r.db).Container.Sizes()
		r.must(errors.Join(err, checkClean(r.db), r.close()))
		if after > before-size/4 {
			t.Errorf("reopened: %v: the file took %d bytes and takes %d", reopen, before, after)
		}
	}
}
