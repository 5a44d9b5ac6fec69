package local

import (
	"context"
	"errors"
	"io/fs"
	"sync/atomic"

	"github.com/stardustdb/stardust/mirror/internal/stall"
	"github.com/stardustdb/stardust/mirror/vfs"
	"github.com/stardustdb/stardust/objectstore"
)

// Staged is a local copy being written: a claimed name and a temporary file. Exactly
// one of install and discard is called; discard after install does nothing. It is not
// safe for concurrent use, but w is.
type Staged struct {
	d      *Dir
	Path   objectstore.Path
	Name   FileName
	hashed bool
	Number uint64 // of the temporary file
	Temp   string // full name
	W      vfs.Writer
	info   vfs.Info // of the finished file
	Closed bool     // finished
	done   bool
	// scratch says that it has given up its name, and will not be installed.
	scratch bool
	// OfWrite says that the bytes are those of a write, which another may overtake; see [Index.Overtake].
	OfWrite bool
	revoked atomic.Bool
}

// ErrRevoked is the error of an Install after Revoke.
var ErrRevoked = errors.New("the copy was revoked before it was installed")

// Revoke keeps the copy from being installed. When it returns, the copy either is in the map or
// never will be. It may be called at any time, from any goroutine.
func (s *Staged) Revoke() { s.revoked.Store(true) }

// Stage begins a local copy of path. The error is a Local, or wraps
// objectstore.ErrInvalidPath.
func (d *Dir) Stage(ctx context.Context, path objectstore.Path) (*Staged, error) {
	return d.stage(ctx, path, fileWaits)
}

// StageAtOnce is Stage that does not wait for a file descriptor.
func (d *Dir) StageAtOnce(ctx context.Context, path objectstore.Path) (*Staged, error) {
	return d.stage(ctx, path, 0)
}

func (d *Dir) stage(ctx context.Context, path objectstore.Path, maxWaits int) (*Staged, error) {
	if d.Disk.IsCrowded() {
		return nil, d.behind(path)
	}
	name, hashed, err := d.Layout.claim(path)
	if err != nil {
		if errors.Is(err, objectstore.ErrInvalidPath) {
			return nil, err
		}
		return nil, Fail("name the local copy", path, err)
	}
	s := &Staged{d: d, Path: path, Name: name, hashed: hashed, Number: d.Counter.Add(1)}
	s.Temp = d.Join(name.Temp(s.Number))
	err = d.Files.spare(ctx, maxWaits, func() (err error) {
		s.W, err = d.FS.Create(s.Temp)
		return err
	})
	if err != nil {
		d.Layout.release(path, hashed)
		d.Tally.Errors.Add(1)
		return nil, Fail("create the temporary file", path, err)
	}
	return s, nil
}

// Write writes to the temporary file. The error is a Local.
func (s *Staged) Write(p []byte, off int64) error {
	_, err := s.W.WriteAt(p, off)
	return Fail("write the temporary file", s.Path, err)
}

// CheckPace returns a Local if the disk is too slow for the transfer that writes the file. The
// caller then goes on without it.
func (s *Staged) CheckPace() error {
	queue, ok := s.W.(*stall.Writer)
	if ok && queue.IsBehind() {
		return s.d.behind(s.Path)
	}
	return nil
}

// behind logs that a transfer leaves its copy, and returns the Local that says so.
func (d *Dir) behind(path objectstore.Path) error {
	d.logger.Warn("the disk is slower than a transfer, which goes on without it; the copy is fetched later", "path", path)
	return Fail("write the temporary file", path, stall.ErrBehind)
}

// Flush waits until the disk has what was written. The error is a Local, also if ctx ends.
func (s *Staged) Flush(ctx context.Context) error {
	queue, ok := s.W.(*stall.Writer)
	if !ok {
		return nil
	}
	return Fail("write the temporary file", s.Path, queue.Flush(ctx))
}

// Reopen opens the flushed file for reads that go on after Finish. The error is that of the file system.
func (s *Staged) Reopen() (vfs.File, error) {
	queue, ok := s.W.(*stall.Writer)
	if !ok {
		return s.d.FS.Open(s.Temp)
	}
	return queue.Reopen()
}

// Finish ends the writing, unless it has ended: no write can fail any more. The
// error is a Local.
func (s *Staged) Finish() (err error) {
	if s.Closed {
		return nil
	}
	if s.info, err = s.W.Finish(); err != nil {
		return Fail("finish the temporary file", s.Path, err)
	}
	s.Closed = true
	return nil
}

// Discard gives up the copy.
func (s *Staged) Discard() {
	if s.done {
		return
	}
	s.done = true
	s.d.Disk.Background(func() {
		_ = s.W.Close()
		s.d.CleanTemp(s.Path, s.Temp)
	})
	s.Unclaim()
}

// Unclaim gives up the copy's name. The file can still be written, read and discarded, but not installed.
func (s *Staged) Unclaim() {
	if !s.scratch {
		s.scratch = true
		s.d.Layout.release(s.Path, s.hashed)
	}
}

// Install makes the finished temporary file the local copy of its path:
// first the .meta file, then the object. On a Local error nothing is left of
// it, nor of an earlier copy that it may have damaged.
func (s *Staged) Install(ctx context.Context, md Metadata) (*Entry, error) {
	defer s.Discard()
	d := s.d
	e := newEntry(md)
	e.hashed = s.hashed
	if err := s.Finish(); err != nil {
		return nil, err
	}
	e.dataTime = s.info.ModTime.UnixNano()
	md.Blocks = md.Sums.Blocks()
	metaTemp, metaInfo, err := d.writeMeta(ctx, s.Path, s.Name, md)
	if err != nil {
		return nil, err
	}
	d.writeSums(ctx, s.Path, s.Name, md.Sums, md.Blocks)
	e.metaTime, e.metaSize = metaInfo.ModTime.UnixNano(), uint32(metaInfo.Size)
	err = s.publish(metaTemp, e)
	if err != nil {
		d.removeSums(s.Name)
		return nil, err
	}
	if d.Installed != nil {
		d.Installed(s.Path, e.Size)
	}
	return e, nil
}

// publish renames the files into place and makes e the path's entry. An earlier object file is
// removed first, or a kill between the renames would leave its bytes under the new metadata.
// Startup drops a .meta file that is alone.
func (s *Staged) publish(metaTemp string, e *Entry) error {
	d := s.d
	if d.Contains(s.Path) {
		d.swap.Lock()
		defer d.swap.Unlock()
	}
	if s.revoked.Load() {
		d.CleanTemp(s.Path, metaTemp)
		return ErrRevoked
	}
	if err := s.removeEarlier(); err != nil {
		d.CleanTemp(s.Path, metaTemp)
		return Fail("remove the earlier copy", s.Path, err)
	}
	if err := d.FS.Rename(metaTemp, d.Join(s.Name.Meta())); err != nil {
		d.CleanTemp(s.Path, metaTemp)
		s.removeHalves()
		return Fail("rename the .meta file into place", s.Path, err)
	}
	if err := d.FS.Rename(s.Temp, d.Join(s.Name.object())); err != nil {
		s.removeHalves()
		return Fail("rename the object into place", s.Path, err)
	}
	s.done = true
	d.Leftovers.set(s.Path, false)
	old, ok := d.Index.install(s, e)
	if !ok {
		s.removeHalves()
		s.Unclaim()
		return ErrRevoked
	}
	if old != nil {
		d.Files.retire(old)
		if old.hashed != e.hashed {
			_ = d.unlink(s.Path, d.Layout.Name(s.Path, old.hashed))
		}
		// Two claims of the path, of the old copy and of this one, become one.
		d.Layout.release(s.Path, old.hashed)
	}
	return nil
}

// removeEarlier removes the object file that has this copy's name, if there is one. The map may
// have lost track of it, so the disk is asked.
func (s *Staged) removeEarlier() error {
	name := s.d.Join(s.Name.object())
	file, err := s.d.FS.Open(name)
	if err == nil {
		_ = file.Close() // it was not read
	}
	if !errors.Is(err, fs.ErrNotExist) {
		err = s.d.FS.Remove(name)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// removeHalves removes what is left of the earlier copy and of this one after a failed publish.
// Failures are logged where they happen.
func (s *Staged) removeHalves() {
	_, _ = s.d.Remove(s.Path)
	_ = s.d.unlink(s.Path, s.Name)
}

// writeMeta writes the .meta file under a temporary name, which it returns.
func (d *Dir) writeMeta(ctx context.Context, path objectstore.Path, of FileName, md Metadata) (name string, info vfs.Info, err error) {
	data, err := encodeMeta(path, md)
	if err != nil {
		return "", vfs.Info{}, Fail("encode the .meta file", path, err)
	}
	name = d.Join(of.metaTemp(d.Counter.Add(1)))
	info, err = d.writeFile(ctx, name, data)
	return name, info, Fail("write the .meta file", path, err)
}

// writeFile makes a file of some bytes. After an error it is removed.
func (d *Dir) writeFile(ctx context.Context, name string, data []byte) (info vfs.Info, err error) {
	var w vfs.Writer
	err = d.Files.OpenEvicting(ctx, func() (err error) {
		w, err = d.FS.Create(name)
		return err
	})
	if err != nil {
		return vfs.Info{}, err
	}
	_, err = w.WriteAt(data, 0)
	if err == nil {
		info, err = w.Finish()
	}
	if err != nil {
		_ = w.Close()
		d.CleanTemp("", name)
	}
	return info, err
}

// CleanTemp removes a temporary file. If that fails, it is removed at the next startup.
func (d *Dir) CleanTemp(path objectstore.Path, name string) {
	if err := d.FS.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.Tally.Errors.Add(1)
		d.logger.Warn("cannot remove temporary file", "path", path, "file", name, "error", err)
	}
}
