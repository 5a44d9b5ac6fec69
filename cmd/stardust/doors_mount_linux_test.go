package main

import (
	"os"
	"path/filepath"

	"github.com/stardustdb/stardust/internal/gateway/mount"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// mounted calls fn with a directory on which the database is mounted, if this machine can do that.
// Each call has a new mount, since the kernel remembers names for a real second.
func (w *world) mounted(fn func(dir string)) {
	if !need.Has(w.T, need.FUSE) {
		return
	}
	dir := filepath.Join(w.dir, "mount")
	w.must(os.MkdirAll(dir, 0o755))
	m, err := mount.New(w.db, dir, &mount.Options{Now: w.now})
	w.must(err)
	defer func() { w.must(m.Unmount()) }()
	fn(dir)
}
