package container

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/stardustdb/stardust/internal/base/newfile"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/storage/seal"
)

// DamagedFile is a damaged database file that is opened to salvage its content. The file is not changed, and writers are
// locked out meanwhile. All methods except Close may be called concurrently.
type DamagedFile struct {
	pageImage
	walFile *os.File // nil unless a WAL belongs to the file
	// missingCommitsErr explains why the latest commits may be missing, or is nil.
	missingCommitsErr error
	hasSuperblock     bool // a copy of the superblock was found
	isRecognized      bool // a superblock, or at least its magic, was found
}

// OpenDamagedFile opens a damaged file for salvage. The error wraps ErrNotDatabase for a file that has no trace of a
// database, is a *LockedError while a writer has the file open, or is an error of package fs.
func OpenDamagedFile(path string, with *seal.Credentials) (*DamagedFile, error) {
	return openDamagedFile(path, with, true)
}

// OpenDamagedFileReadOnly is like [OpenDamagedFile], for a caller that will not replace the file. On a network share it may read
// without the lock file, so the caller must call [DamagedFile.CheckNoForeignWrite] after its last read.
func OpenDamagedFileReadOnly(path string, with *seal.Credentials) (*DamagedFile, error) {
	return openDamagedFile(path, with, false)
}

// CheckNoForeignWrite returns an error that wraps ErrLocked if another machine has written the file since it was opened.
func (w *DamagedFile) CheckNoForeignWrite() error { return w.c.disk.lockFile.checkNoForeignWrite() }

func openDamagedFile(path string, with *seal.Credentials, replaces bool) (*DamagedFile, error) {
	w, err := lockDamagedFile(path, replaces)
	if err != nil {
		return nil, err
	}
	err = w.findSuperblockAndWAL(with)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open %s: %w", path, err), w.Close())
	}
	return w, nil
}

// lockDamagedFile opens a file and locks writers out. It reads nothing. replaces means that the caller may replace the
// file.
func lockDamagedFile(path string, replaces bool) (_ *DamagedFile, err error) {
	resolved, err := resolvePath(path)
	if err != nil {
		return nil, err
	}
	// A caller that could replace the file must acquire the lock file as a writer does.
	lock, err := acquireLockFile(resolved, Options{ReadOnly: !replaces || !isWritableDir(filepath.Dir(resolved))})
	if err != nil {
		return nil, &noWaitError{err}
	}
	f, _, err := openFile(resolved, true)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", path, errors.Join(err, lock.release()))
	}
	w := &DamagedFile{c: &Container{path: resolved, readOnly: true, disk: &disk{file: f, zeroesBadSectors: true, lockFile: lock}}}
	defer func() {
		if err != nil {
			err = errors.Join(err, w.Close())
		}
	}()
	if w.c.locks, err = openLocks(resolved); err != nil {
		return nil, err
	}
	for _, at := range []int64{fileOpenLockByte, writerExclusionByte} {
		if err := w.c.locks.Set(at, false); err != nil {
			return nil, &noWaitError{w.c.lockError(err)}
		}
	}
	return w, nil
}

// findSuperblockAndWAL looks for an intact superblock, first in the two slots and then in trailers. If it finds
// one, it unlocks the file's key and reads the WAL.
func (w *DamagedFile) findSuperblockAndWAL(with *seal.Credentials) error {
	s, _, _, err := readSuperblock(w.c.disk.readAt, nil)
	w.isRecognized = !errors.Is(err, ErrNotDatabase)
	if err != nil {
		if errors.Is(err, ErrNewer) {
			return err
		}
		if s, err = w.searchTrailer(); err != nil {
			return err
		}
	}
	if s == nil {
		w.missingCommitsErr = errors.New("no copy of the superblock is left: names are lost")
		return nil
	}
	w.hasSuperblock, w.isRecognized = true, true
	w.c.superblock, w.c.identity = *s, s.identity
	if err := w.c.unlockKey(with, nil); err != nil {
		return err
	}
	w.c.pageChecksummer, w.c.reservedBytes = newPageChecksummer(s.identity, w.c.keys), s.reservedBytes()
	w.c.pageExtents.Store(&s.extents)
	w.c.trailerControlOff.Store(s.trailerControlOffset())
	return w.readWAL()
}

// searchTrailer scans every page of the file for a trailer: a copy of the superblock whose trailer offset is its
// own position. It returns the newest, or nil if there is none.
func (w *DamagedFile) searchTrailer() (newest *superblock, err error) {
	const window = 1 << 20
	buf := make([]byte, window)
	for from := int64(0); ; from += window {
		n, err := w.c.disk.readAt(buf, from)
		if err != nil && !isEOF(err) {
			return nil, err
		}
		for i := 0; i+PageSize <= n; i += PageSize {
			s, err := decodeSuperblock(buf[i : i+PageSize])
			if err == nil && s.trailerOffset == from+int64(i) && (newest == nil || s.generation > newest.generation) {
				newest = s
			}
		}
		if n < window {
			return newest, nil
		}
	}
}

// readWAL indexes the pages in the file's own WAL, up to the last complete commit.
func (w *DamagedFile) readWAL() error {
	if err := w.c.examineWAL(true); err != nil {
		w.missingCommitsErr = err
		return nil
	}
	w.missingCommitsErr = w.c.aux.acceptedLossErr
	if w.c.aux.walStatus != walOurs {
		return nil
	}
	f, err := system.Open(w.c.walPath())
	if err != nil {
		return err
	}
	w.walFile, w.pageImage = f, w.c.newPageImage(f)
	w.frames, err = w.newestFrames(0, w.c.control.wal.frames)
	return err
}

// IsRecognized reports whether the file is known to be a database. It is false for a file that merely contains chunk
// records, as an archive of a database may.
func (w *DamagedFile) IsRecognized() bool { return w.isRecognized }

// Path returns the absolute path of the file, without symbolic links.
func (w *DamagedFile) Path() string { return w.c.path }

// MissingCommitsError returns the reason why the latest commits may be missing, or nil if all commits are there.
func (w *DamagedFile) MissingCommitsError() error { return w.missingCommitsErr }

// ReservedBytes returns the number of bytes at the end of each page that hold the checksum or the encryption
// overhead.
func (w *DamagedFile) ReservedBytes() int { return w.c.reservedBytes }

// Sealing returns the key and the key slots of an encrypted file, or nil for an unencrypted file.
func (w *DamagedFile) Sealing() *Sealing { return w.c.Sealing() }

// Keys returns the ciphers derived from the file's key, or nil for an unencrypted file.
func (w *DamagedFile) Keys() *seal.Keys { return w.c.keys }

// Size returns the file's size in bytes.
func (w *DamagedFile) Size() (int64, error) { return w.c.disk.size() }

// ReadAt reads len(p) bytes of the file at off.
func (w *DamagedFile) ReadAt(p []byte, off int64) (int, error) { return w.c.disk.readAt(p, off) }

// ReadPieces fills the pieces with the bytes at off, one after the other.
func (w *DamagedFile) ReadPieces(off int64, pieces ...[]byte) error {
	return ReadIntoBuffers(w, off, pieces)
}

// Allocate implements heap.File. It returns ErrReadOnly, since a DamagedFile is never changed.
func (w *DamagedFile) Allocate(int64) (int64, error) { return 0, ErrReadOnly }

// Tail returns the end of the file.
func (w *DamagedFile) Tail() int64 {
	size, err := w.Size()
	if err != nil {
		return 0
	}
	return size
}

// SetTail implements heap.File. It returns ErrReadOnly.
func (w *DamagedFile) SetTail(int64) error { return ErrReadOnly }

// ReleaseTail implements heap.File. It truncates nothing, and returns end.
func (w *DamagedFile) ReleaseTail(_, end int64, _ bool) (int64, error) { return end, nil }

// CheckMinSize implements heap.File. It returns ErrReadOnly.
func (w *DamagedFile) CheckMinSize(int64) error { return ErrReadOnly }

// ReservedRanges implements heap.File. It returns no ranges, so that the entire file is scanned for chunk records.
func (w *DamagedFile) ReservedRanges() []Extent { return nil }

// WriteAt implements heap.File. It returns ErrReadOnly.
func (w *DamagedFile) WriteAt(int64, ...[]byte) error { return ErrReadOnly }

// Rewrite implements heap.File. It returns ErrReadOnly.
func (w *DamagedFile) Rewrite(int64, []byte) error { return ErrReadOnly }

// Sync implements heap.File. It returns ErrReadOnly.
func (w *DamagedFile) Sync() error { return ErrReadOnly }

// Close releases the file.
func (w *DamagedFile) Close() error {
	err := w.c.disk.file.Close()
	if w.walFile != nil {
		err = errors.Join(err, w.walFile.Close())
	}
	if w.c.locks != nil {
		err = errors.Join(err, w.c.locks.Close())
	}
	return errors.Join(err, w.c.disk.lockFile.release())
}

// PunchHole implements heap.File. It returns ErrReadOnly.
func (w *DamagedFile) PunchHole(int64, int64) (bool, error) { return false, ErrReadOnly }

// Erase implements heap.File. It returns ErrReadOnly.
func (w *DamagedFile) Erase(int64, int64) (bool, error) { return false, ErrReadOnly }

// HasUnpaddedRecords reports whether the file's chunk records may use the dense layout. It is true if no superblock
// was found.
func (w *DamagedFile) HasUnpaddedRecords() bool { return !w.hasSuperblock || w.c.HasUnpaddedRecords() }

// CheckBackupPath returns an error that wraps fs.ErrExist if CloseAndReplace could not preserve the damaged file at the path
// aside, because that path or its auxiliary names are taken. A link to the damaged file that an interrupted
// CloseAndReplace left there is accepted.
func (w *DamagedFile) CheckBackupPath(aside string) error {
	if w.c.isAt(aside) {
		return nil
	}
	for _, path := range []string{aside, aside + w.c.aux.names.walSuffix(), aside + w.c.aux.names.shmSuffix()} {
		if pathExists(path) {
			return &fs.PathError{Op: "keep the damaged file", Path: path, Err: fs.ErrExist}
		}
	}
	return nil
}

// CloseAndReplace closes a completed temporary file (see [Options.Temporary]), and renames it over the damaged file w, which
// is in the same directory. The new file gets w's owner and permissions. The damaged file and its WAL are preserved
// at the path aside.
//
// At every moment the path names one of the two files. Both stay locked against writers until the old auxiliary
// files are removed.
func (c *Container) CloseAndReplace(w *DamagedFile, aside string) error {
	return c.closeTemporary(func() error {
		if err := c.copyAccessFrom(w.c.path); err != nil {
			return err
		}
		if err := c.disk.sync(SyncNewFile); err != nil {
			return err
		}
		if err := w.preserveAt(aside, c.hook); err != nil {
			return err
		}
		err := c.hook.run(Op{Kind: OpCreate}, func() error {
			if err := w.c.CheckStillAtPath(); err != nil {
				return err
			}
			return system.Displace(c.path, w.c.path)
		})
		if err != nil {
			return err
		}
		if err := syncDir(c.dir(), c.hook); err != nil {
			return err
		}
		// Remove the old auxiliary files. If a crash prevents that, the next writer finds the WAL foreign to the
		// new file and sets it aside.
		err = c.hook.run(Op{Kind: OpRemove, WAL: true}, func() error {
			return errors.Join(removeAuxFile(w.c.walPath(), looksLikeWAL), removeAuxFile(w.c.shmPath(), looksLikeSHM))
		})
		return errors.Join(err, c.clearTemporaryFlag())
	})
}

// preserveAt durably links or copies the damaged file and its WAL to the path aside.
func (w *DamagedFile) preserveAt(aside string, hook Hook) error {
	if err := w.CheckBackupPath(aside); err != nil {
		return err
	}
	if !w.c.isAt(aside) {
		if err := hook.run(Op{Kind: OpCreate}, func() error { return linkOrCopy(w.c.path, aside) }); err != nil {
			return err
		}
	}
	log := aside + w.c.aux.names.walSuffix()
	err := hook.run(Op{Kind: OpCreate, WAL: true}, func() error {
		if err := removeAuxFile(log, looksLikeWAL); err != nil || !pathExists(w.c.walPath()) {
			return err
		}
		return linkOrCopy(w.c.walPath(), log)
	})
	if err != nil {
		return err
	}
	return syncDir(w.c.dir(), hook)
}

// linkOrCopy creates a hard link, or a copy if the file system does not support hard links.
func linkOrCopy(from, to string) error {
	err := os.Link(from, to)
	if err == nil || errors.Is(err, fs.ErrExist) {
		return err
	}
	if err = copyToNewFile(from, to); err != nil && !errors.Is(err, fs.ErrExist) {
		return errors.Join(fmt.Errorf("copy %s, as it cannot be linked: %w", from, err), removeIfExists(to))
	}
	return err
}

// removeAuxFile removes the auxiliary file at path, unless ours shows from the file's first bytes that it is an
// unrelated file.
func removeAuxFile(path string, ours func([]byte) bool) error {
	if free, err := nameIsFree(path, ours); err != nil || !free {
		return err
	}
	return removeIfExists(path)
}

// copyAccessFrom gives the open file the owner, permissions and access control list of the file at old, which it
// will replace. That way a repair by root does not lock a service out.
func (c *Container) copyAccessFrom(old string) error {
	// Confines symbolic links, so that the new owner cannot come from a file elsewhere.
	root, err := os.OpenRoot(filepath.Dir(old))
	if err != nil {
		return err
	}
	defer root.Close()
	name := filepath.Base(old)
	info, err := root.Stat(name)
	if err != nil {
		return err
	}
	mode, err := newfile.TakeOver(c.disk.file, root, name, info)
	if err == nil {
		_ = c.disk.file.Chmod(mode) // some file systems refuse chmod; the file then stays private
		err = c.disk.file.Sync()
	}
	return err
}

// RenameOver renames the closed database w over the database old, on the same file system, and preserves old at the
// path aside, as CloseAndReplace does. Neither file need be damaged: opening them as DamagedFiles just locks writers out.
func (w *DamagedFile) RenameOver(old *DamagedFile, aside string) error {
	file, _, err := openFile(w.c.path, false)
	if err != nil {
		return err
	}
	writable := &Container{disk: &disk{file: file}}
	if err := errors.Join(writable.copyAccessFrom(old.c.path), file.Close()); err != nil {
		return err
	}
	if err := old.preserveAt(aside, nil); err != nil {
		return err
	}
	if err := old.c.CheckStillAtPath(); err != nil {
		return err
	}
	if err := system.Displace(w.c.path, old.c.path); err != nil {
		return err
	}
	if err := syncDir(old.c.dir(), nil); err != nil {
		return err
	}
	return errors.Join(removeAuxFile(old.c.walPath(), looksLikeWAL), removeAuxFile(old.c.shmPath(), looksLikeSHM))
}

// HasReaders reports whether other Containers have the damaged file open. They keep reading the damaged file after
// another file replaces it.
func (w *DamagedFile) HasReaders() bool {
	return errors.Is(w.c.locks.checkUnlocked(fileOpenLockByte, 1), errLockTaken)
}
