package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/objectstore"
)

const (
	// maxLead is how far a read may be ahead of a feed, in bytes, and wait for it. A shorter read
	// waits for no more bytes than it wants itself.
	maxLead = 2 << 20
	// minFeed is the length of the shortest range that a read writes into a draft, in bytes.
	minFeed = 256 << 10
)

// draftReader is the Body of a read from a draft; see draft.go. It goes on in the remote where the
// draft is of no help. Close may be called during a Read.
type draftReader struct {
	d      *draft
	ctx    context.Context //nolint:containedctx // that of the Get whose body this is
	cancel context.CancelFunc
	bytes  span

	// The mutex of the draft guards these.
	at   int64
	feed *feed // the one that it follows; may be nil
	own  *feed // the last one that it started; may be nil

	// busy has an element while the fields below are in use, which may last for a remote call.
	busy   chan struct{}
	resets int // of the draft when its file was first read; -1 before
	remote remoteReader
	left   bool // the draft is released
	lost   bool // because it could not be used
	closed bool
}

// newReader returns a reader of some bytes of the draft, which is open. It is a user of the draft
// until it is closed. d.mu is held.
func (d *draft) newReader(ctx context.Context, bytes span, extensions objectstore.Extensions) *draftReader {
	ctx, cancel := context.WithCancel(ctx)
	r := &draftReader{
		d: d, ctx: ctx, cancel: cancel, bytes: bytes, at: bytes.from, resets: -1, busy: make(chan struct{}, 1),
		remote: remoteReader{m: d.m, object: d.object.Meta, end: bytes.to, extensions: extensions},
	}
	d.readers = append(d.readers, r)
	d.m.drafts.share(d)
	return r
}

// offers reports whether the first of some bytes is present or about to come. d.mu is held.
func (d *draft) offers(bytes span) bool {
	return d.usable() && (d.complete() || d.present.skip(bytes.from) > bytes.from || d.feedNear(bytes.from, leadOf(bytes), anyFeed) != nil)
}

func leadOf(bytes span) int64 { return min(maxLead, bytes.to-bytes.from) }

func anyFeed(*feed) bool { return true }

func (r *draftReader) Read(p []byte) (int, error) {
	r.busy <- struct{}{}
	defer func() { <-r.busy }()
	if r.closed {
		return 0, errClosedBody
	}
	if len(p) == 0 {
		return 0, nil
	}
	n, err := r.read(p[:min(int64(len(p)), r.bytes.to-r.at)])
	if err == nil && r.at+int64(n) == r.remote.object.Size && !r.left {
		err = r.awaitVerdict()
	}
	if err != nil {
		return 0, r.d.m.fail("read", r.d.path, err)
	}
	if n == 0 && r.at == r.bytes.to {
		return 0, io.EOF
	}
	r.d.change(func() { r.at += int64(n) })
	return n, nil
}

// read reads the next bytes, from the file once they are there.
func (r *draftReader) read(p []byte) (int, error) {
	d := r.d
	for len(p) > 0 {
		if r.left {
			return r.readRemote(p)
		}
		if !d.await(r.ctx, 0, func() bool { return d.state != draftInstalling }) || r.ctx.Err() != nil {
			return 0, r.ctx.Err()
		}
		d.mu.Lock()
		state, resets, present := d.state, d.resets, d.present.skip(r.at)-r.at
		d.mu.Unlock()
		switch {
		case r.resets >= 0 && resets != r.resets:
			return 0, r.broken(errTakenBack)
		case state == draftFailed:
			r.giveUpDraft()
		case present == 0:
			r.awaitBytes()
		default:
			p := p[:min(int64(len(p)), present)]
			if r.readFile(p, state, resets) {
				return len(p), nil
			}
		}
	}
	return 0, nil
}

// readFile fills p from the draft as it was found, and reports whether that worked.
func (r *draftReader) readFile(p []byte, state draftState, resets int) bool {
	d := r.d
	if state == draftInstalled && d.copy != nil {
		if damage := d.m.readCopy(d.copy, p, r.at); damage != nil {
			d.m.dropDamaged(d.path, d.copy.Entry, damage)
			r.remote.cause = local.Fail("read the local copy", d.path, damage)
			r.giveUpDraft()
			return false
		}
		return true
	}
	var file io.ReaderAt = d.staged.W
	if state == draftInstalled {
		file = d.spare
	}
	n, err := file.ReadAt(p, r.at)
	if d.holds(func() bool { return d.resets != resets || n < len(p) && d.state != state }) {
		return false // the caller looks again
	}
	if n < len(p) {
		r.remote.cause = local.Fail("read the temporary file", d.path, err)
		r.giveUpDraft()
		return false
	}
	r.resets = resets
	return true
}

// awaitBytes waits for a feed to get further towards the next byte. If there is none, it starts
// one, or gives up the draft where that would be of no use.
func (r *draftReader) awaitBytes() {
	d := r.d
	var f *feed
	var own, arrived bool
	d.change(func() {
		arrived = d.state != draftOpen || d.present.skip(r.at) > r.at
		if !arrived {
			f = r.chooseFeed()
			own = f == r.own
		}
	})
	switch {
	case arrived:
	case f == nil:
		r.giveUpDraft()
	default:
		f.awaitProgress(r.ctx, r.at, own)
	}
}

// chooseFeed has the reader follow a feed that brings its next byte, and returns it. d.mu is held.
func (r *draftReader) chooseFeed() *feed {
	d := r.d
	if f := r.feed; f != nil && f.brings(r.at) && (f == r.own || !f.silent) {
		return f
	}
	r.follow(d.feedNear(r.at, leadOf(r.bytes), anyFeed))
	ownFailed := r.own != nil && !r.own.running && r.own.at < r.own.bytes.to
	if r.feed == nil && !ownFailed && !d.retired && r.bytes.to-r.bytes.from >= min(minFeed, d.object.Meta.Size) {
		r.startFeed(d.unfed(span{r.at, r.bytes.to}, anyFeed))
	}
	return r.feed
}

// startFeed starts a GET of some bytes and follows it. d.mu is held.
func (r *draftReader) startFeed(bytes span) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(r.ctx))
	r.d.startFeed(ctx, cancel, r, bytes, source{})
}

// follow changes the feed that the reader follows; f may be nil. d.mu is held.
func (r *draftReader) follow(f *feed) {
	before := r.feed
	r.feed = f
	if before != nil {
		before.stopIfUnfollowed()
	}
}

// awaitVerdict holds back the object's last bytes until their feed has ended, which may show that
// they are wrong. A read of the whole object waits for its checksum too.
func (r *draftReader) awaitVerdict() error {
	d, size := r.d, r.remote.object.Size
	d.await(r.ctx, followTimeout, func() bool {
		if d.state > draftInstalling {
			return true
		}
		ending := slices.ContainsFunc(d.feeds, func(f *feed) bool { return f.at == size })
		whole := r.bytes.from == 0 && (d.downloaded || len(d.feeds) > 0)
		return !ending && !whole
	})
	if d.holds(func() bool { return d.resets != max(r.resets, 0) }) && (r.resets >= 0 || size == 0) {
		return r.broken(errTakenBack)
	}
	return r.ctx.Err()
}

// broken returns the error of a body that cannot go on, as if its own connection had broken.
func (r *draftReader) broken(reason error) error {
	r.d.mu.Lock()
	defer r.d.mu.Unlock()
	return objectstore.Transient(fmt.Errorf("%w: %w", reason, cmp.Or(r.d.failure, io.ErrUnexpectedEOF)), 0)
}

func (r *draftReader) readRemote(p []byte) (int, error) {
	n, err := r.remote.read(r.ctx, p, r.at)
	if n > 0 {
		return n, nil // the next read makes another GET, and meets the error if it lasts
	}
	return 0, err
}

// giveUpDraft makes the reader go on in the remote.
func (r *draftReader) giveUpDraft() {
	r.leave()
	r.d.mu.Lock()
	defer r.d.mu.Unlock()
	r.lost = r.d.retired
	if r.remote.cause == nil && !errors.Is(r.d.failure, errReplaced) {
		r.remote.cause = r.d.failure
	}
	r.remote.cause = cmp.Or(r.remote.cause, r.d.feedFailure)
}

// leave ends the use of the draft.
func (r *draftReader) leave() {
	if r.left {
		return
	}
	r.left = true
	d := r.d
	d.change(func() {
		d.worthKeeping = d.worthKeeping || r.at == r.bytes.to
		d.readers = slices.DeleteFunc(d.readers, func(other *draftReader) bool { return other == r })
		r.follow(nil)
	})
	d.m.drafts.release(d)
}

// closeAfter closes the reader. It first calls a function, if the bytes that were read may become
// part of a copy.
func (r *draftReader) closeAfter(keepable func()) {
	r.cancel()
	r.busy <- struct{}{}
	defer func() { <-r.busy }()
	if r.closed {
		return
	}
	r.closed = true
	if !r.lost && (r.left || r.d.holds(r.d.usable)) {
		keepable()
	}
	r.leave()
	r.remote.close()
}

// handOver gives the readers feeds of their own, because the download that they follow stops. Called
// before its turn ends, it lets them finish the version that they began, whatever is written next.
func (d *draft) handOver() {
	var started []*feed
	d.change(func() {
		for _, r := range d.readers {
			rest := span{d.present.skip(r.at), r.bytes.to}
			covers := func(f *feed) bool { return f != nil && f.brings(rest.from) && f.bytes.to >= rest.to }
			if d.state != draftOpen || rest.from >= rest.to || covers(r.feed) {
				continue
			}
			if i := slices.IndexFunc(started, covers); i >= 0 {
				r.follow(started[i])
				continue
			}
			r.startFeed(rest)
			started = append(started, r.feed)
		}
	})
	d.await(context.Background(), followTimeout, func() bool {
		return !slices.ContainsFunc(started, func(f *feed) bool { return f.running && !f.answered })
	})
}
