package staging

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/stardustdb/stardust/internal/base/newfile"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/storage/seal"
)

// File name suffixes of an upload.
const (
	descriptionSuffix = ".upload"
	contentSuffix     = ".part"
	unfinishedSuffix  = ".new"
)

// bytesPerSync is the number of bytes between syncs.
const bytesPerSync = 64 << 20

func (a *Area) filePath(id, ending string) string { return filepath.Join(a.dir, id+ending) }

func (a *Area) openContent(u *Upload, flag int) (*seal.File, error) {
	disk, err := system.OpenFile(a.filePath(u.ID, contentSuffix), flag, 0o600)
	if err != nil {
		return nil, err
	}
	return seal.NewFile(disk, u.cipher, u.ID+contentSuffix), nil
}

// acquire marks an upload as active, so that no other call changes it.
func (a *Area) acquire(id string) (Upload, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	u := a.uploads[id]
	switch {
	case u == nil:
		return Upload{}, ErrNotFound
	case u.Active:
		return Upload{}, ErrBusy
	}
	u.Active = true
	return *u, nil
}

// release stores an upload's new state, and lets other calls change it again.
func (a *Area) release(u *Upload) {
	a.mu.Lock()
	defer a.mu.Unlock()
	kept := *u
	kept.Active = false
	a.uploads[u.ID] = &kept
}

// Append adds what a reader yields at an offset of an upload. The offset must not
// exceed the upload's current offset; if it is lower, the bytes after it are replaced.
// It returns how many bytes are safe on disk, even after an error, so that the upload
// can continue from there.
func (a *Area) Append(id string, offset int64, from io.Reader) (n int64, err error) {
	u, err := a.acquire(id)
	if err != nil {
		return 0, err
	}
	defer func() { a.release(&u) }()
	if offset < 0 || offset > u.Offset || u.Done {
		return 0, errors.New("the upload is at a different offset")
	}
	before := u.Offset
	file, err := a.openContent(&u, os.O_RDWR|os.O_CREATE)
	if err != nil {
		return 0, err
	}
	defer func() { _ = file.Close() }() // all that counts is synced
	if err := checkLength(&u, file); err != nil {
		return 0, err
	}
	if u.Offset = offset; offset < before {
		if err := a.save(&u); err != nil { // before bytes that count are overwritten
			return 0, err
		}
	}
	// Bytes that an earlier process wrote but did not sync may be garbage.
	if err := file.Truncate(offset); err != nil {
		return 0, err
	}
	from = io.LimitReader(from, u.Size-offset)
	for err == nil {
		var some int64
		some, err = io.CopyN(io.NewOffsetWriter(file, u.Offset), from, bytesPerSync)
		if saved := a.syncAndAdvance(&u, file, some); saved != nil {
			return u.Offset - offset, saved
		}
	}
	if err == io.EOF {
		err = nil
	}
	n = u.Offset - offset
	return n, restartIfDamaged(&u, err)
}

// restartIfDamaged sets an upload back to its start if the error is about a damaged block, on which
// every later attempt would fail too. It passes the error on.
func restartIfDamaged(u *Upload, err error) error {
	if !errors.Is(err, seal.ErrOpen) {
		return err
	}
	u.Offset = 0
	return fmt.Errorf("received bytes are damaged; resume the upload at offset 0: %w", err)
}

// checkLength lowers an upload's offset, and fails, if somebody has removed or truncated its file.
func checkLength(u *Upload, file *seal.File) error {
	extent, err := file.Extent()
	if err != nil || extent >= u.Offset {
		return err
	}
	u.Offset = extent
	return fmt.Errorf("received bytes have vanished; resume the upload at offset %d", u.Offset)
}

// syncAndAdvance syncs the bytes that were written to an upload's file, and only then counts them as
// received.
func (a *Area) syncAndAdvance(u *Upload, file *seal.File, n int64) error {
	if n == 0 {
		return nil
	}
	if err := file.Sync(); err != nil {
		return err
	}
	next := *u
	next.Offset, next.Touched = u.Offset+n, a.options.Now().UTC()
	if err := a.save(&next); err != nil {
		return err
	}
	*u = next
	return nil
}

// Finish hands the bytes of a complete upload to a function, which stores them. When it
// returns nil the upload is done and its bytes are removed; after an error it may be
// finished again.
func (a *Area) Finish(id string, store func(u *Upload, from io.Reader) error) (err error) {
	u, err := a.acquire(id)
	if err != nil {
		return err
	}
	defer func() { a.release(&u) }()
	if u.Done {
		return nil
	}
	if u.Offset != u.Size {
		return errors.New("bytes are missing")
	}
	file, err := a.openContent(&u, os.O_RDONLY|os.O_CREATE) // an empty upload has no file yet
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // closing a reader loses nothing
	if err := checkLength(&u, file); err != nil {
		return err
	}
	given := u
	if err := store(&given, io.NewSectionReader(file, 0, u.Size)); err != nil {
		return restartIfDamaged(&u, err)
	}
	// The file is stored now, even if cleaning up the staged upload fails.
	u.Done, u.Touched = true, a.options.Now().UTC()
	if err := a.save(&u); err != nil {
		a.options.Logger.Warn("cannot mark upload as finished", "upload", a.filePath(id, descriptionSuffix), "error", err)
	}
	if err := os.Remove(a.filePath(id, contentSuffix)); err != nil {
		a.options.Logger.Warn("cannot remove staged data of finished upload", "upload", a.filePath(id, contentSuffix), "error", err)
	}
	return nil
}

// save writes the description of an upload, whole or not at all.
func (a *Area) save(u *Upload) error {
	text, err := json.Marshal(u)
	if err != nil {
		return err
	}
	if u.cipher != nil {
		text = u.cipher.Alone(text, []byte(u.ID+descriptionSuffix))
	}
	if err := makeDirectory(a.dir); err != nil {
		return err
	}
	temp := a.filePath(u.ID, unfinishedSuffix)
	file, err := system.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write(text)
	if err = errors.Join(err, file.Sync(), file.Close()); err == nil {
		err = system.Rename(temp, a.filePath(u.ID, descriptionSuffix))
	}
	if err != nil {
		_ = os.Remove(temp) // a leftover only costs space
	}
	return err
}

// remove removes an upload and, when it was the last, the directory. The caller
// holds mu.
func (a *Area) remove(id string) error {
	var all error
	for _, ending := range []string{contentSuffix, descriptionSuffix} {
		if err := os.Remove(a.filePath(id, ending)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			all = errors.Join(all, err)
		}
	}
	if all != nil {
		return all
	}
	delete(a.uploads, id)
	if len(a.uploads) == 0 {
		_ = os.Remove(a.dir) // fails if anything else is in the directory
	}
	return nil
}

func readBounded(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }() // closing a reader loses nothing
	return io.ReadAll(io.LimitReader(file, maxDescription))
}

// makeDirectory makes the directory of the uploads if it is missing. It belongs to the owner of the
// one above, so that a server that root has run once leaves that user able to run their own.
func makeDirectory(dir string) error {
	if _, err := os.Lstat(dir); err == nil {
		return nil
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	above, err := os.Stat(filepath.Dir(dir))
	if err != nil {
		return err
	}
	made, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer made.Close()
	opened, err := made.Stat()
	named, missing := os.Lstat(dir)
	if err == nil && missing == nil && named.IsDir() && os.SameFile(opened, named) { // make sure that no link has replaced the directory
		newfile.OwnLike(made, above)
	}
	return nil
}
