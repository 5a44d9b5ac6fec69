package draft

import (
	"cmp"
	"errors"
	"slices"

	"github.com/stardustdb/stardust/internal/store/s3pass"
	"github.com/stardustdb/stardust/mirror/internal/source"
	"github.com/stardustdb/stardust/objectstore"
)

// A draft can be checked only once it is complete, and by then a reader has passed on most of its bytes. All that is
// left is to fail the read. So the object's last bytes are withheld, in these steps:
//
//  1. Any reader waits briefly for the feed or the download that is about to finish the draft. That is usually all.
//  2. A reader of the whole object then verifies the draft itself, because the download may be waiting for a slot.
//  3. If that check is inconclusive, the reader waits until the download has read the object again. If nothing will
//     settle the mismatch, the read fails.

// awaitVerification returns an error if the object's last bytes must not be passed on.
func (r *Reader) awaitVerification() error {
	d, isEmpty := r.d, r.remote.Object.Size == 0
	if !r.hasLeftDraft && !r.isShortRange {
		r.awaitEndOfTransfer()
	}
	if r.resetCount < 0 && !isEmpty { // no byte has come from the temporary file
		return r.ctx.Err()
	}
	var err error
	if r.span.From == 0 {
		err = r.awaitVerdict()
	}
	if d.checkUnderLock(func() bool { return d.content.resetCount != max(r.resetCount, 0) }) {
		return r.connectionError(ErrRolledBack)
	}
	return cmp.Or(r.ctx.Err(), err)
}

// awaitEndOfTransfer is step 1. The end of a GET may reveal corruption.
func (r *Reader) awaitEndOfTransfer() {
	d, size := r.d, r.remote.Object.Size
	d.await(r.ctx, followTimeout, func() bool {
		if d.state > stateInstalling || d.isDiskLagging && d.content.isVerified {
			return true
		}
		ending := slices.ContainsFunc(d.feeds, func(f *Feed) bool { return f.offset == size })
		whole := r.span.From == 0 && (d.isDownloading || len(d.feeds) > 0)
		return !ending && !whole
	})
}

// awaitVerdict is steps 2 and 3. A check that the disk or the remote prevents says nothing of the bytes, and is no
// error.
func (r *Reader) awaitVerdict() error {
	d := r.d
	isUndecided := func() bool { return d.state == stateOpen && d.hasAllBytes() && !d.content.isVerified }
	if !r.hasLeftDraft && d.checkUnderLock(isUndecided) {
		r.askForChecksum()
		wrong, isWrong := errors.AsType[*StartOverError](d.Verify(r.ctx))
		if isWrong {
			return objectstore.Transient(wrong.Cause, 0)
		}
	}
	d.await(r.ctx, 0, func() bool {
		awaitsDownload := slices.ContainsFunc(d.feeds, func(f *Feed) bool { return f.offset == f.span.To }) // see finishDraft
		isBeingSettled := d.content.mismatch != nil && (d.isDownloading || awaitsDownload)
		return !isUndecided() || !d.isVerifying && !isBeingSettled
	})
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.content.mismatch != nil {
		return objectstore.Transient(d.content.mismatch, 0)
	}
	return nil
}

// askForChecksum sends a HEAD for the object's CRC if only ranged responses, which lack it, have been seen.
func (r *Reader) askForChecksum() {
	d := r.d
	if r.isShortRange || d.checkUnderLock(func() bool { return d.hasFullMetadata }) {
		return
	}
	extensions := objectstore.WithExtension(r.remote.Extensions, s3pass.AskChecksum{})
	result, err := source.Head(r.ctx, d.table.Remote, d.path, extensions, responseTimeout)
	if err == nil {
		_ = d.Begin(r.ctx, result, true) // it ignores the CRC of another version
	}
}
