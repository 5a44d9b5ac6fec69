package draft

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"errors"
	"time"

	"github.com/stardustdb/stardust/mirror/internal/source"
	"github.com/stardustdb/stardust/mirror/internal/stall"
)

// CopyOptions lets the caller of [Feed.Copy] throttle and observe the copy.
type CopyOptions struct {
	// BeforeRead runs before each read of the GET's body, and may block. If it returns an error, the copy ends.
	BeforeRead func() error
	// OnReceived is called with the byte count of each read of the GET's body.
	OnReceived func(n int64)
	// RetryAfterStall runs when a write fails on a stalled disk, and reports whether to retry the write. It may be
	// nil.
	RetryAfterStall func() bool
	// DriverChecksCRC makes Copy skip computing the CRC. The store's driver verifies the CRC of a whole-object
	// response that is read to its end.
	DriverChecksCRC bool
}

// feedSums holds the running checksum of the bytes that one feed has received.
type feedSums struct {
	md5 md5Prefix
	// hasSkippedBytes is true if another feed had already claimed some of the received bytes. The file may then
	// differ from the bytes that this feed has hashed.
	hasSkippedBytes bool
}

// Copy copies the body of the feed's GET into the draft, up to the object offset to. The error is a
// [GetFailedError], the error of options.BeforeRead, or the cause of the draft's failure.
func (f *Feed) Copy(ctx context.Context, to int64, options CopyOptions) error {
	buffer := f.d.table.buffer()
	defer f.d.table.buffers.Put(buffer)
	want := f.d.expectedChecksums()
	if f.offset == 0 && want.md5 != "" && !want.canInspect {
		f.sums.md5.hash = md5.New()
	}
	copied := spanCRC{Span: Span{f.offset, to}}
	for more := true; more; more = f.offset < to {
		if !f.get.IsOpen() && f.get.Offset < f.get.End {
			return &GetFailedError{Cause: ErrHungUp}
		}
		p, err := f.receive(ctx, (*buffer)[:min(source.CopyBufferSize-f.offset%source.CopyBufferSize, to-f.offset)], to, options)
		// The GET may have failed after its last byte, as with a checksum mismatch. A read's feed drops those final
		// bytes. A download writes them, to detect whether the same corrupt bytes arrive again.
		if f.belongsToRead() && err != nil && f.get.Offset == to {
			return err
		}
		if err := f.write(p, options); err != nil {
			f.unwritten = bytes.Clone(p)
			return err
		}
		if err != nil {
			return err
		}
		if !options.DriverChecksCRC {
			copied.crc = want.kind.Update(copied.crc, p)
		}
		if f.sums.md5.hash != nil {
			f.sums.md5.hash.Write(p)
			f.sums.md5.length = f.offset
		}
	}
	f.d.update(func() {
		switch {
		case f.sums.hasSkippedBytes || !want.kind.Known():
		case !options.DriverChecksCRC:
			f.d.content.crcs = append(f.d.content.crcs, copied)
		case f.get.IsWholeObject && to == want.size:
			f.d.content.isVerified = true
		}
	})
	return nil
}

// receive reads from the GET into buffer. After an error it also returns the bytes received so far. A download
// whose draft has no readers fills the whole buffer, which saves disk writes.
func (f *Feed) receive(ctx context.Context, buffer []byte, to int64, options CopyOptions) ([]byte, error) {
	have := 0
	for {
		err := cmp.Or(options.BeforeRead(), ctx.Err()) // a Body is not required to check its context
		if err != nil {
			return buffer[:have], err
		}
		n, err := f.get.ReadAndCheckEnd(buffer[have:])
		have += n
		options.OnReceived(int64(n))
		if err != nil {
			return buffer[:have], f.recordGetFailure(ctx, err, f.get.Offset == to)
		}
		if have == len(buffer) || f.belongsToRead() || f.d.HasReaders() {
			return buffer[:have], nil
		}
	}
}

// moveMD5ToDraft hands the draft the running MD5 of the bytes that the feed has written, for Verify to continue.
// d.mu is held.
func (f *Feed) moveMD5ToDraft() {
	if f.sums.md5.length > 0 && !f.sums.hasSkippedBytes {
		f.d.content.md5 = f.sums.md5
	}
	f.sums.md5 = md5Prefix{}
}

// write writes the feed's next bytes to the draft's file, skipping bytes that another feed has claimed. An error
// also fails the draft.
func (f *Feed) write(p []byte, options CopyOptions) error {
	if len(p) == 0 {
		return nil
	}
	d, piece := f.d, Span{f.offset, f.offset + int64(len(p))}
	gaps, err := f.claim(piece)
	contributions := make([][]uint32, len(gaps))
	for i := 0; err == nil && i < len(gaps); i++ {
		data := p[gaps[i].From-piece.From : gaps[i].To-piece.From]
		contributions[i] = d.content.sums.Contributions(data, gaps[i].From)
		err = d.writeFile(data, gaps[i].From)
		for errors.Is(err, stall.ErrStalled) && !errors.Is(err, stall.ErrNotCreated) && options.RetryAfterStall != nil && options.RetryAfterStall() {
			err = d.writeFile(data, gaps[i].From) // safe, since the timed-out write has the same bytes
		}
	}
	if err != nil {
		d.Fail(err)
		return err
	}
	f.sums.hasSkippedBytes = f.sums.hasSkippedBytes || len(gaps) != 1 || gaps[0] != piece
	lagging := d.HasReaders() && d.files.staged.CheckDiskSpeed() != nil
	d.update(func() {
		// Update the flag only after a real write. The draft may already be complete, and a slow installation may
		// have set the flag.
		if len(gaps) > 0 {
			d.isDiskLagging = lagging
		}
		for i, gap := range gaps {
			d.content.present.add(gap)
			d.content.sums.Add(contributions[i], gap.From)
		}
		f.offset, f.isUnresponsive = piece.To, false
		f.stopIfUnfollowed()
	})
	return nil
}

// readerPollInterval is how often a feed that is waiting for the disk checks whether the draft has gained a reader.
const readerPollInterval = 50 * time.Millisecond

// writeFile writes p to the draft's temporary file. It waits for the disk unless the draft has readers, because
// running ahead of the disk costs memory.
func (d *Draft) writeFile(p []byte, at int64) error {
	err := d.files.staged.Write(p, at)
	for err == nil && !d.HasReaders() {
		ctx, cancel := context.WithTimeout(context.Background(), readerPollInterval)
		err := d.files.staged.Flush(ctx)
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
	}
	return err
}

// claim returns the ranges of piece that this feed must write, and grows the draft's space reservation to cover
// them.
func (f *Feed) claim(piece Span) ([]Span, error) {
	d := f.d
	d.mu.Lock()
	if d.state == stateFailed {
		defer d.mu.Unlock()
		return nil, cmp.Or(d.failure, source.ErrReplaced)
	}
	gaps, total := d.content.claim(piece, f.belongsToRead())
	d.mu.Unlock()
	if !d.files.reservation.GrowTo(total) {
		return nil, ErrNotKept
	}
	return gaps, nil
}
