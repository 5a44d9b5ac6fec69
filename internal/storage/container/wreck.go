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

// Wreck is a damaged file, read for what is left of it. Nothing of it changes,
// and no writer gets the file meanwhile. All methods but Close may be called
// concurrently.
type Wreck struct {
	pageImage
	logFile *os.File // nil when it adds nothing
	doubt   error
	whole   bool // the superblock was found
	known   bool // or at least its magic
}

// OpenWreck opens what is left of a file. The error wraps ErrNotDatabase for a
// file that has no trace of one, is a *LockedError while somebody has the file
// open, or is of package fs.
func OpenWreck(path string, with *seal.Credentials) (*Wreck, error) {
	return openWreck(path, with, true)
}

// ReadWreck is [OpenWreck] for a caller that will not replace the file. It may be a bystander, and
// then must ask [Wreck.Overtaken] after its last read.
func ReadWreck(path string, with *seal.Credentials) (*Wreck, error) {
	return openWreck(path, with, false)
}

// Overtaken returns an error that wraps ErrLocked if another machine has written the file since it was opened.
func (w *Wreck) Overtaken() error { return w.c.disk.claim.overtaken() }

func openWreck(path string, with *seal.Credentials, replaces bool) (*Wreck, error) {
	w, err := lockWreck(path, replaces)
	if err != nil {
		return nil, err
	}
	err = w.survey(with)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open %s: %w", path, err), w.Close())
	}
	return w, nil
}

// lockWreck opens a file and keeps writers out. It reads nothing.
func lockWreck(path string, replaces bool) (_ *Wreck, err error) {
	resolved, err := resolve(path)
	if err != nil {
		return nil, err
	}
	// Whoever could replace the file needs the claim as a writer does.
	claim, err := takeClaim(resolved, Options{ReadOnly: !replaces || !writableDir(filepath.Dir(resolved))})
	if err != nil {
		return nil, &atOnceError{err}
	}
	f, _, err := openFile(resolved, true)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", path, errors.Join(err, claim.release()))
	}
	w := &Wreck{pageImage: pageImage{c: &Container{path: resolved, readOnly: true, disk: &disk{file: f, forgiving: true, claim: claim}}}}
	defer func() {
		if err != nil {
			err = errors.Join(err, w.Close())
		}
	}()
	if w.c.locks, err = openLocks(resolved); err != nil {
		return nil, err
	}
	for _, at := range []int64{presentByte, pinByte} {
		if err := w.c.locks.Set(at, false); err != nil {
			return nil, &atOnceError{w.c.lockError(err)}
		}
	}
	return w, nil
}

// survey looks for the superblock, in the slots and in trailers, and for the log.
func (w *Wreck) survey(with *seal.Credentials) error {
	s, _, _, err := readSuperblock(w.c.disk.readAt, nil)
	w.known = !errors.Is(err, ErrNotDatabase)
	if err != nil {
		if errors.Is(err, ErrNewer) {
			return err
		}
		if s, err = w.searchTrailer(); err != nil {
			return err
		}
	}
	if s == nil {
		w.doubt = errors.New("no copy of the superblock is left: names are lost")
		return nil
	}
	w.whole, w.known = true, true
	w.c.super, w.c.identity = *s, s.identity
	if err := w.c.unlock(with, nil); err != nil {
		return err
	}
	w.c.sums, w.c.reserved = newPageSums(s.identity, w.c.keys), s.reservedBytes()
	w.c.pages.Store(&s.extents)
	w.c.trailerNote.Store(s.noteOffset())
	return w.readLog()
}

// searchTrailer looks at every page for a copy of the superblock that is at its own
// recorded offset.
func (w *Wreck) searchTrailer() (newest *superblock, err error) {
	const window = 1 << 20
	buf := make([]byte, window)
	for from := int64(0); ; from += window {
		n, err := w.c.disk.readAt(buf, from)
		if err != nil && !isEOF(err) {
			return nil, err
		}
		for i := 0; i+PageSize <= n; i += PageSize {
			s, err := decodeSlot(buf[i : i+PageSize])
			if err == nil && s.trailer == from+int64(i) && (newest == nil || s.generation > newest.generation) {
				newest = s
			}
		}
		if n < window {
			return newest, nil
		}
	}
}

// readLog finds the pages that the file's own log has, up to its last whole
// commit.
func (w *Wreck) readLog() error {
	if err := w.c.examine(true); err != nil {
		w.doubt = err
		return nil
	}
	w.doubt = w.c.side.accepted
	if w.c.side.fate != logOurs {
		return nil
	}
	f, err := system.Open(w.c.logPath())
	if err != nil {
		return err
	}
	w.logFile, w.pageImage = f, w.c.newPageImage(f)
	w.frames, err = w.newestFrames(0, w.c.log0.log.frames)
	return err
}

// Recognized reports whether the file is known to be a database, and does not merely
// have records of one in it, as an archive may.
func (w *Wreck) Recognized() bool { return w.known }

// Path returns the absolute path of the file, without symbolic links.
func (w *Wreck) Path() string { return w.c.path }

// Doubt says why the latest commits may not be there, nil when all are.
func (w *Wreck) Doubt() error { return w.doubt }

// ReservedBytes returns how many bytes at the end of each page are not SQLite's.
func (w *Wreck) ReservedBytes() int { return w.c.reserved }

// Sealing returns the key and the slots of an encrypted file, nil for a plain one.
func (w *Wreck) Sealing() *Sealing { return w.c.Sealing() }

// Keys returns what the file is encrypted with, nil for a plain one.
func (w *Wreck) Keys() *seal.Keys { return w.c.keys }

// Size returns the file's size in bytes.
func (w *Wreck) Size() (int64, error) { return w.c.disk.size() }

// ReadAt reads len(p) bytes of the file at off.
func (w *Wreck) ReadAt(p []byte, off int64) (int, error) { return w.c.disk.readAt(p, off) }

// ReadPieces fills the pieces with the bytes at off, one after the other.
func (w *Wreck) ReadPieces(off int64, pieces ...[]byte) error {
	return ReadEach(w, off, pieces)
}

// Take returns ErrReadOnly, as everything does that would change the file.
func (w *Wreck) Take(int64) (int64, error) { return 0, ErrReadOnly }

// Tail returns the end of the file.
func (w *Wreck) Tail() int64 {
	size, err := w.Size()
	if err != nil {
		return 0
	}
	return size
}

// SetTail returns ErrReadOnly.
func (w *Wreck) SetTail(int64) error { return ErrReadOnly }

// GiveBack gives back nothing.
func (w *Wreck) GiveBack(_, end int64, _ bool) (int64, error) { return end, nil }

// CheckEnd returns ErrReadOnly.
func (w *Wreck) CheckEnd(int64) error { return ErrReadOnly }

// Reserved returns nothing: the entire file may be scanned.
func (w *Wreck) Reserved() []Extent { return nil }

// WriteAt returns ErrReadOnly.
func (w *Wreck) WriteAt(int64, ...[]byte) error { return ErrReadOnly }

// Rewrite returns ErrReadOnly.
func (w *Wreck) Rewrite(int64, []byte) error { return ErrReadOnly }

// Sync returns ErrReadOnly.
func (w *Wreck) Sync() error { return ErrReadOnly }

// Close releases the file.
func (w *Wreck) Close() error {
	err := w.c.disk.file.Close()
	if w.logFile != nil {
		err = errors.Join(err, w.logFile.Close())
	}
	if w.c.locks != nil {
		err = errors.Join(err, w.c.locks.Close())
	}
	return errors.Join(err, w.c.disk.claim.release())
}

// Punch implements heap.File. It fails.
func (w *Wreck) Punch(int64, int64) (bool, error) { return false, ErrReadOnly }

// Erase implements heap.File. It fails.
func (w *Wreck) Erase(int64, int64) (bool, error) { return false, ErrReadOnly }

// Dense reports whether the file's records may be dense.
func (w *Wreck) Dense() bool { return !w.whole || w.c.Dense() }

// CheckAside returns an error that wraps fs.ErrExist when CloseOver could not keep the
// wreck at aside. What a killed CloseOver left there is no obstacle.
func (w *Wreck) CheckAside(aside string) error {
	if w.c.isAt(aside) {
		return nil
	}
	for _, path := range []string{aside, aside + w.c.side.names.log(), aside + w.c.side.names.memory()} {
		if isThere(path) {
			return &fs.PathError{Op: "keep the damaged file", Path: path, Err: fs.ErrExist}
		}
	}
	return nil
}

// CloseOver closes a draft that is complete, and puts it in the place of a wreck in the same
// directory, with its owner and permissions. The wreck and its log are kept at aside.
//
// The name leads to one of the two at every moment, and both stay locked against writers
// until the side files are in order.
func (c *Container) CloseOver(w *Wreck, aside string) error {
	return c.closeDraft(func() error {
		if err := c.takeAccess(w.c.path); err != nil {
			return err
		}
		if err := c.disk.sync(SyncNew); err != nil {
			return err
		}
		if err := w.keepAt(aside, c.hook); err != nil {
			return err
		}
		err := c.hook.run(Op{Kind: OpCreate}, func() error {
			if err := w.c.CheckAtPath(); err != nil {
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
		// What a kill leaves of these is foreign to the new file, which sets it aside.
		err = c.hook.run(Op{Kind: OpRemove, WAL: true}, func() error {
			return errors.Join(removeSide(w.c.logPath(), looksLikeLog), removeSide(w.c.memoryPath(), looksLikeMemory))
		})
		return errors.Join(err, c.endDraft())
	})
}

// keepAt gives the wreck and its log a second name each, durably.
func (w *Wreck) keepAt(aside string, hook Hook) error {
	if err := w.CheckAside(aside); err != nil {
		return err
	}
	if !w.c.isAt(aside) {
		if err := hook.run(Op{Kind: OpCreate}, func() error { return linkOrCopy(w.c.path, aside) }); err != nil {
			return err
		}
	}
	log := aside + w.c.side.names.log()
	err := hook.run(Op{Kind: OpCreate, WAL: true}, func() error {
		if err := removeSide(log, looksLikeLog); err != nil || !isThere(w.c.logPath()) {
			return err
		}
		return linkOrCopy(w.c.logPath(), log)
	})
	if err != nil {
		return err
	}
	return syncDir(w.c.dir(), hook)
}

// linkOrCopy makes a hard link, or a copy where the file system has none.
func linkOrCopy(from, to string) error {
	err := os.Link(from, to)
	if err == nil || errors.Is(err, fs.ErrExist) {
		return err
	}
	if err = copyNew(from, to); err != nil && !errors.Is(err, fs.ErrExist) {
		return errors.Join(fmt.Errorf("copy %s, as it cannot be linked: %w", from, err), removeAny(to))
	}
	return err
}

// removeSide removes a side file, but no unrelated file of its name.
func removeSide(path string, ours func([]byte) bool) error {
	if free, err := nameIsFree(path, ours); err != nil || !free {
		return err
	}
	return removeAny(path)
}

// takeAccess gives the file the owner, permissions and access list of the one that it will
// replace, so that a repair by root does not lock a service out.
func (c *Container) takeAccess(old string) error {
	root, err := os.OpenRoot(filepath.Dir(old)) // no link may lead the new owner elsewhere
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
		_ = c.disk.file.Chmod(mode) // some file systems refuse; the file then stays private
		err = c.disk.file.Sync()
	}
	return err
}

// Supersede is CloseOver for a database that is closed already: it takes the place of an old one
// on the same file system. Neither need be damaged; opened as wrecks, they have no writer.
func (w *Wreck) Supersede(old *Wreck, aside string) error {
	file, _, err := openFile(w.c.path, false)
	if err != nil {
		return err
	}
	writable := &Container{disk: &disk{file: file}}
	if err := errors.Join(writable.takeAccess(old.c.path), file.Close()); err != nil {
		return err
	}
	if err := old.keepAt(aside, nil); err != nil {
		return err
	}
	if err := old.c.CheckAtPath(); err != nil {
		return err
	}
	if err := system.Displace(w.c.path, old.c.path); err != nil {
		return err
	}
	if err := syncDir(old.c.dir(), nil); err != nil {
		return err
	}
	return errors.Join(removeSide(old.c.logPath(), looksLikeLog), removeSide(old.c.memoryPath(), looksLikeMemory))
}

// HasReaders reports whether others have the wreck open. They keep it when another file takes its place.
func (w *Wreck) HasReaders() bool {
	return errors.Is(w.c.locks.free(presentByte, 1), errLockTaken)
}
