package draft

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"

	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/source"
	"github.com/stardustdb/stardust/mirror/vfs"
)

// files holds a draft's disk resources: its space reservation, temporary file and read handles.
type files struct {
	reservation Reservation
	staged      *local.StagedCopy
	// Once the draft is installed, its remaining readers finish through readHandle, a second handle of the
	// temporary file. installedCopy is opened only if readHandle is nil, because a newly opened file would restart
	// the readers' disk timeout.
	installedCopy *local.OpenFile
	readHandle    vfs.File
	// removeLock is a mutex in the form of a channel. It is held while the temporary file is being removed.
	removeLock chan struct{}
}

// removeTemporary removes the temporary file, unless it was installed, and releases the reservation. All writes to
// the file must have ended. The draft's last user and Table.Close may both call it.
func (f *files) removeTemporary() {
	f.removeLock <- struct{}{}
	defer func() { <-f.removeLock }()
	if f.staged != nil {
		f.staged.Discard()
	}
	f.reservation.Release()
}

// free removes the temporary file and closes all handles. It is called after the draft's last user has released the
// draft.
func (f *files) free(dir *local.Dir) {
	f.removeTemporary()
	if f.installedCopy != nil {
		_ = dir.Files.Release(f.installedCopy) // the file was only read
	}
	if f.readHandle != nil {
		_ = f.readHandle.Close() // the file was only read
	}
}

// Install turns the verified draft into the local copy of its path. The caller holds the path lock. The error is
// source.ErrReplaced if the draft was retired.
func (d *Draft) Install(ctx context.Context) (*local.Entry, error) {
	stopCopyTimer := d.table.Dir.Disk.StartCopyTimer(func() { d.update(func() { d.isDiskLagging = true }) })
	defer stopCopyTimer()
	// Readers continue during the flush. If the flush fails, they finish from the in-memory write queue.
	err := d.files.staged.Flush(ctx)
	if err != nil {
		if ctx.Err() == nil {
			d.table.Dir.ErrorCounts.IOErrors.Add(1)
		}
		d.Retire()
		return nil, err
	}
	// A second file handle lets the readers finish, even if the installation is slow or fails.
	var readHandle vfs.File
	if d.HasReaders() || d.table.Dir.Disk.IsAsync() { // a new reader may arrive until the state changes below
		readHandle, _ = d.files.staged.Reopen() // on failure, readers use the installed copy or the remote
	}
	var md local.Metadata
	d.update(func() {
		d.files.readHandle = readHandle
		if !d.isUsable() {
			err = cmp.Or(d.failure, source.ErrReplaced)
			return
		}
		d.setState(stateInstalling)
		md = local.MetadataOf(&d.object)
		md.Sums = d.content.sums
	})
	if err != nil {
		return nil, err
	}
	e, err := d.files.staged.Install(ctx, md)
	if errors.Is(err, local.ErrRevoked) {
		err = source.ErrReplaced
	}
	d.files.reservation.Release()
	// Open the copy while the path lock is still held, so that the readers can finish even if the next operation
	// replaces the copy.
	var opened *local.OpenFile
	var openErr error
	if err == nil && readHandle == nil && d.HasReaders() {
		opened, openErr = d.table.Dir.Open(ctx, d.path, e)
	}
	d.update(func() {
		d.files.installedCopy = opened
		if opened == nil && readHandle == nil {
			d.failure = cmp.Or(err, openErr)
			d.setState(stateFailed)
			return
		}
		d.setState(stateInstalled)
	})
	d.Retire()
	return e, err
}

// maxCheckedRead is the maximum length of one readChecked call, in bytes. Such a read still fits a pooled buffer
// after it is extended to piece boundaries.
const maxCheckedRead = source.CopyBufferSize - 2*local.PieceSize

// readChecked fills p from the draft's file, which must hold those bytes. It verifies them against the checksums
// that were computed on arrival. To do so, it also reads the other written bytes of the 4 KiB pieces that p
// touches.
func (d *Draft) readChecked(file io.ReaderAt, p []byte, at int64) error {
	d.mu.Lock()
	around := Span{at, at + int64(len(p))}.alignToPieces(d.object.Meta.Size)
	present := d.content.present.intersect(around)
	residue := d.content.sums.PieceSums(around.From, around.To)
	d.mu.Unlock()
	buffer := d.table.buffer()
	defer d.table.buffers.Put(buffer)
	for _, span := range present {
		data := (*buffer)[span.From-around.From : span.To-around.From]
		n, err := file.ReadAt(data, span.From)
		if n < len(data) {
			return cmp.Or(err, io.ErrUnexpectedEOF)
		}
		first := int((span.From - around.From) / local.PieceSize)
		for i, contribution := range d.content.sums.Contributions(data, span.From) {
			residue[first+i] ^= contribution
		}
	}
	if slices.Max(residue) != 0 {
		return local.ErrTempFileCorrupt
	}
	copy(p, (*buffer)[at-around.From:])
	return nil
}

// forEachBuffer reads a byte range of the draft's file, and calls visit with one buffer of data at a time.
func (d *Draft) forEachBuffer(bytes Span, visit func([]byte)) error {
	buffer := d.table.buffer()
	defer d.table.buffers.Put(buffer)
	for at := bytes.From; at < bytes.To; at += source.CopyBufferSize {
		p := (*buffer)[:min(source.CopyBufferSize, bytes.To-at)]
		if _, err := (draftFile{d}).ReadAt(p, at); err != nil {
			return err
		}
		visit(p)
	}
	return nil
}

// draftFile is an io.ReaderAt over a draft's temporary file that verifies no checksums. It reports failures as disk
// errors (local.Error).
type draftFile struct{ d *Draft }

func (f draftFile) ReadAt(p []byte, at int64) (int, error) {
	n, err := f.d.files.staged.Writer.ReadAt(p, at)
	if n == len(p) {
		return n, nil
	}
	return n, local.WrapError("read the temporary file", f.d.path, cmp.Or(err, io.ErrUnexpectedEOF))
}
