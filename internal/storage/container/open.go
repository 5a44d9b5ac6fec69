package container

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/ncruces/go-sqlite3/vfs"

	"github.com/stardustdb/stardust/internal/base/system"
)

// maxPath leaves room for the longest name SQLite makes from the file's.
const maxPath = 1024 - len(journal) - 1

// Open opens the database file at path. The error wraps one of this package's
// sentinels, a *LockedError, or an error of package fs; the file is then as it
// was and nothing is left beside it.
//
// A read-only Container works while another one, here or in another process,
// writes. In a directory where nothing can be created, a file at rest is opened
// without SQLite's locks; writers are kept out while such a reader has it.
func Open(path string, o Options) (*Container, error) {
	resolved, err := resolve(path)
	if err != nil {
		return nil, err
	}
	if o.Seal != nil {
		if err := o.Seal.check(); err != nil {
			return nil, fmt.Errorf("create %s: %w", path, err)
		}
	}
	made := false
	if _, err := os.Lstat(resolved); o.Create && !o.ReadOnly && errors.Is(err, fs.ErrNotExist) {
		err := create(resolved, &o)
		if made = err == nil; !made && !errors.Is(err, fs.ErrExist) {
			return nil, fmt.Errorf("create %s: %w", path, err)
		}
	}
	c, err := open(resolved, o, made)
	if errors.Is(err, ErrMoved) { // while it waited for the lock, as during a repair
		c, err = open(resolved, o, false)
	}
	if err != nil {
		if _, ok := errors.AsType[*LockedError](err); ok {
			return nil, err // names the file itself
		}
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	vfs.Register(c.vfsName, &database{c})
	if !o.Tentative && !o.ReadOnly {
		if err := c.Begin(); err != nil {
			return nil, fmt.Errorf("open %s: %w", path, errors.Join(err, c.Close()))
		}
	}
	return c, nil
}

// resolve returns the absolute path without symbolic links; the last element need not
// exist. SQLite's files are next to the real file.
func resolve(path string) (string, error) {
	if path == "" {
		return "", fmt.Errorf("open: %w: the path is empty", fs.ErrInvalid)
	}
	real, err := system.Resolve(path)
	if errors.Is(err, fs.ErrNotExist) {
		_, noLink := os.Readlink(path) // another process may just have made a file there
		if noLink == nil {
			return "", fmt.Errorf("open %s: the symbolic link leads nowhere: %w", path, err)
		}
		var dir string
		dir, err = system.Resolve(filepath.Dir(path))
		real = filepath.Join(dir, filepath.Base(path))
	}
	if err == nil {
		real, err = filepath.Abs(real)
	}
	if err != nil {
		if _, named := errors.AsType[*fs.PathError](err); !named {
			err = fmt.Errorf("open %s: %w", path, err)
		}
		return "", err
	}
	if len(real) > maxPath {
		return "", fmt.Errorf("open %s: %w: the path has %d bytes, SQLite takes %d", path, fs.ErrInvalid, len(real), maxPath)
	}
	return real, nil
}

func open(path string, o Options, made bool) (_ *Container, err error) {
	claim, err := takeClaim(path, o)
	if err != nil {
		return nil, err
	}
	f, info, err := openFile(path, o.ReadOnly)
	if err != nil {
		return nil, errors.Join(err, claim.release())
	}
	c := &Container{
		path: path, vfsName: "stardust-" + randomHex(), readOnly: o.ReadOnly,
		disk: &disk{file: f, hook: o.Hook, claim: claim}, hook: o.Hook, voidsLast: o.WithoutLastCommit, log: o.logger(), upgraded: o.upgraded,
		opened: info, mode: info.Mode().Perm(),
	}
	defer func() {
		if err != nil {
			if c.locks != nil {
				err = errors.Join(err, c.locks.Close())
			}
			err = errors.Join(err, c.resting.close(), f.Close(), claim.release())
		}
	}()
	// Look first, so that no lock is taken on a file that is not ours.
	if _, _, err := c.load(); err != nil {
		return nil, err
	}
	if made && o.Seal != nil {
		c.setKey(o.Seal.Key, o.Watch)
	} else if err := c.unlock(o.Credentials, o.Watch); err != nil {
		return nil, err
	}
	if c.locks, err = openLocks(path); err != nil {
		return nil, err
	}
	if err := c.enter(o); err != nil {
		return nil, err
	}
	if err := c.Placed(); err != nil {
		return nil, err
	}
	var size int64
	if c.damaged, size, err = c.load(); err != nil {
		return nil, err
	}
	c.tail = max(size, c.super.tail)
	if c.readOnly {
		c.settled = c.side.closed && size == c.super.tail
		return c, nil
	}
	if err := c.examineAlone(o); err != nil {
		return nil, err
	}
	c.log0.draft = c.log0.draft && o.Draft
	c.settled = c.side.closed && size == c.super.tail
	return c, c.recall()
}

// examineAlone is examine for a writer, once no other file's process uses the side files.
func (c *Container) examineAlone(o Options) error {
	err := c.examine(o.AcceptMissingLog)
	if c.waitForSide(0) == nil {
		return err
	}
	if err := c.waitForSide(o.LockTimeout); err != nil {
		return err
	}
	return c.examine(o.AcceptMissingLog)
}

// openFile opens the database's file. It checks the type first: opening a pipe may wait
// forever, and a device may do anything.
func openFile(path string, readOnly bool) (*os.File, fs.FileInfo, error) {
	if info, err := os.Stat(path); err == nil && !system.IsRegular(info) {
		return nil, nil, fmt.Errorf("%w: it is not a regular file", ErrNotDatabase)
	}
	flag := os.O_RDWR
	if readOnly {
		flag = os.O_RDONLY
	}
	f, err := system.OpenFile(path, flag, 0)
	if err != nil {
		if !readOnly && system.IsReadOnly(err) {
			err = fmt.Errorf("%w: open it read-only: %w", ErrReadOnly, err)
		}
		return nil, nil, err
	}
	info, err := f.Stat()
	if err == nil && !system.IsRegular(info) {
		err = fmt.Errorf("%w: it is not a regular file", ErrNotDatabase)
	}
	if err != nil {
		return nil, nil, errors.Join(err, f.Close())
	}
	return f, info, nil
}

// load reads the superblock and compares it with the file.
func (c *Container) load() (damaged bool, size int64, err error) {
	return c.loadWith(c.disk.readAt)
}

func (c *Container) loadWith(read slotReader) (damaged bool, size int64, err error) {
	if size, err = c.disk.size(); err != nil {
		return false, 0, err
	}
	if size == 0 {
		return false, 0, ErrEmpty
	}
	s, slot, damaged, err := readSuperblock(read, c.keys)
	if err != nil {
		if size < headSize && errors.Is(err, ErrDamaged) {
			err = fmt.Errorf("%w: it has only %d bytes", ErrTruncated, size)
		}
		return false, 0, err
	}
	if size < s.tail {
		now, _ := c.disk.size()
		if now > size { // a writer has lengthened it, and then promised more
			return c.loadWith(read)
		}
		return false, 0, &ShortError{s.tail, fmt.Sprintf("it has %d bytes, and at least %d are missing", size, s.tail-size)}
	}
	c.super, c.slot = *s, slot
	c.identity, c.sums, c.reserved = s.identity, newPageSums(s.identity, c.keys), s.reservedBytes()
	if !c.readOnly {
		c.ledger = &ledger{content: PageSize - c.reserved}
	}
	c.trailerNote.Store(s.noteOffset())
	c.pages.Store(&s.extents)
	return damaged, size, nil
}
