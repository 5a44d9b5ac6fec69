package container

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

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
