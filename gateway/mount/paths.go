//go:build linux

package mount

import (
	"context"
	"strings"
	"syscall"

	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/inside"
)

// A write must not reach a file that another writer has moved away, as to keep a copy of it.
//
// The problem: the kernel names a file by its node, and a live database may not have seen another
// machine's move yet.
//
// Invariants:
//
//   - The kernel remembers no name that a commit has taken away, once that commit has returned; see cache.go.
//   - Every change is committed by the path at which the mount saw its node, and expects that node there.
//     The mount's own renames keep that path up to date.

// pullBeforeWrite pulls a live database's new commits before an open whose writes build on the existing
// content. It reports whether those commits have moved or removed the entity.
func (v *view) pullBeforeWrite(flags uint32, entity int64) (moved bool) {
	replaces := flags&(syscall.O_TRUNC|syscall.O_EXCL) == syscall.O_TRUNC
	onlyReads := flags&(syscall.O_ACCMODE|syscall.O_CREAT) == syscall.O_RDONLY
	if replaces || onlyReads {
		return false
	}
	before, _ := v.pathOf(entity) // if any of these fails, so does the open
	_ = inside.Of(v.db).Replica().BeforeDecision(context.Background())
	after, _ := v.pathOf(entity)
	return after != before
}

// hasLeftCachedPath reports whether the kernel has reached a file by a path that the file has lost, in a commit that
// has not returned yet.
func (r *regularFile) hasLeftCachedPath() bool {
	entity := r.identity.entity.Load()
	if entity == 0 || !r.view.cache.mayHaveMissedCommit() {
		return false
	}
	now, _ := r.view.pathOf(entity) // a file that is gone has lost its path too
	return localname.Unescape(now) != "/"+r.Path(r.Root())
}

// pathOf returns the path of a node, with a slash before each name.
func (v *view) pathOf(entity int64) (string, error) {
	names, err := v.tree.Path(entity)
	if len(names) == 0 {
		return "", err
	}
	return "/" + strings.Join(names, "/"), err
}

// recordPath records the path of a file that a program is about to change.
func (f *file) recordPath() {
	f.view.renaming.RLock()
	defer f.view.renaming.RUnlock()
	path, err := f.view.pathOf(f.identity.entity.Load())
	if err == nil { // otherwise the commit finds that the file is gone
		f.path.Store(&path)
	}
}

// followRename gives the open files the paths that a rename by this mount has given them. s.renaming is held.
func (s *mountState) followRename(from, to string) {
	for f := range s.allFiles() {
		path := f.path.Load()
		if path != nil && (*path == from || strings.HasPrefix(*path, from+"/")) {
			f.path.Store(new(to + (*path)[len(from):]))
		}
	}
}
