package container

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/stardustdb/stardust/internal/base/newfile"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/storage/seal"
)

// create makes a new file with an empty SQLite database in it. It is written
// and made durable under a temporary name first, so whoever finds the file under
// its own name finds it whole. The error is fs.ErrExist when somebody else made
// the file meanwhile.
func create(path string, o *Options) (err error) {
	if err := system.CheckName(filepath.Base(path)); err != nil {
		return fmt.Errorf("%w: %w", fs.ErrInvalid, err)
	}
	removeUnfinished(path)
	temp := unfinishedPrefix(path) + randomHex() + unfinishedSuffix
	f, err := system.OpenFile(temp, os.O_RDWR|os.O_CREATE|os.O_EXCL, newMode)
	if err != nil {
		if system.IsReadOnly(err) {
			err = fmt.Errorf("%w: %w", ErrReadOnly, err)
		}
		return err
	}
	defer func() {
		if closed := f.Close(); err == nil {
			err = closed
		}
		if err != nil {
			_ = system.Remove(temp) // what matters is why it failed
		}
	}()
	// Where there are no locks, the new file could never be opened.
	if _, err := newLocks(f).taken(writerByte); errors.Is(err, errors.ErrUnsupported) {
		return unsupported(err)
	}
	if err := writeEmpty(&disk{file: f, hook: o.Hook}, o); err != nil {
		return err
	}
	if err := o.Hook.run(Op{Kind: OpCreate}, func() error { return newfile.Name(temp, path) }); err != nil {
		return err
	}
	return syncDir(filepath.Dir(path), o.Hook)
}

// writeEmpty writes a database without tables and makes it durable.
func writeEmpty(d *disk, o *Options) error {
	s := &superblock{version: plainVersion, generation: 1, tail: headSize + minExtent + trailerSize, trailer: headSize + minExtent}
	s.extents = s.extents.with(Extent{headSize, minExtent})
	_, _ = rand.Read(s.identity[:]) // it never fails
	var keys *seal.Keys
	if o.Seal != nil {
		s.version, s.slots = encryptedVersion, o.Seal.Slots
		keys = o.Seal.Key.Of(s.identity, o.Watch)
	}
	sums := newPageSums(s.identity, keys)
	if err := writeBlankPages(d, sums, s.extents[0], 0); err != nil {
		return err
	}
	first := firstPage(s.reservedBytes())
	sums.stamp(first, 0)
	if err := d.write(headSize, first); err != nil {
		return err
	}
	slot, rest := signSuper(s.encode(), keys), notePage(signNote((&note{sequence: 1, draft: o.Draft}).encode(), keys))
	if err := d.write(s.trailer, slot, rest); err != nil {
		return err
	}
	if err := d.write(0, slot, slot, rest); err != nil {
		return err
	}
	return d.sync(SyncNew)
}

// writeBlankPages fills an extent with pages of zeros that have their checksums. Their
// space is actually allocated: a full disk shows here and not in the middle of a
// checkpoint. A page of SQLite's that is all zeros, as a power cut may leave it, does
// not match its checksum, but one that was never written does.
func writeBlankPages(d *disk, sums pageSums, e Extent, off int64) error {
	const batch = 256 << 10
	buf := make([]byte, min(batch, e.Size))
	for done := int64(0); done < e.Size; {
		piece := buf[:min(int64(len(buf)), e.Size-done)]
		clear(piece)
		for at := 0; at < len(piece); at += PageSize {
			sums.stamp(piece[at:at+PageSize], off+done+int64(at))
		}
		if err := d.write(e.Offset+done, piece); err != nil {
			return err
		}
		done += int64(len(piece))
	}
	return nil
}

// syncDir makes the names in a directory durable.
func syncDir(dir string, hook Hook) error {
	return hook.run(Op{Kind: OpSyncDir}, func() error { return system.SyncDir(dir) })
}

func randomHex() string {
	var p [8]byte
	_, _ = rand.Read(p[:]) // it never fails
	return hex.EncodeToString(p[:])
}

const (
	unfinishedSuffix = ".tmp"
	// longestBase leaves room in a name of 255 bytes for what is added to it.
	longestBase = 200
	// unfinishedAge is how long a file must be unmodified to count as left by a killed
	// process: creating one takes milliseconds.
	unfinishedAge = time.Hour
)

// unfinishedPrefix begins the path of a file that is still being made.
func unfinishedPrefix(path string) string {
	base := filepath.Base(path)
	if len(base) > longestBase {
		base = strings.ToValidUTF8(base[:longestBase], "")
	}
	return filepath.Join(filepath.Dir(path), "."+base+".")
}

// removeUnfinished removes the leftovers of processes killed while creating this file.
// Failing to remove them is harmless.
func removeUnfinished(path string) {
	prefix := unfinishedPrefix(path)
	entries, err := os.ReadDir(filepath.Dir(path))
	if err != nil {
		return
	}
	for _, entry := range entries {
		name, ours := strings.CutPrefix(entry.Name(), filepath.Base(prefix))
		random, complete := strings.CutSuffix(name, unfinishedSuffix)
		if !ours || !complete || len(random) != 16 || !system.IsRegularEntry(entry) {
			continue
		}
		if full := filepath.Join(filepath.Dir(path), entry.Name()); isUnfinished(full) {
			_ = system.Remove(full)
		}
	}
}

// isUnfinished reports whether a file is one that was begun long ago: of zeros,
// pages and the magic, and no larger than a new file.
func isUnfinished(path string) bool {
	f, err := system.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil || info.Size() > headSize+minExtent+trailerSize || time.Since(info.ModTime()) < unfinishedAge {
		return false
	}
	head := make([]byte, len(magic))
	if _, err := io.ReadFull(f, head); err != nil {
		return errors.Is(err, io.EOF)
	}
	return string(head) == magic || len(bytes.Trim(head, "\x00")) == 0
}

// ErrNotDraft means that the file is in use, not an abandoned draft.
var ErrNotDraft = errors.New("it is not an abandoned draft")

// CloseAs closes a draft that is complete, and gives it a name in its directory. The error
// is fs.ErrExist when that is taken; after any error, the file does not have the name.
//
// The file ends being a draft only once it has the name, and stays locked until then: so
// whatever a kill leaves under the old name is a draft, which RemoveDraft removes.
func (c *Container) CloseAs(path string) error {
	return c.closeDraft(func() error { return c.finish(path) })
}

// closeDraft is Close, and calls name when the draft is at rest and still locked.
func (c *Container) closeDraft(name func() error) error {
	err := ErrClosed
	c.closing.Do(func() { err = c.close(name) })
	return err
}

// endDraft notes that the file is complete.
func (c *Container) endDraft() error {
	c.notes.Lock()
	defer c.notes.Unlock()
	c.log0.draft = false
	return c.writeBothNotes(SyncFinished)
}

// finish names a draft that is at rest.
func (c *Container) finish(path string) error {
	if err := c.disk.sync(SyncNew); err != nil {
		return err
	}
	if err := c.hook.run(Op{Kind: OpCreate}, func() error { return newfile.Name(c.path, path) }); err != nil {
		return err
	}
	err := syncDir(c.dir(), c.hook)
	if err == nil {
		err = c.endDraft()
	}
	if err != nil {
		return errors.Join(err, system.Remove(path))
	}
	return nil
}

// RemoveDraft removes a draft left by a killed process, and its side files. A missing
// draft is not an error. The error is a *LockedError when somebody is still filling it,
// and wraps ErrNotDraft, or says what the file is, when it is not a draft.
func RemoveDraft(path string) error {
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !system.IsRegular(info):
		return fmt.Errorf("%s: %w", path, ErrNotDraft)
	}
	claim, err := takeClaim(path, Options{})
	if err != nil {
		return &atOnceError{err}
	}
	return errors.Join(removeClaimedDraft(path), claim.release())
}

func removeClaimedDraft(path string) error {
	f, _, err := openFile(path, false)
	if err != nil {
		return err
	}
	c := &Container{path: path, disk: &disk{file: f}}
	defer f.Close()
	if _, _, err := c.load(); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if c.locks, err = openLocks(path); err != nil {
		return err
	}
	defer c.locks.Close()
	if err := c.locks.Set(writerByte, true); err != nil {
		return &atOnceError{c.lockError(err)}
	}
	n, kind, err := c.readNote(holderOff)
	switch {
	case err != nil:
		return err
	case c.super.version == oldestVersion && kind == noteOld:
		// That version did not mark drafts, but one that it left was never closed.
	case kind != noteWhole || !n.draft:
		return fmt.Errorf("%s: %w", path, ErrNotDraft)
	}
	c.side.names = n.names
	return errors.Join(removeAny(path), removeAny(c.logPath()), removeAny(c.memoryPath()))
}

// removeAny removes a file that may be missing.
func removeAny(path string) error {
	if err := system.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
