//go:build linux

package mount

import (
	"cmp"
	"context"
	"errors"
	"io"
	"syscall"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/payload"
)

// flush commits a file when a program closes a descriptor, unless more writes are likely to come. Shells open a file
// for a command, duplicate the descriptor and close the first one: a file that was only made or emptied waits for the
// last close. Child processes also close the descriptors they inherit.
func (f *file) flush(request context.Context) error {
	thread := threadOf(request)
	f.mu.RLock()
	edited, unsaved, writer := f.edited, f.isDirty() || f.unreportedErr != nil, f.writer
	f.mu.RUnlock()
	if !unsaved || isOtherProcess(thread, writer) || !edited && hasOtherDescriptor(thread, inodeNumber(f.identity.number, 0)) {
		return nil
	}
	return f.commit(request)
}

// commit writes all pending changes to the database in one commit. After an error other
// than errConflict they remain pending.
func (f *file) commit(request context.Context) error {
	if err := f.turn.lock(request); err != nil {
		return err
	}
	defer f.turn.unlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	untold := f.unreportedErr
	if f.unreportedErr = nil; !f.isDirty() {
		return untold
	}
	err := cmp.Or(f.commitLocked(request), untold)
	f.interrupted = errnoOf(err) == syscall.EINTR
	if f.failed = nil; f.isDirty() && !f.interrupted {
		f.failed = err
	}
	return err
}

// commitLocked commits the file's pending changes. The caller holds f.turn and f.mu. f.mu is released while the content is
// stored.
func (f *file) commitLocked(request context.Context) error {
	if f.view.ending.Load() && f.hasManyAddedZeros() {
		return errLengthened
	}
	if f.dropIfPurged() {
		return errPurged
	}
	s := f.view.beginChange(cmp.Or(threadOf(request), f.writer), f.slot())
	defer s.end()
	if f.written && f.identity.entity.Load() == 0 && f.draft.Size() <= maxOneWrite {
		err := f.commitWithContent(request, s)
		if !errors.Is(err, errNeedsTwoWrites) {
			return err
		}
	}
	digest, base, err := f.storeContent(request)
	if !f.isDirty() { // the file was removed during the upload
		if base != nil {
			_ = base.Close() // closing a reader loses nothing
		}
		return nil
	}
	if err != nil {
		return err
	}
	defer f.expireAttributes() // a commit sets the change time
	defer f.freezeMetadata()()
	if f.identity.entity.Load() == 0 {
		err = f.commitNew(s, digest)
		f.recordPath()
	} else {
		err = f.commitExisting(s, digest)
	}
	if err != nil && !errors.Is(err, errConflict) {
		if base != nil {
			_ = base.Close() // closing a reader loses nothing
		}
		return err
	}
	if f.written {
		f.setBaseContent(base)
	}
	f.noteCommitted(s, digest)
	return err
}

// maxOneWrite is the largest size, in bytes, of a new file whose content and node are one write. No signal ends that
// write, and calls on the file wait for it. Beside the content of a larger file, one more flush costs little.
const maxOneWrite = 4 << 20

// errNeedsTwoWrites says that commitWithContent has committed nothing, and that the content must be published first.
var errNeedsTwoWrites = errors.New("the content must be published first")

// commitWithContent is the part of commitLocked that creates a file with its content in one write.
func (f *file) commitWithContent(request context.Context, s *programChange) error {
	ctx, cancel := interruptibleContext(request)
	defer cancel()
	upload, err := f.view.tree.WithContext(ctx).Upload()
	if err != nil {
		return err
	}
	defer upload.Close()
	err = f.readContent(cancel, func(content io.Reader) error {
		_, err := upload.ReadFrom(content)
		return err
	})
	switch {
	case !f.isDirty(): // the file was removed during the upload
		return nil
	case err != nil:
		return err
	case f.identity.entity.Load() != 0: // its name was committed meanwhile
		return errNeedsTwoWrites
	}
	defer f.expireAttributes() // a commit sets the change time
	defer f.freezeMetadata()()
	made, err := f.createNode(s, stardust.NewNode{Upload: upload})
	if isNameLost(err) { // a conflict copy may take several tries
		return errNeedsTwoWrites
	}
	if err != nil {
		return err
	}
	f.recordPath()
	base, err := f.view.openContent(made.Digest, made.Size)
	if err == nil { // otherwise the draft goes on serving the content, which is committed in any case
		f.setBaseContent(base)
	}
	f.noteCommitted(s, &made.Digest)
	return nil
}

// noteCommitted notes that the file has no pending changes. digest is nil if its content was not among them. The caller
// holds mu.
func (f *file) noteCommitted(s *programChange, digest *stardust.Digest) {
	f.keepChangeTime(s)
	f.pending, f.written, f.edited, f.emptied, f.dirtyChecks = change{}, false, false, false, 0
	f.refreshRevision()
	if digest != nil {
		f.meta.digest = *digest
		f.hasCommitted.Store(true)
		f.identity.content.Store(digest)
	}
}

// freezeMetadata publishes a copy of the file's metadata, so that listings need not wait for f.mu during a commit. A commit
// may wait long, for other writes or a bucket.
func (f *file) freezeMetadata() (thaw func()) {
	f.loadAttributes()
	f.frozen.Store(new(f.meta))
	return func() { f.frozen.Store(nil) }
}

// refreshRevision makes the change time that of the file's last commit. The caller holds mu.
func (f *file) refreshRevision() {
	if record, err := f.view.tree.Get(f.identity.entity.Load()); err == nil {
		f.meta.revision, f.meta.changed = record.Revision, time.Time{}
	}
}

// storeContent stores the content, unless the database has it, and returns its digest
// and a reader of it. An empty content needs no reader.
func (f *file) storeContent(request context.Context) (*stardust.Digest, *stardust.Reader, error) {
	if !f.written {
		if f.identity.entity.Load() != 0 {
			return nil, nil, nil
		}
		digest, err := f.view.emptyPayload()
		return digest, nil, err
	}
	ctx, cancel := interruptibleContext(request)
	defer cancel()
	if f.draft.IsAppend() {
		ctx = payload.WithAppend(ctx)
	}
	var published stardust.Published
	var base *stardust.Reader
	err := f.readContent(cancel, func(content io.Reader) (err error) {
		published, err = upload(f.view.tree.WithContext(f.view.cache.markOwnWrite(ctx)), content)
		if err == nil {
			base, err = f.view.openContent(published.Digest, published.Size)
		}
		return err
	})
	return &published.Digest, base, err
}

// readContent calls read with the uncommitted content. The caller holds mu, which is released meanwhile. A removal of
// the file calls cancel.
func (f *file) readContent(cancel context.CancelFunc, read func(io.Reader) error) error {
	content := io.NewSectionReader(draftReader{f}, 0, f.draft.Size())
	f.stopCommit = cancel
	f.mu.Unlock()
	defer func() {
		f.mu.Lock()
		f.stopCommit = nil
	}()
	return read(content)
}

// openContent returns a reader of a published payload, or nil for an empty one.
func (v *view) openContent(digest stardust.Digest, size int64) (base *stardust.Reader, err error) {
	if size > 0 {
		base, err = v.tree.Open(digest)
	}
	return base, err
}

// setBaseContent makes the newly committed content the base for further writes.
func (f *file) setBaseContent(base *stardust.Reader) {
	if f.base != nil {
		_ = f.base.Close() // closing a reader loses nothing
	}
	f.base = base
	f.draft.Rebase(f.committedContent())
}

// committedContent returns the committed content, or nil if there is none. The caller holds mu.
func (f *file) committedContent() io.ReaderAt {
	if f.base == nil {
		return nil // a nil interface, not a nil pointer in one
	}
	return f.base
}

// draftReader reads the uncommitted content of a file that may be freed meanwhile.
type draftReader struct{ *file }

func (f draftReader) ReadAt(p []byte, offset int64) (int, error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	if f.draft == nil {
		return 0, syscall.ESTALE
	}
	return f.draft.ReadAt(p, offset)
}

func upload(tree stardust.Tree, content io.Reader) (stardust.Published, error) {
	upload, err := tree.Upload()
	if err != nil {
		return stardust.Published{}, err
	}
	defer upload.Close()
	if _, err := upload.ReadFrom(content); err != nil {
		return stardust.Published{}, err
	}
	return upload.Finish()
}

// maxAwaitedZeros is the most unwritten zeros, in bytes, whose commit is worth waiting for when a
// program or the mount is stopped.
const maxAwaitedZeros = 1 << 30

var errLengthened = errors.New("the mount ended before the file's new length was committed; nothing had been written to it")

// hasManyAddedZeros reports whether the file has been extended by more than maxAwaitedZeros bytes of
// zeros that no program wrote, as by a large truncate. Committing those would take long. The caller
// holds mu.
func (f *file) hasManyAddedZeros() bool {
	return f.written && f.draft.AddedZeros() > maxAwaitedZeros
}

// cancelCommit ends the commit that is reading the file, if any. The caller holds mu.
func (f *file) cancelCommit() {
	if f.stopCommit != nil {
		f.stopCommit()
	}
}

// releaseWithoutWaiting releases an open file. If a commit of the file is running or was interrupted, it does so in the background,
// so that the request need not wait.
func (f *file) releaseWithoutWaiting() {
	f.mu.RLock()
	long := f.stopCommit != nil || f.interrupted
	f.mu.RUnlock()
	if long {
		f.view.releasing.Go(f.release)
	} else {
		f.release()
	}
}

// release undoes open. The last release commits any pending changes; no program sees
// the result. Changes that fail to commit are kept for fsync, the next close, or
// unmount to retry, except when the disk is full: programs already got the error, and
// their data would take space from all others. An interrupted commit is made again, unless it
// is only that of a long truncate.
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
	unwanted := f.interrupted && f.hasManyAddedZeros()
	f.mu.RUnlock()
	if unwanted {
		if f.discardChanges() {
			f.view.log.Error("a file keeps its old length, since the commit of the new one was interrupted", "file", f.displayName())
		}
		return
	}
	if err == nil {
		err = f.commit(context.Background())
	}
	switch {
	case err == nil, errors.Is(err, errConflict):
	case errnoOf(err) == syscall.ENOSPC:
		if f.discardChanges() {
			f.view.log.Error("no space to commit closed file; writes since its last commit are lost", "file", f.displayName(), "error", err)
		}
		return
	default:
		f.view.log.Error("cannot commit closed file; will retry at unmount", "file", f.displayName(), "error", err)
	}
	f.freeIfUnused()
}

// discardChanges discards what is not committed, and frees the file. It reports false if a program
// has the file open: that program may have seen the draft, and its release decides.
func (f *file) discardChanges() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.view.mu.Lock()
	defer f.view.mu.Unlock()
	if f.opens > 0 {
		return false
	}
	f.failed, f.written, f.pending = nil, false, change{}
	if f.identity.entity.Load() == 0 {
		f.meta.removed = true
		f.view.pendingFiles.drop(f)
	}
	f.view.forgetFile(f)
	f.cancelCommit()
	f.close()
	f.expireAttributes()
	return true
}

// expireAttributes tells the kernel that a written file's attributes have changed without a request for that.
func (f *file) expireAttributes() {
	node := f.node.Load()
	if node != nil {
		expireNodeAttributes(node)
	}
}

// freeIfUnused frees a file that nobody has open, unless it waits to be committed.
func (f *file) freeIfUnused() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.view.mu.Lock()
	done := f.opens == 0 && !f.isDirty()
	if done && f.view.live {
		f.view.forgetFile(f)
	}
	f.view.mu.Unlock()
	if done {
		f.close()
	}
}

// defaultWriteBack is the default of Options.WriteBack. With the time between two checks and the time of a commit, it
// stays within the 30 s after which Linux writes files back.
const defaultWriteBack = 20 * time.Second

// checksPerWriteBack is how often open files are checked for uncommitted writes within Options.WriteBack.
const checksPerWriteBack = 4

// writeBack commits the files that have had uncommitted writes for a while, until ctx ends. It also runs the sweeps.
func (s *mountState) writeBack(ctx context.Context, after time.Duration) {
	tick := time.NewTicker(max(after/checksPerWriteBack, time.Millisecond))
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		for f := range s.allFiles() {
			if f.countDirtyCheck() > checksPerWriteBack {
				f.commitInBackground()
			}
		}
		s.sweep(ctx)
	}
}

// countDirtyCheck counts one periodic check of the file, and returns how many in a row have found uncommitted writes. A file
// that was only emptied does not count: it waits for its content.
func (f *file) countDirtyCheck() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.dirtyChecks++; !f.isDirty() || !f.edited || f.stopCommit != nil {
		f.dirtyChecks = 0
	}
	return f.dirtyChecks
}

// commitInBackground commits a file for the periodic write-back. No program is there to hear of a conflict, so that is
// kept for the next close or fsync. Those calls find any other failure by trying again.
func (f *file) commitInBackground() {
	if f.turn.lock(context.Background()) != nil {
		return
	}
	defer f.turn.unlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.dirtyChecks = 0; !f.isDirty() {
		return
	}
	switch err := f.commitLocked(context.Background()); {
	case errors.Is(err, errConflict):
		f.unreportedErr = err
	case err != nil:
		f.view.log.Warn("cannot commit open file", "file", f.displayName(), "error", err)
	}
}
