//go:build linux

package mount

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/inside"
)

// The database stores a directory's time only as an attribute, which no change of its entries writes. But programs such
// as git and Python trust that time. So the mount shows when the entries last changed, unless the attribute was set
// since.
//
// The times of the mount's own changes also become the attribute when the mount ends, so that an export has them.

// touchDirectory records the present time as that of the last change of a directory's entries.
func (v *view) touchDirectory(directory int64) {
	now := v.now()
	v.mu.Lock()
	defer v.mu.Unlock()
	v.directoryTimes[directory] = now
}

// clearDirectoryTime forgets when a directory's entries changed, because its time was set or it was removed.
func (s *mountState) clearDirectoryTime(directory int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.directoryTimes, directory)
}

// applyEntriesModTime updates the times in a directory's stored metadata with the time at which its
// entries last changed.
func (v *view) applyEntriesModTime(directory int64, m *meta) {
	if !v.live {
		return
	}
	v.cache.willShowDirectory(directory, nil)
	committed, _ := inside.Of(v.db).EntryTime(&v.entryTimes, directory) // a damaged history need not hide the directory
	v.mu.Lock()
	own, isTouched := v.directoryTimes[directory]
	v.mu.Unlock()
	m.changed = committed.Time
	if own.After(m.changed) {
		m.changed = own
	}
	if isTouched || committed.OutdatesStored {
		m.mtime = m.changed
	}
}

// commitAttributes commits a directory's new mode or time.
func (d *directory) commitAttributes(request context.Context, c *change) error {
	v := d.view
	if c.mtime == nil {
		return v.commitChange(request, d.entity, c)
	}
	stored, errStored := v.tree.FileAttributes(d.entity)
	committed, errCommitted := inside.Of(v.db).EntryTime(&v.entryTimes, d.entity)
	err := cmp.Or(errStored, errCommitted)
	if err == nil && committed.OutdatesStored && stored.ModTime.Equal(*c.mtime) {
		// Setting the stored time again would make no commit, and so leave it outdated.
		err = v.commitChange(request, d.entity, &change{mtime: &committed.Time, isBookkeeping: true})
		c.isBookkeeping = c.mode == nil
	}
	if err == nil {
		err = v.commitChange(request, d.entity, c)
	}
	if err == nil {
		v.clearDirectoryTime(d.entity)
	}
	return err
}

// storeDirectoryTimes stores the times of the directories that this mount has changed. The root has no attributes.
func (s *mountState) storeDirectoryTimes() error {
	s.mu.Lock()
	all := maps.Clone(s.directoryTimes)
	s.mu.Unlock()
	delete(all, 0)
	ctx := commit.WithBurst(s.cache.markOwnWrite(context.Background()), tree.Burst{ID: newBurstID(), IsBookkeeping: true})
	const directoriesPerCommit = 4096
	for directories := range slices.Chunk(slices.Sorted(maps.Keys(all)), directoriesPerCommit) {
		err := inside.Of(s.db).RetryInTurn(ctx, func(ctx context.Context) (bool, error) {
			v := &view{mountState: s, tree: s.db.Tree().WithContext(ctx), live: true}
			err := commitEdits(v.tree, func(b *stardust.Batch) error { return v.patchTimes(b, directories) })
			return isStaleRevision(err), err
		})
		if err != nil {
			return fmt.Errorf("the times of directories: %w", err)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.directoryTimes, func(directory int64, t time.Time) bool { return t.Equal(all[directory]) })
	return nil
}

// patchTimes adds to a batch the edits that store the modification times which the mount shows for
// some directories.
func (v *view) patchTimes(b *stardust.Batch, directories []int64) error {
	for _, directory := range directories {
		m, errStat := v.stat(directory)
		at, errPath := v.pathOf(directory)
		patch, errPatch := (&change{mtime: &m.mtime}).patch()
		err := cmp.Or(errStat, errPath, errPatch)
		if err == nil {
			err = b.Patch(at, patch, m.revision)
		}
		if err != nil && !errors.Is(err, stardust.StatusNotFound) {
			return err
		}
	}
	return nil
}
