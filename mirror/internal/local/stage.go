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

// StagedCopy is a local copy that is being written: a claimed file name and a temporary file. The caller must end
// it with Install or Discard. Discard after Install does nothing. A StagedCopy is not safe for concurrent use, but
// its Writer is.
type StagedCopy struct {
	d             *Dir
	Path          objectstore.Path
	Name          FileName
	hasHashedName bool
	TempNumber    uint64 // the counter in the temporary file's name
	TempPath      string // the full path of the temporary file
	Writer        vfs.Writer
	finishedInfo  vfs.Info // set by Finish
	IsFinished    bool     // Finish has succeeded, so Writer is closed
	// isDisposed is true once the temporary file has been installed or discarded.
	isDisposed bool
	// isNameReleased is true once the copy has released its file name, and so cannot be installed.
	isNameReleased bool
	// IsFromWrite is true if the bytes come from a write through the mirror, not from a download.
	// [Index.BlockWriteInstalls] blocks only such copies.
	IsFromWrite bool
	revoked     atomic.Bool
	taken       atomic.Int64 // the bytes that were written or allocated
}

// ErrRevoked is returned by Install if Revoke or Index.BlockWriteInstalls has prevented the installation.
var ErrRevoked = errors.New("the copy was revoked before it was installed")

// Revoke prevents the installation of the copy. When it returns, the copy either is already in the index or never
// will be. It may be called at any time, from any goroutine.
func (s *StagedCopy) Revoke() { s.revoked.Store(true) }

// Stage claims a file name and creates the temporary file for a new local copy of path. The error is an [Error], or
// wraps objectstore.ErrInvalidPath.
func (d *Dir) Stage(ctx context.Context, path objectstore.Path) (*StagedCopy, error) {
	return d.stage(ctx, path, maxDescriptorWaits)
}

// StageWithoutWaiting is like Stage, but fails instead of waiting when the process is out of file descriptors.
func (d *Dir) StageWithoutWaiting(ctx context.Context, path objectstore.Path) (*StagedCopy, error) {
	return d.stage(ctx, path, 0)
}

func (d *Dir) stage(ctx context.Context, path objectstore.Path, maxWaits int) (*StagedCopy, error) {
	err := d.CheckInUse(path)
	if err != nil {
		return nil, err
	}
	if d.Disk.HasTooManyOverdue() {
		return nil, d.reportTooSlow(path)
	}
	name, hashed, err := d.Layout.claim(path)
	if err != nil {
		if errors.Is(err, objectstore.ErrInvalidPath) {
			return nil, err
		}
		return nil, WrapError("name the local copy", path, err)
	}
	s := &StagedCopy{d: d, Path: path, Name: name, hasHashedName: hashed, TempNumber: d.TempCounter.Add(1)}
	s.TempPath = d.Join(name.Temp(s.TempNumber))
	err = d.Files.openWithMaxWaits(ctx, maxWaits, func() (err error) {
		s.Writer, err = d.FS.Create(s.TempPath)
		return err
	})
	if err != nil {
		d.Layout.release(path, hashed)
		d.ErrorCounts.IOErrors.Add(1)
		return nil, WrapError("create the temporary file", path, err)
	}
	return s, nil
}

// Write writes p to the temporary file at the offset off. The error is an [Error].
func (s *StagedCopy) Write(p []byte, off int64) error {
	s.taken.Add(int64(len(p)))
	_, err := s.Writer.WriteAt(p, off)
	return WrapError("write the temporary file", s.Path, err)
}

// CheckDiskSpeed returns an [Error] if the disk is too slow for the network transfer that is writing the file. The
// transfer then continues without a local copy.
func (s *StagedCopy) CheckDiskSpeed() error {
	queue, ok := s.Writer.(*stall.Writer)
	if ok && queue.IsTooSlow() {
		return s.d.reportTooSlow(s.Path)
	}
	return nil
}

// reportTooSlow logs that a transfer is abandoning its local copy because of a slow disk, and returns the matching
// [Error].
func (d *Dir) reportTooSlow(path objectstore.Path) error {
	d.logger.Warn("the disk is slower than a transfer, which goes on without it; the copy is fetched later", "path", path)
	return WrapError("write the temporary file", path, stall.ErrTooSlow)
}

// Flush waits until all queued writes have been passed to the file system. The error is an [Error], even if ctx has
// ended.
func (s *StagedCopy) Flush(ctx context.Context) error {
	queue, ok := s.Writer.(*stall.Writer)
	if !ok {
		return nil
	}
	return WrapError("write the temporary file", s.Path, queue.Flush(ctx))
}

// Reopen opens a second handle of the flushed temporary file, for reads that continue after Finish. It returns the
// file system's error unwrapped.
func (s *StagedCopy) Reopen() (vfs.File, error) {
	queue, ok := s.Writer.(*stall.Writer)
	if !ok {
		return s.d.FS.Open(s.TempPath)
	}
	return queue.Reopen()
}

// Finish completes and closes the temporary file. After it has succeeded, no earlier write can still fail, and
// further calls do nothing. The error is an [Error].
func (s *StagedCopy) Finish() (err error) {
	if s.IsFinished {
		return nil
	}
	if s.finishedInfo, err = s.Writer.Finish(); err != nil {
		return WrapError("finish the temporary file", s.Path, err)
	}
	s.IsFinished = true
	return nil
}

// Discard removes the temporary file and releases the claimed name. It does nothing after Install or another
// Discard.
func (s *StagedCopy) Discard() { s.beginDiscard() }

// beginDiscard is Discard, and returns a function that waits until the file's space is free.
func (s *StagedCopy) beginDiscard() (wait func()) {
	if s.isDisposed {
		return func() {}
	}
	s.isDisposed = true
	taken := s.taken.Load()
	s.d.Index.unfreed.Add(taken)
	wait = s.d.Disk.RunInBackground(func() {
		defer s.d.Index.unfreed.Add(-taken)
		_ = s.Writer.Close()
		s.d.RemoveTemp(s.Path, s.TempPath)
	})
	s.ReleaseName()
	return wait
}

// ReleaseName releases the copy's file name. The temporary file can still be written, read and discarded, but not
// installed.
func (s *StagedCopy) ReleaseName() {
	if !s.isNameReleased {
		s.isNameReleased = true
		s.d.Layout.release(s.Path, s.hasHashedName)
	}
}

// Install turns the temporary file into the local copy of its path. It renames the .meta file into place first, and
// then the object file. After an [Error], nothing remains of the new copy, nor of an earlier copy that the attempt
// may have damaged.
func (s *StagedCopy) Install(ctx context.Context, md Metadata) (*Entry, error) {
	defer s.Discard()
	d := s.d
	e := newEntry(md)
	e.hasHashedName = s.hasHashedName
	if err := s.Finish(); err != nil {
		return nil, err
	}
	e.objectFileTime = s.finishedInfo.ModTime.UnixNano()
	md.BlockSums = md.Sums.BlockSums()
	metaTemp, metaInfo, err := d.writeMeta(ctx, s.Path, s.Name, md)
	if err != nil {
		return nil, err
	}
	d.writeSums(ctx, s.Path, s.Name, md.Sums, md.BlockSums)
	e.metaFileTime, e.metaFileSize = metaInfo.ModTime.UnixNano(), uint32(metaInfo.Size)
	err = s.publish(metaTemp, e)
	if err != nil {
		d.removeSums(s.Name)
		return nil, err
	}
	if d.OnInstalled != nil {
		d.OnInstalled(s.Path, e.Size)
	}
	return e, nil
}

// publish renames the files into place and makes e the path's entry. It first removes any earlier object file.
// Otherwise a crash between the two renames would leave the old bytes under the new metadata. Startup drops a .meta
// file that has no object file.
func (s *StagedCopy) publish(metaTemp string, e *Entry) error {
	d := s.d
	if d.Contains(s.Path) {
		d.replaceMu.Lock()
		defer d.replaceMu.Unlock()
	}
	if s.revoked.Load() {
		d.RemoveTemp(s.Path, metaTemp)
		return ErrRevoked
	}
	if err := s.removeOldObjectFile(); err != nil {
		d.RemoveTemp(s.Path, metaTemp)
		return WrapError("remove the earlier copy", s.Path, err)
	}
	if err := d.FS.Rename(metaTemp, d.Join(s.Name.Meta())); err != nil {
		d.RemoveTemp(s.Path, metaTemp)
		s.removePartialInstall()
		return WrapError("rename the .meta file into place", s.Path, err)
	}
	if err := d.FS.Rename(s.TempPath, d.Join(s.Name.object())); err != nil {
		s.removePartialInstall()
		return WrapError("rename the object into place", s.Path, err)
	}
	s.isDisposed = true
	d.FailedRemovals.set(s.Path, false)
	old, ok := d.Index.install(s, e)
	if !ok {
		s.removePartialInstall()
		s.ReleaseName()
		return ErrRevoked
	}
	if old != nil {
		d.Files.retire(old)
		if old.hasHashedName != e.hasHashedName {
			_ = d.unlink(s.Path, d.Layout.Name(s.Path, old.hasHashedName))
		}
		// The old copy and the new copy each held a claim on the path. Release the old claim.
		d.Layout.release(s.Path, old.hasHashedName)
	}
	return nil
}

// removeOldObjectFile removes an existing object file with this copy's name. It checks the disk, since the index
// may have no entry for that file.
func (s *StagedCopy) removeOldObjectFile() error {
	name := s.d.Join(s.Name.object())
	file, err := s.d.FS.Open(name)
	if err == nil {
		_ = file.Close() // the file was never read
	}
	if !errors.Is(err, fs.ErrNotExist) {
		err = s.d.FS.Remove(name)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// removePartialInstall removes the remaining files of both the earlier copy and the new copy after publish has
// failed. It ignores errors, which Dir.unlink has already logged.
func (s *StagedCopy) removePartialInstall() {
	_, _ = s.d.Remove(s.Path)
	_ = s.d.unlink(s.Path, s.Name)
}

// writeMeta writes a .meta file under a temporary name, and returns the full path of that file.
func (d *Dir) writeMeta(ctx context.Context, path objectstore.Path, of FileName, md Metadata) (name string, info vfs.Info, err error) {
	data, err := encodeMeta(path, md)
	if err != nil {
		return "", vfs.Info{}, WrapError("encode the .meta file", path, err)
	}
	name = d.Join(of.metaTemp(d.TempCounter.Add(1)))
	info, err = d.writeFile(ctx, name, data)
	return name, info, WrapError("write the .meta file", path, err)
}

// writeFile creates a file with the given contents. After an error it removes the file.
func (d *Dir) writeFile(ctx context.Context, name string, data []byte) (info vfs.Info, err error) {
	var w vfs.Writer
	err = d.Files.OpenWithRetry(ctx, func() (err error) {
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
		d.RemoveTemp("", name)
	}
	return info, err
}

// RemoveTemp removes a temporary file. It logs a failure, and leaves the file for the next startup to remove.
func (d *Dir) RemoveTemp(path objectstore.Path, name string) {
	if err := d.FS.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.ErrorCounts.IOErrors.Add(1)
		d.logger.Warn("cannot remove temporary file", "path", path, "file", name, "error", err)
	}
}
