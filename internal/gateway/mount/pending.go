//go:build linux

package mount

import (
	"context"
	"errors"
	"maps"
	"syscall"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/history/saves"
)

// pendingFiles are the files that programs made and that are not in the database yet, by
// directory and name. mountState.mu guards them.
type pendingFiles map[int64]map[string]*file

func (u pendingFiles) add(f *file) {
	if u[f.parent] == nil {
		u[f.parent] = make(map[string]*file)
	}
	u[f.parent][f.name] = f
}

func (u pendingFiles) drop(f *file) {
	if u[f.parent][f.name] != f {
		return
	}
	delete(u[f.parent], f.name)
	if len(u[f.parent]) == 0 {
		delete(u, f.parent)
	}
}

// pendingFile returns the new file at a name that is not in the database yet, or nil.
func (v *view) pendingFile(parent int64, name string) *file {
	if !v.live {
		return nil
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.pendingFiles[parent][name]
}

// lockPendingFile returns the new file at a name that is not in the database yet, or nil. The file cannot be committed until
// unlock is called.
func (v *view) lockPendingFile(parent int64, name string) (f *file, unlock func()) {
	if f = v.pendingFile(parent, name); f == nil {
		return nil, func() {}
	}
	f.mu.Lock()
	if f.meta.removed || f.identity.entity.Load() != 0 {
		f.mu.Unlock()
		return nil, func() {}
	}
	return f, f.mu.Unlock
}

// pendingFilesIn returns the new files of a directory that are not in the database yet.
func (v *view) pendingFilesIn(parent int64) map[string]*file {
	if !v.live {
		return nil
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	return maps.Clone(v.pendingFiles[parent])
}

// newPendingFile makes a file that is open and not in the database.
func (v *view) newPendingFile(slot saves.Slot, mode uint32, creator process, setAside int64) *file {
	now := v.now()
	v.mu.Lock()
	defer v.mu.Unlock()
	v.lastMade--
	f := newFile(v, &identity{number: v.lastMade, creator: creator})
	f.parent, f.name, f.setAside, f.described = slot.Parent, slot.Name, setAside, true
	f.meta = meta{mode: mode, mtime: now, changed: now}
	v.files[f.identity.number] = f
	v.pendingFiles.add(f)
	return f
}

// slot returns the directory and name under which the mount has created the file, or the zero
// value.
func (f *file) slot() saves.Slot { return saves.Slot{Parent: f.parent, Name: f.name} }

// commitNew creates a new file in the database, with a published content. The caller holds f.mu.
func (f *file) commitNew(s *programChange, digest *stardust.Digest) error {
	_, err := f.createNode(s, stardust.NewNode{Digest: digest})
	if isNameLost(err) {
		return f.commitConflictCopy(digest, f.parent, f.name)
	}
	return err
}

// isNameLost reports whether another writer has taken a new file's name, or removed its directory.
func isNameLost(err error) bool {
	errno := errnoOf(err)
	return errno == syscall.EEXIST || errno == syscall.ENOENT
}

// createNode commits the node of a new file. node has only the content. The caller holds f.mu.
func (f *file) createNode(s *programChange, node stardust.NewNode) (_ stardust.Record, err error) {
	node.Name, node.Parent, node.File = f.name, f.parent, f.meta.fileAttributes()
	node.Attributes, err = f.view.saves.ForNewFile(f.slot(), f.setAside)
	if err != nil {
		return stardust.Record{}, err
	}
	made, err := s.tree().Create(node)
	if err != nil {
		return stardust.Record{}, err
	}
	f.view.entryTime(f.parent) // follows the log past this commit, before a forget or a large import can prevent that
	if inherited, _ := node.Attributes.(*stardust.Document); inherited != nil {
		f.view.saves.NoteHeir(&made[0])
	}
	f.view.mu.Lock()
	defer f.view.mu.Unlock()
	f.identity.entity.Store(made[0].Entity)
	f.view.made[made[0].Entity] = f.identity
	f.view.files[made[0].Entity] = f
	f.view.pendingFiles.drop(f)
	return made[0], nil
}

// largeFile is the file size from which a commit takes too long to keep the file's directory locked
// meanwhile.
const largeFile = 64 << 20

// commitAtLeastName commits a file for a request during which the kernel lets nobody list the directory. Of a large file it
// commits only the name, as an empty file, if the database lacks it.
func (f *file) commitAtLeastName(request context.Context) error {
	if f.stat().size < largeFile {
		return f.commit(request)
	}
	empty, err := f.view.emptyPayload()
	f.mu.Lock()
	defer f.mu.Unlock()
	if err != nil || f.meta.removed || f.identity.entity.Load() != 0 {
		return err
	}
	defer f.freezeMetadata()()
	s := f.view.beginChange(threadOf(request), f.slot())
	defer s.end()
	if err = f.commitNew(s, empty); err == nil || errors.Is(err, errConflict) {
		f.recordPath()
		f.keepChangeTime(s)
		f.meta.digest = *empty
		f.identity.content.Store(empty)
	}
	return err
}

// removeIfPending removes a file that is not in the database yet, and returns false if it
// has been committed in the meantime.
func (f *file) removeIfPending() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.identity.entity.Load() != 0 {
		return false
	}
	f.removePending()
	return true
}

// removePending removes the name of a new file that is not in the database yet. The caller holds f.mu.
func (f *file) removePending() {
	f.meta.removed = true
	f.cancelCommit()
	f.view.mu.Lock()
	defer f.view.mu.Unlock()
	f.view.pendingFiles.drop(f)
	if f.opens == 0 {
		delete(f.view.files, f.identity.number)
		f.close()
	}
}
