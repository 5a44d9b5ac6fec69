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

// create creates a database file that contains an empty SQLite database. The file is written and synced under a
// temporary name first, so it appears at path atomically. The error is fs.ErrExist if somebody else created the
// file meanwhile.
func create(path string, o *Options) (err error) {
	if err := system.CheckName(filepath.Base(path)); err != nil {
		return fmt.Errorf("%w: %w", fs.ErrInvalid, err)
	}
	removeAbandonedTempFiles(path)
	temp := tempFilePrefix(path) + randomHex() + tempFileSuffix
	f, err := system.OpenFile(temp, os.O_RDWR|os.O_CREATE|os.O_EXCL, newFileMode)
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
			_ = system.Remove(temp) // report the original error, not a failed cleanup
		}
	}()
	// Fail now on a file system without locks, since the new file could never be opened there.
	if _, err := newLocks(f).isHeldExclusively(writerByte); errors.Is(err, errors.ErrUnsupported) {
		return wrapUnsupported(err)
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
	s, keys := newSuperblock(NewIdentity(), o.Encryption, o.NonceObserver)
	sums := newPageChecksummer(s.identity, keys)
	if err := writeBlankPages(d, sums, Extent{headSize, minExtent}, 0); err != nil {
		return err
	}
	first := firstPage(s.reservedBytes())
	sums.checksumOrEncrypt(first, 0)
	if err := d.write(headSize, first); err != nil {
		return err
	}
	return finishNewFile(d, s, keys, minExtent, o.Temporary)
}

// NewIdentity returns the identity for a new file.
func NewIdentity() (identity [16]byte) {
	_, _ = rand.Read(identity[:]) // rand.Read never fails
	return identity
}

// newSuperblock returns the superblock of a new file, without its layout. The keys are nil if sealing is.
func newSuperblock(identity [16]byte, sealing *Sealing, watch seal.Watch) (*superblock, *seal.Keys) {
	if sealing == nil {
		return &superblock{version: plainVersion, generation: 1, identity: identity}, nil
	}
	return &superblock{version: encryptedVersion, generation: 1, identity: identity, keySlots: sealing.Slots}, sealing.Key.Of(identity, watch)
}

// finishNewFile writes the head and the trailer around the pages of a new file, and makes the file durable.
func finishNewFile(d *disk, s *superblock, keys *seal.Keys, pageBytes int64, isTemporary bool) error {
	s.extents, s.trailerOffset, s.tail = extents{{headSize, pageBytes}}, headSize+pageBytes, headSize+pageBytes+trailerSize
	slot, rest := signSuperblock(s.encode(), keys), padToPage(signControlRecord((&controlRecord{sequence: 1, isTemporary: isTemporary}).encode(), keys))
	if err := d.write(s.trailerOffset, slot, rest); err != nil {
		return err
	}
	if err := d.write(0, slot, slot, rest); err != nil {
		return err
	}
	return d.sync(SyncNewFile)
}

// writeBlankPages fills an extent with zeroed pages that have valid checksums. off is the extent's offset in
// SQLite's database. Writing the pages allocates their space, so a full disk shows up here and not in the middle of
// a checkpoint. The checksums also distinguish a page that SQLite never wrote from a page that a power cut left all
// zeros.
func writeBlankPages(d *disk, sums pageChecksummer, e Extent, off int64) error {
	const batch = 256 << 10
	buf := make([]byte, min(batch, e.Size))
	for done := int64(0); done < e.Size; {
		piece := buf[:min(int64(len(buf)), e.Size-done)]
		clear(piece)
		for at := 0; at < len(piece); at += PageSize {
			sums.checksumOrEncrypt(piece[at:at+PageSize], off+done+int64(at))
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
	_, _ = rand.Read(p[:]) // rand.Read never fails
	return hex.EncodeToString(p[:])
}

const (
	tempFileSuffix = ".tmp"
	// maxTempBaseLen limits the part of a temporary name that comes from the database's name, so that the whole
	// name fits in 255 bytes.
	maxTempBaseLen = 200
	// abandonedTempFileAge is how long a temporary file must be unmodified to count as left by a killed process.
	// Creating a database takes only milliseconds.
	abandonedTempFileAge = time.Hour
)

// tempFilePrefix returns the beginning of the temporary path under which the database at path is created.
func tempFilePrefix(path string) string {
	base := filepath.Base(path)
	if len(base) > maxTempBaseLen {
		base = strings.ToValidUTF8(base[:maxTempBaseLen], "")
	}
	return filepath.Join(filepath.Dir(path), "."+base+".")
}

// removeAbandonedTempFiles removes the temporary files of processes that were killed while creating the database at
// path. A failure to remove them is harmless.
func removeAbandonedTempFiles(path string) {
	prefix := tempFilePrefix(path)
	entries, err := os.ReadDir(filepath.Dir(path))
	if err != nil {
		return
	}
	for _, entry := range entries {
		name, ours := strings.CutPrefix(entry.Name(), filepath.Base(prefix))
		random, complete := strings.CutSuffix(name, tempFileSuffix)
		if !ours || !complete || len(random) != 16 || !system.IsRegularEntry(entry) {
			continue
		}
		if full := filepath.Join(filepath.Dir(path), entry.Name()); isAbandonedNewFile(full) {
			_ = system.Remove(full)
		}
	}
}

// isAbandonedNewFile reports whether path looks like a database whose creation was interrupted. The file must be
// older than abandonedTempFileAge and no larger than a new database, and must be empty or begin with zeros or the
// magic.
func isAbandonedNewFile(path string) bool {
	f, err := system.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil || info.Size() > headSize+minExtent+trailerSize || time.Since(info.ModTime()) < abandonedTempFileAge {
		return false
	}
	head := make([]byte, len(magic))
	if _, err := io.ReadFull(f, head); err != nil {
		return errors.Is(err, io.EOF)
	}
	return string(head) == magic || len(bytes.Trim(head, "\x00")) == 0
}

// ErrNotTemporary means that the file is a real database, and not an abandoned temporary file; see [Options.Temporary].
var ErrNotTemporary = errors.New("it is not an abandoned draft")

// CloseAs closes a completed temporary file (see [Options.Temporary]), and renames it to path, which must be in the
// same directory. The error is fs.ErrExist if path exists. After any error, the file is not at path.
//
// The temporary flag is cleared only after the rename, and the file stays locked until then. So whatever a killed
// process leaves under the old name is still flagged, and RemoveTemporary can remove it.
func (c *Container) CloseAs(path string) error {
	return c.closeTemporary(func() error { return c.publishTemporary(path) })
}

// closeTemporary closes the Container, and calls rename when the file is in its final state but still locked.
func (c *Container) closeTemporary(rename func() error) error {
	err := ErrClosed
	c.closeOnce.Do(func() { err = c.close(rename) })
	return err
}

// clearTemporaryFlag durably records in the control records that the file is complete.
func (c *Container) clearTemporaryFlag() error {
	c.controlMu.Lock()
	defer c.controlMu.Unlock()
	c.control.isTemporary = false
	return c.writeBothControlRecords(SyncTemporaryFlagCleared)
}

// publishTemporary syncs a completed temporary file, renames it to path, and clears its temporary flag.
func (c *Container) publishTemporary(path string) error {
	if err := c.disk.sync(SyncNewFile); err != nil {
		return err
	}
	if err := c.hook.run(Op{Kind: OpCreate}, func() error { return newfile.Name(c.path, path) }); err != nil {
		return err
	}
	err := syncDir(c.dir(), c.hook)
	if err == nil {
		err = c.clearTemporaryFlag()
	}
	if err != nil {
		return errors.Join(err, system.Remove(path))
	}
	return nil
}

// RemoveTemporary removes a temporary database file (see [Options.Temporary]) that a killed process left, along with its
// auxiliary files. A missing file is not an error. The error is a *LockedError if somebody is still filling the
// file. If the file is not flagged as temporary, the error wraps ErrNotTemporary or describes what the file is.
func RemoveTemporary(path string) error {
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !system.IsRegular(info):
		return fmt.Errorf("%s: %w", path, ErrNotTemporary)
	}
	lock, err := acquireLockFile(path, Options{})
	if err != nil {
		return &noWaitError{err}
	}
	return errors.Join(removeLockedTemporary(path), lock.release())
}

// removeLockedTemporary implements RemoveTemporary. The caller has acquired the lock file, if one is needed.
func removeLockedTemporary(path string) error {
	f, _, err := openFile(path, false)
	if err != nil {
		return err
	}
	c := &Container{path: path, disk: &disk{file: f}}
	defer f.Close()
	if _, _, err := c.loadSuperblock(); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if c.locks, err = openLocks(path); err != nil {
		return err
	}
	defer c.locks.Close()
	if err := c.locks.Set(writerByte, true); err != nil {
		return &noWaitError{c.lockError(err)}
	}
	n, kind, err := c.readControlRecord(headControlOff)
	switch {
	case err != nil:
		return err
	case c.superblock.version == oldestVersion && kind == controlV1Open:
		// Version 1 has no temporary flag, but its abandoned temporary files were never closed.
	case kind != controlIntact || !n.isTemporary:
		return fmt.Errorf("%s: %w", path, ErrNotTemporary)
	}
	c.aux.names = n.auxNames
	return errors.Join(removeIfExists(path), removeIfExists(c.walPath()), removeIfExists(c.shmPath()))
}

// removeIfExists removes a file. A missing file is not an error.
func removeIfExists(path string) error {
	if err := system.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
