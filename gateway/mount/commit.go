//go:build linux

package mount

import (
	"cmp"
	"errors"
	"io"
	"syscall"

	"github.com/stardustdb/stardust"
)

// flush is commit for a program that closes a descriptor, unless more is to come.
// Shells open a file for a command, duplicate the descriptor and close the first one: a
// file that was only made or emptied waits for the last close. Child processes also
// close the descriptors they inherit.
func (f *file) flush(thread uint32) error {
	f.mu.RLock()
	edited, unsaved, writer := f.edited, f.unsaved() || f.untold != nil, f.writer
	f.mu.RUnlock()
	if !unsaved || isOther(thread, writer) || !edited && hasOther(thread, number(f.who.number, 0)) {
		return nil
	}
	return f.commit()
}

// commit writes all pending changes to the database in one commit. After an error other
// than errConflict they remain pending.
func (f *file) commit() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	untold := f.untold
	if f.untold = nil; !f.unsaved() {
		return untold
	}
	err := cmp.Or(f.save(), untold)
	if f.failed = nil; f.unsaved() {
		f.failed = err
	}
	return err
}

// save is commit for a caller who holds mu.
func (f *file) save() error {
	digest, base, err := f.publish()
	if err != nil {
		return err
	}
	if f.who.entity.Load() == 0 {
		err = f.bear(digest)
	} else {
		err = f.update(digest)
	}
	if err != nil && !errors.Is(err, errConflict) {
		if base != nil {
			_ = base.Close() // it was not read
		}
		return err
	}
	f.pending, f.edited, f.emptied, f.looks = change{}, false, false, 0
	if digest != nil {
		f.meta.digest = *digest
		f.who.content.Store(digest)
	}
	if f.written {
		f.written = false
		f.settle(base)
	}
	return err
}

// publish stores the content, unless the database has it, and returns its digest
// and a reader of it. An empty content needs no reader.
func (f *file) publish() (*stardust.Digest, *stardust.Reader, error) {
	if !f.written {
		if f.who.entity.Load() != 0 {
			return nil, nil, nil
		}
		digest, err := f.view.emptyPayload()
		return digest, nil, err
	}
	published, err := f.upload()
	if err != nil || published.Size == 0 {
		return &published.Digest, nil, err
	}
	base, err := f.view.tree.Open(published.Digest)
	return &published.Digest, base, err
}

// settle makes what was committed the base of what comes next.
func (f *file) settle(base *stardust.Reader) {
	if f.base != nil {
		_ = f.base.Close() // it was read only
	}
	f.base = base
	f.draft.rebase(f.stored())
}

// stored returns the committed content, or nil if there is none. The caller holds mu.
func (f *file) stored() io.ReaderAt {
	if f.base == nil {
		return nil // of the interface
	}
	return f.base
}

func (f *file) upload() (stardust.Published, error) {
	upload, err := f.view.tree.Upload()
	if err != nil {
		return stardust.Published{}, err
	}
	defer upload.Close()
	if _, err := upload.ReadFrom(io.NewSectionReader(f.draft, 0, f.draft.size)); err != nil {
		return stardust.Published{}, err
	}
	return upload.Finish()
}

// release undoes open. The last release commits any pending changes; no program sees
// the result. Changes that fail to commit are kept for fsync, the next close, or
// unmount to retry, except when the disk is full: programs already got the error, and
// their data would take space from all others.
func (f *file) release() {
	f.view.mu.Lock()
	f.opens--
	last := f.opens == 0
	f.view.mu.Unlock()
	if !last {
		return
	}
	f.mu.RLock()
	err := f.failed // already reported by close
	f.mu.RUnlock()
	if err == nil {
		err = f.commit()
	}
	switch {
	case err == nil, errors.Is(err, errConflict):
	case errnoOf(err) == syscall.ENOSPC:
		if f.giveUp() {
			f.view.log.Error("no space to commit closed file; writes since its last commit are lost", "file", f.what(), "error", err)
		}
		return
	default:
		f.view.log.Error("cannot commit closed file; will retry at unmount", "file", f.what(), "error", err)
	}
	f.end()
}

// giveUp discards what is not committed, and frees the file. It reports false if a program has
// the file open: that one may have seen the draft, and its release decides.
func (f *file) giveUp() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.view.mu.Lock()
	defer f.view.mu.Unlock()
	if f.opens > 0 {
		return false
	}
	f.failed, f.written, f.pending = nil, false, change{}
	if f.who.entity.Load() == 0 {
		f.meta.removed = true
		f.view.unborn.drop(f)
	}
	f.view.unlist(f)
	f.close()
	return true
}

// end frees a file that nobody has open, unless it waits to be committed.
func (f *file) end() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.view.mu.Lock()
	done := f.opens == 0 && !f.unsaved()
	if done && f.view.live {
		f.view.unlist(f)
	}
	f.view.mu.Unlock()
	if done {
		f.close()
	}
}
