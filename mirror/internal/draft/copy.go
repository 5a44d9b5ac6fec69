package draft

import (
	"cmp"
	"context"
	"crypto/md5"
	"hash/crc32"

	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/source"
)

// Pace is how a feed's owner steers [Feed.Copy].
type Pace struct {
	// Wait runs before each read of the GET. Its error ends the copy.
	Wait func() error
	// Received is told of the bytes of each read.
	Received func(n int64)
	// LeaveCRC leaves the CRC to the driver, which checks a whole answer that is read to its end.
	LeaveCRC bool
}

// feedSums are the checksums of what a feed has brought.
type feedSums struct {
	block      uint32 // of the current block, so far
	wroteBlock bool   // all of that block so far
	md5        md5Prefix
	// skipped says that another feed had claimed some bytes, so the file may differ from what was summed.
	skipped bool
}

// Copy copies the GET into the draft, up to an offset. The error is a [BrokenError], that of
// pace.Wait, or why the draft has failed.
func (f *Feed) Copy(ctx context.Context, to int64, pace Pace) error {
	buffer := f.d.table.buffer()
	defer f.d.table.buffers.Put(buffer)
	want := f.d.expectation()
	if f.at == 0 && want.md5 != "" {
		f.sums.md5.hash = md5.New()
	}
	copied := summed{Span: Span{f.at, to}}
	for more := true; more; more = f.at < to {
		p, err := f.receive(ctx, (*buffer)[:min(source.CopySize-f.at%source.CopySize, to-f.at)], to, pace)
		// A download writes even these, to tell whether the same wrong bytes come again.
		if f.ofRead() && err != nil && f.get.At == to {
			return err
		}
		if err := f.write(p); err != nil {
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

// write writes the feed's next bytes, except those that the draft has already. It writes block by
// block, which keeps the bytes in the core's cache between their checksum and the write. After an
// error the draft has failed.
func (f *Feed) write(p []byte) error {
	for len(p) > 0 {
		n := min(int64(len(p)), local.BlockSize-f.at%local.BlockSize)
		if err := f.writeInBlock(p[:n]); err != nil {
			f.d.Fail(err)
			return err
		}
		p = p[n:]
	}
	return nil
}

func (f *Feed) writeInBlock(p []byte) error {
	d, sums, piece := f.d, &f.sums, Span{f.at, f.at + int64(len(p))}
	gaps, err := f.claim(piece)
	if err != nil {
		return err
	}
	for _, gap := range gaps {
		if err := d.files.staged.Write(p[gap.From-piece.From:gap.To-piece.From], gap.From); err != nil {
			return err
		}
	}
	if piece.From%local.BlockSize == 0 {
		sums.block, sums.wroteBlock = 0, true
	}
	if len(gaps) != 1 || gaps[0] != piece {
		sums.wroteBlock, sums.skipped = false, true
	}
	sums.block = crc32.Update(sums.block, local.Castagnoli(), p)
	d.change(func() {
		for _, gap := range gaps {
			d.content.present.add(gap)
		}
		if sums.wroteBlock && (piece.To%local.BlockSize == 0 || piece.To == d.object.Meta.Size) {
			d.content.noteBlock(piece.From/local.BlockSize, sums.block)
		}
		f.at, f.silent = piece.To, false
		f.stopIfUnfollowed()
	})
	return nil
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
