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

// Pace is how a feed's owner steers [Feed.Copy].
type Pace struct {
	// Wait runs before each read of the GET. Its error ends the copy.
	Wait func() error
	// Received is told of the bytes of each read.
	Received func(n int64)
	// Outwait runs when a write meets a stalled disk, and reports whether to try it again. May be nil.
	Outwait func() bool
	// LeaveCRC leaves the CRC to the driver, which checks a whole answer that is read to its end.
	LeaveCRC bool
}

// feedSums are the checksums of what a feed has brought.
type feedSums struct {
	md5 md5Prefix
	// skipped says that another feed had claimed some bytes, so the file may differ from what was summed.
	skipped bool
}

// Copy copies the GET into the draft, up to an offset. The error is a [BrokenError], that of
// pace.Wait, or why the draft has failed.
func (f *Feed) Copy(ctx context.Context, to int64, pace Pace) error {
	buffer := f.d.table.buffer()
	defer f.d.table.buffers.Put(buffer)
	want := f.d.expectation()
	if f.at == 0 && want.md5 != "" && !want.inspected {
		f.sums.md5.hash = md5.New()
	}
	copied := summed{Span: Span{f.at, to}}
	for more := true; more; more = f.at < to {
		p, err := f.receive(ctx, (*buffer)[:min(source.CopySize-f.at%source.CopySize, to-f.at)], to, pace)
		// A download writes even these, to tell whether the same wrong bytes come again.
		if f.ofRead() && err != nil && f.get.At == to {
			return err
		}
		if err := f.write(p, pace); err != nil {
			f.unwritten = bytes.Clone(p)
			return err
		}
		if err != nil {
			return err
		}
		if !pace.LeaveCRC {
			copied.crc = want.kind.Update(copied.crc, p)
		}
		if f.sums.md5.hash != nil {
			f.sums.md5.hash.Write(p)
			f.sums.md5.length = f.at
		}
	}
	f.d.change(func() {
		switch {
		case f.sums.skipped || !want.kind.Known():
		case !pace.LeaveCRC:
			f.d.content.crcs = append(f.d.content.crcs, copied)
		case f.get.Whole && to == want.size:
			f.d.content.verified = true
		}
	})
	return nil
}

// receive reads from the GET, and returns what has come before an error. A download that nobody
// reads fills the buffer, which saves writes.
func (f *Feed) receive(ctx context.Context, buffer []byte, to int64, pace Pace) ([]byte, error) {
	have := 0
	for {
		err := cmp.Or(pace.Wait(), ctx.Err()) // a Body need not look at its context
		if err != nil {
			return buffer[:have], err
		}
		n, err := f.get.ReadToEnd(buffer[have:])
		have += n
		pace.Received(int64(n))
		if err != nil {
			return buffer[:have], f.broke(ctx, err, f.get.At == to)
		}
		if have == len(buffer) || f.ofRead() || f.d.IsRead() {
			return buffer[:have], nil
		}
	}
}

// leaveMD5 gives the draft the MD5 of the bytes that the feed has written. d.mu is held.
func (f *Feed) leaveMD5() {
	if f.sums.md5.length > 0 && !f.sums.skipped {
		f.d.content.md5 = f.sums.md5
	}
	f.sums.md5 = md5Prefix{}
}

// write writes the feed's next bytes, except those that the draft has already. After an error the
// draft has failed.
func (f *Feed) write(p []byte, pace Pace) error {
	if len(p) == 0 {
		return nil
	}
	d, piece := f.d, Span{f.at, f.at + int64(len(p))}
	gaps, err := f.claim(piece)
	shares := make([][]uint32, len(gaps))
	for i := 0; err == nil && i < len(gaps); i++ {
		data := p[gaps[i].From-piece.From : gaps[i].To-piece.From]
		shares[i] = d.content.sums.Shares(data, gaps[i].From)
		err = d.store(data, gaps[i].From)
		for errors.Is(err, stall.ErrStalled) && !errors.Is(err, stall.ErrNotCreated) && pace.Outwait != nil && pace.Outwait() {
			err = d.store(data, gaps[i].From) // the late write has the same bytes
		}
	}
	if err != nil {
		d.Fail(err)
		return err
	}
	f.sums.skipped = f.sums.skipped || len(gaps) != 1 || gaps[0] != piece
	lagging := d.IsRead() && d.files.staged.CheckPace() != nil
	d.change(func() {
		if len(gaps) > 0 { // or the draft may be complete, and its installation late
			d.lagging = lagging
		}
		for i, gap := range gaps {
			d.content.present.add(gap)
			d.content.sums.Add(shares[i], gap.From)
		}
		f.at, f.silent = piece.To, false
		f.stopIfUnfollowed()
	})
	return nil
}

// readerPoll is how often a feed that waits for the disk looks whether a reader has come.
const readerPoll = 50 * time.Millisecond

// store writes to the draft's file. Only for readers does it run ahead of the disk, which takes memory.
func (d *Draft) store(p []byte, at int64) error {
	err := d.files.staged.Write(p, at)
	for err == nil && !d.IsRead() {
		ctx, cancel := context.WithTimeout(context.Background(), readerPoll)
		err := d.files.staged.Flush(ctx)
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
	}
	return err
}

// claim returns the parts of a piece that the feed is to write, and reserves room for them.
func (f *Feed) claim(piece Span) ([]Span, error) {
	d := f.d
	d.mu.Lock()
	if d.state == failed {
		defer d.mu.Unlock()
		return nil, cmp.Or(d.failure, source.ErrReplaced)
	}
	gaps, total := d.content.claim(piece, f.ofRead())
	d.mu.Unlock()
	if !d.files.room.GrowTo(total) {
		return nil, ErrNotKept
	}
	return gaps, nil
}
