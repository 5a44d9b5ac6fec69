//go:build linux

package mount

import (
	"cmp"
	"context"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/nodes"
)

// The times that stat shows move when a file changes, and only then, because programs such as git and make decide by them.
// The database's own times differ from that in two ways:
//
//   - A file's stored modification time can be missing, or older than the merge that brought its content. The present tree
//     shows the time that [tree.ContentTimes] derives from the history instead.
//   - The change time is that of the last commit, but writes are committed late, at close. If a program has seen a change
//     time before that commit, the mount goes on showing it.

// shownAttributes returns a node's stored metadata, with the modification time to show.
func (v *view) shownAttributes(entity int64) (stardust.FileAttributes, error) {
	if !v.live {
		return nodes.FileAttributes(v.tree, entity)
	}
	return nodes.DatedAttributes(v.tree, v.contentTimes, entity)
}

// modTime returns a node's modification time, given its shownAttributes.
func (v *view) modTime(kept *stardust.FileAttributes, revision int64) time.Time {
	at, _ := v.times.Modified(v.db, kept, revision) // a damaged log need not hide the node
	return cmp.Or(at, v.started)
}

// prepareToSetTime makes sure that setting a node's modification time will be a change. If the node shows another time than
// its stored one, setting the stored one would make no commit and have no effect. So the shown time is stored first, which
// is reported as isStored.
func (v *view) prepareToSetTime(request context.Context, entity int64, wanted time.Time) (isStored bool, _ error) {
	stored, err := nodes.FileAttributes(v.tree, entity)
	if err != nil || stored.ModTime.IsZero() || !stored.ModTime.Equal(wanted) {
		return false, err
	}
	shown, err := v.stat(entity)
	if err != nil || shown.mtime.Equal(wanted) {
		return false, err
	}
	return true, v.commitChange(request, entity, &change{mtime: &shown.mtime, isBookkeeping: true})
}

// lateCommit is the commit of a change that a program had seen already.
type lateCommit struct {
	entity  int64
	changed int64 // the change time that was shown, in nanoseconds since 1970
}

// changeTime returns when anything of a node last changed, which no program can set back. If
// that is not known, it is recent, so that backups take the node.
func (v *view) changeTime(m *meta) time.Time {
	v.mu.Lock()
	late, isLate := v.lateCommits[m.revision]
	v.mu.Unlock()
	committed := time.Unix(0, late.changed)
	if !isLate {
		committed, _ = v.times.Of(v.db, m.revision) // a damaged log need not hide the node
	}
	if m.changed.After(committed) {
		return m.changed
	}
	return cmp.Or(committed, v.started)
}

// keepChangeTime keeps the file's change time through the commit that s has just made, if a program has seen that time.
// Otherwise the commit's time will do, which takes no memory and holds in later mounts too. The caller holds f.mu.
func (f *file) keepChangeTime(s *programChange) {
	f.frozen.Store(nil) // from here on, stat waits for the result
	revision := s.commits.Last()
	if revision == 0 || !f.isChangeShown.Load() {
		return
	}
	late := lateCommit{f.identity.entity.Load(), f.view.changeTime(&f.meta).UnixNano()}
	f.view.mu.Lock()
	defer f.view.mu.Unlock()
	f.view.lateCommits[revision] = late
}
