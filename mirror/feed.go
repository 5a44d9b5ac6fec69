package mirror

import (
	"cmp"
	"context"
	"hash/crc32"
	"slices"
	"time"

	"github.com/stardustdb/stardust/mirror/internal/local"
)

// followTimeout is how long one waits for the next bytes of another's feed, before asking the
// remote oneself.
const followTimeout = time.Second

// A feed is one GET that writes into a draft; see draft.go. One goroutine writes through it. The
// mutex of the draft guards the fields that others look at.
type feed struct {
	d       *draft
	bytes   span
	at      int64 // the next byte that it brings
	running bool
	// silent says that a follower has waited for it in vain, so that no other does.
	silent bool

	// The feed of a read runs only as long, and as fast, as its followers want; see feed_read.go.
	// cancel is nil for that of a download.
	cancel   context.CancelFunc
	answered bool // the remote has answered its GET
	hurried  int  // downloads that follow it

	// Only the writer uses these.
	blockSum   uint32 // of the block at at, so far
	wroteBlock bool   // all of that block so far
	skipped    bool   // bytes that another feed had claimed
}

// addFeed announces a GET of some bytes. The caller ends the feed. d.mu is held.
func (d *draft) addFeed(bytes span) *feed {
	f := &feed{d: d, bytes: bytes, at: bytes.from, running: true}
	d.feeds = append(d.feeds, f)
	return f
}

// end says that the feed brings no more. f may be nil.
func (f *feed) end() {
	if f == nil {
		return
	}
	f.d.change(func() {
		f.running = false
		f.d.feeds = slices.DeleteFunc(f.d.feeds, func(other *feed) bool { return other == f })
	})
}

// broke records the error with which the feed's GET has ended early.
func (f *feed) broke(ctx context.Context, err error) {
	if ctx.Err() == nil && !isChanged(err) {
		f.d.change(func() { f.d.feedFailure = err })
	}
}

// stop ends the GET of a read's feed. d.mu is held.
func (f *feed) stop() {
	if f.cancel != nil {
		f.cancel()
		f.bytes.to = f.at
	}
}

// brings reports whether the feed is still to bring the byte at an offset. d.mu is held.
func (f *feed) brings(at int64) bool { return f.running && f.at <= at && at < f.bytes.to }

// feedNear returns the feed that is nearest to bringing the byte at an offset, if it has at most
// lead bytes to go. d.mu is held.
func (d *draft) feedNear(at, lead int64, eligible func(*feed) bool) (nearest *feed) {
	for _, f := range d.feeds {
		if f.brings(at) && at-f.at <= lead && !f.silent && eligible(f) && (nearest == nil || f.at >= nearest.at) {
			nearest = f
		}
	}
	return nearest
}

// unfed returns the first bytes of wanted that are not claimed, up to where an eligible feed
// stands. d.mu is held.
func (d *draft) unfed(wanted span, eligible func(*feed) bool) span {
	gap := d.present.gap(wanted.from, wanted.to)
	for _, f := range d.feeds {
		if f.at > gap.from && f.brings(f.at) && !f.silent && eligible(f) {
			gap.to = min(gap.to, f.at)
		}
	}
	return gap
}

// awaitProgress waits until the feed has moved or ended, or the byte at an offset is present. Unless
// the feed is the caller's own, it is marked as silent if that takes too long.
func (f *feed) awaitProgress(ctx context.Context, at int64, own bool) {
	d := f.d
	d.mu.Lock()
	before := f.at
	d.mu.Unlock()
	limit := followTimeout
	switch {
	case own:
		limit = 0
	case before == f.bytes.from:
		limit = answerTimeout
	}
	moved := d.await(ctx, limit, func() bool {
		return f.at != before || !f.brings(at) || d.present.skip(at) > at || d.state != draftOpen
	})
	if !moved && ctx.Err() == nil {
		d.change(func() { f.silent = true })
	}
}

// write writes the feed's next bytes, except those that the draft has already. It writes block by
// block, which keeps the bytes in the core's cache between their checksum and the write. After an
// error the draft has failed.
func (f *feed) write(p []byte) error {
	for len(p) > 0 {
		n := min(int64(len(p)), local.BlockSize-f.at%local.BlockSize)
		if err := f.writeInBlock(p[:n]); err != nil {
			f.d.fail(err)
			return err
		}
		p = p[n:]
	}
	return nil
}

func (f *feed) writeInBlock(p []byte) error {
	d, piece := f.d, span{f.at, f.at + int64(len(p))}
	gaps, err := f.claim(piece)
	if err != nil {
		return err
	}
	for _, gap := range gaps {
		if err := d.staged.Write(p[gap.from-piece.from:gap.to-piece.from], gap.from); err != nil {
			return err
		}
	}
	if piece.from%local.BlockSize == 0 {
		f.blockSum, f.wroteBlock = 0, true
	}
	if len(gaps) != 1 || gaps[0] != piece {
		f.wroteBlock, f.skipped = false, true
	}
	f.blockSum = crc32.Update(f.blockSum, local.Castagnoli(), p)
	d.change(func() {
		for _, gap := range gaps {
			d.present.add(gap)
		}
		if f.wroteBlock && (piece.to%local.BlockSize == 0 || piece.to == d.object.Meta.Size) {
			d.blocks[piece.from/local.BlockSize] = f.blockSum
		}
		f.at, f.silent = piece.to, false
	})
	return nil
}

// claim returns the parts of a piece that the feed is to write, and reserves room for them.
func (f *feed) claim(piece span) (gaps []span, err error) {
	d := f.d
	d.mu.Lock()
	if d.state == draftFailed {
		defer d.mu.Unlock()
		return nil, cmp.Or(d.failure, errReplaced)
	}
	for gap := d.claimed.gap(piece.from, piece.to); gap.from < gap.to; gap = d.claimed.gap(gap.to, piece.to) {
		gaps = append(gaps, gap)
	}
	d.claimed.add(piece)
	d.fedByReads = d.fedByReads || f.cancel != nil && len(gaps) > 0
	var total int64
	for _, claimed := range d.claimed {
		total += claimed.to - claimed.from
	}
	d.mu.Unlock()
	if !d.room.growTo(total) {
		return nil, &NotLocal{d.path}
	}
	return gaps, nil
}
