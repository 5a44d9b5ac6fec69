package engine

import (
	"context"
	"errors"

	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// ReserveDiskSpace makes the file's holder reserve disk space for writes that free space, as far as the volume allows;
// see retryWithDiskReserve. The reserve lasts until the holder exits or calls DropDiskReserve. Call ReserveDiskSpace
// periodically to refill the reserve.
func (e *Engine) ReserveDiskSpace() {
	if e.guest != nil {
		e.guest.link.sendOneWay(&message{Op: opReserveDiskSpace})
		return
	}
	e.Container.ReserveDiskSpace()
}

// retryWithDiskReserve calls write, which must be a write that frees space. If the disk is full, it releases the disk
// reserve, the file's free space, SQLite's WAL and the spare pages, and calls write again. If that is not enough, it
// makes the write smaller, and retries after each of two steps. First it deletes the copies of fast commits, which the
// write would otherwise delete all at once. Then it drops the indexes, of which a removal can rewrite a page for each label.
func (e *Engine) retryWithDiskReserve(write func() error) error {
	err := write()
	if !isDiskFull(err) {
		return err
	}
	takeBack, lent := e.Container.ReleaseDiskReserve()
	if lent {
		defer takeBack()
		defer func() { _ = e.emptyWAL() }() // after a failure, the reserve is refilled later
	}
	if err := e.returnUnusedSpace(); err != nil {
		return err
	}
	err = write()
	for _, drop := range []func() bool{e.dropFastCommitCopiesInSteps, e.dropIndexes} {
		if isDiskFull(err) && drop() {
			_ = e.emptyWAL() // as above
			err = write()
		}
	}
	return err
}

// retryWithUnusedSpace calls write. If the disk is full, it gives back the space that the file does not use, and calls
// write again.
func (e *Engine) retryWithUnusedSpace(write func() error) error {
	err := write()
	if !isDiskFull(err) {
		return err
	}
	if err := e.returnUnusedSpace(); err != nil {
		return err
	}
	return write()
}

// returnUnusedSpace gives the file's free space, SQLite's WAL and the spare pages back to the disk, as far as that is
// possible. It fails only if the WAL of an earlier release has more than the file has room for.
func (e *Engine) returnUnusedSpace() error {
	e.returnFreeSpace()
	_, err := e.Catalog.WithEmptyWAL(context.Background(), e.Container.PunchSparePages)
	if isDiskFull(err) {
		return err
	}
	return nil
}

// emptyWAL gives the space of SQLite's WAL back to the disk, unless a reader uses the WAL.
func (e *Engine) emptyWAL() error {
	_, err := e.Catalog.WithEmptyWAL(context.Background(), func() error { return nil })
	return err
}

// returnFreeSpace gives the free ranges of the file back to the disk, as far as that is possible. It needs no commit.
func (e *Engine) returnFreeSpace() {
	_, _ = e.Heap.Learn(), e.Heap.CutEnd()
	for _, hole := range e.Heap.NewHoles() {
		punched, _ := e.Heap.Punch(hole, false)
		if !punched {
			return
		}
	}
}

func isDiskFull(err error) bool { return errors.Is(err, catalog.ErrFull) || system.IsFull(err) }
