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

// files are what a draft has on the disk.
type files struct {
	room   Reservation
	staged *local.Staged
	// Once the draft is installed, its readers finish in the spare: a second handle of the temporary file.
	// The copy is opened only if there is no spare, since it would give them a new disk timeout.
	copy  *local.OpenFile
	spare vfs.File
	// removing has an element while the temporary file is being removed.
	removing chan struct{}
}

// removeTemporary removes the temporary file, unless it was installed. Nobody writes to it any more.
// The last user and the table's Close may both call it.
func (f *files) removeTemporary() {
	f.removing <- struct{}{}
	defer func() { <-f.removing }()
	if f.staged != nil {
		f.staged.Discard()
	}
	f.room.Release()
}

// free gives everything back, after the last user.
func (f *files) free(dir *local.Dir) {
	f.removeTemporary()
	if f.copy != nil {
		_ = dir.Files.Release(f.copy) // it was only read
	}
	if f.spare != nil {
		_ = f.spare.Close() // likewise
	}
}

// Install makes the verified draft the local copy. The path's turn is held. The error is
// source.ErrReplaced if the draft was retired.
func (d *Draft) Install(ctx context.Context) (*local.Entry, error) {
	endTrail := d.table.Dir.Disk.Trail(func() { d.change(func() { d.lagging = true }) })
	defer endTrail()
	// Readers go on meanwhile, and finish from the queue if it cannot be written.
	err := d.files.staged.Flush(ctx)
	if err != nil {
		if ctx.Err() == nil {
			d.table.Dir.Tally.Errors.Add(1)
		}
		d.Retire()
		return nil, err
	}
	// This lets the readers finish, even if the copy is installed slowly or not at all.
	var spare vfs.File
	if d.IsRead() || d.table.Dir.Disk.Trails() { // a reader may come until the next step
		spare, _ = d.files.staged.Reopen() // without it they go on in the copy, or in the remote
	}
	var md local.Metadata
	d.change(func() {
		d.files.spare = spare
		if !d.usable() {
			err = cmp.Or(d.failure, source.ErrReplaced)
			return
		}
		d.enter(installing)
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
	d.files.room.Release()
	// Opened within the turn, the copy lets its readers finish whatever is written next.
	var opened *local.OpenFile
	var unopened error
	if err == nil && spare == nil && d.IsRead() {
		opened, unopened = d.table.Dir.Open(ctx, d.path, e)
	}
	d.change(func() {
		d.files.copy = opened
		if opened == nil && spare == nil {
			d.failure = cmp.Or(err, unopened)
			d.enter(failed)
			return
		}
		d.enter(installed)
	})
	d.Retire()
	return e, err
}

// maxChecked is the most that readChecked reads, in bytes: with the pieces around them, they fit a buffer.
const maxChecked = source.CopySize - 2*local.PieceSize

// readChecked fills p with present bytes from the draft's file, and checks them by the sums of their
// arrival. It reads the other present bytes of their pieces too.
func (d *Draft) readChecked(file io.ReaderAt, p []byte, at int64) error {
	d.mu.Lock()
	around := Span{at, at + int64(len(p))}.wholePieces(d.object.Meta.Size)
	present := d.content.present.within(around)
	unexplained := d.content.sums.Of(around.From, around.To)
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
		for i, share := range d.content.sums.Shares(data, span.From) {
			unexplained[first+i] ^= share
		}
	}
	if slices.Max(unexplained) != 0 {
		return local.ErrChanged
	}
	copy(p, (*buffer)[at-around.From:])
	return nil
}

// scan shows present bytes to a function, piece by piece.
func (d *Draft) scan(bytes Span, see func([]byte)) error {
	buffer := d.table.buffer()
	defer d.table.buffers.Put(buffer)
	for at := bytes.From; at < bytes.To; at += source.CopySize {
		p := (*buffer)[:min(source.CopySize, bytes.To-at)]
		if _, err := (draftFile{d}).ReadAt(p, at); err != nil {
			return err
		}
		see(p)
	}
	return nil
}

// draftFile reads the present bytes of a draft, unchecked. Its errors are those of the disk.
type draftFile struct{ d *Draft }

func (f draftFile) ReadAt(p []byte, at int64) (int, error) {
	n, err := f.d.files.staged.W.ReadAt(p, at)
	if n == len(p) {
		return n, nil
	}
	return n, local.Fail("read the temporary file", f.d.path, cmp.Or(err, io.ErrUnexpectedEOF))
}
