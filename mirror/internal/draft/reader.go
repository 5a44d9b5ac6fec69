package draft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/source"
	"github.com/stardustdb/stardust/objectstore"
)

const (
	// maxLead is how far a read may be ahead of a feed, in bytes, and wait for it. A shorter read
	// waits for no more bytes than it wants itself.
	maxLead = 2 << 20
	// MinFeed is the length of the shortest range that a read writes into a draft, in bytes.
	MinFeed = 256 << 10
)

// Reader is the Body of a read from a draft. It goes on in the remote where the
// draft is of no help. CloseAfter may be called during a Read.
type Reader struct {
	d      *Draft
	ctx    context.Context //nolint:containedctx // that of the Get whose body this is
	cancel context.CancelFunc
	bytes  Span
	// resumed says that it stands in for a damaged copy; see [Table.Resume].
	resumed bool

	// The mutex of the draft guards these.
	at     int64
	feed   *Feed      // the one that it follows; may be nil
	own    *Feed      // the last one that it started; may be nil
	handed source.Get // the GET of that, once it has it back

	// busy has an element while the fields below are in use, which may last for a remote call.
	busy     chan struct{}
	resets   int // of the draft when its file was first read; -1 before
	remote   source.Reader
	left     bool // the draft is released
	lost     bool // because it could not be used
	closed   bool
	replaced bool // the remote no longer has the version
}

// newReader returns a reader of some bytes of the draft, which is open. It is a user of the draft
// until it is closed. d.mu is held.
func (d *Draft) newReader(ctx context.Context, bytes Span, extensions objectstore.Extensions) *Reader {
	ctx, cancel := context.WithCancel(ctx)
	version := source.Version{Remote: d.table.Remote, Object: d.object.Meta, Extensions: extensions}
	r := &Reader{
		d: d, ctx: ctx, cancel: cancel, bytes: bytes, at: bytes.From, resets: -1, busy: make(chan struct{}, 1),
		remote: source.Reader{Version: version, End: bytes.To},
	}
	d.readers = append(d.readers, r)
	d.table.share(d)
	return r
}

func leadOf(bytes Span) int64 { return min(maxLead, bytes.To-bytes.From) }

func anyFeed(*Feed) bool { return true }

func (r *Reader) Read(p []byte) (int, error) {
	r.busy <- struct{}{}
	defer func() { <-r.busy }()
	if r.closed {
		return 0, ErrClosedBody
	}
	if len(p) == 0 {
		return 0, nil
	}
	n, err := r.read(p[:min(int64(len(p)), r.bytes.To-r.at)])
	if err == nil && r.at+int64(n) == r.remote.Object.Size && !r.left {
		err = r.awaitVerdict()
	}
	if err != nil {
		return 0, r.d.table.ReadError(r.d.path, err)
	}
	if n == 0 && r.at == r.bytes.To {
		return 0, io.EOF
	}
	r.d.change(func() { r.at += int64(n) })
	return n, nil
}

// read reads the next bytes, from the file once they are there.
func (r *Reader) read(p []byte) (int, error) {
	d := r.d
	for len(p) > 0 {
		if r.left {
			return r.readRemote(p)
		}
		if !d.await(r.ctx, 0, func() bool { return !d.willBeInstalledSoon() }) || r.ctx.Err() != nil {
			return 0, r.ctx.Err()
		}
		d.mu.Lock()
		state, resets, present := d.state, d.content.resets, r.available()
		d.mu.Unlock()
		switch {
		case r.resets >= 0 && resets != r.resets:
			return 0, r.broken(ErrTakenBack)
		case present == 0 && state != open:
			r.goOnAlone()
		case present == 0:
			r.awaitBytes()
		default:
			p := p[:min(int64(len(p)), present, maxChecked)]
			if r.readFile(p, state, resets) {
				return len(p), nil
			}
		}
	}
	return 0, nil
}

// available returns how many of the next bytes can be read from a file. The owner of a feed reads a failed
// draft up to where its GET stands. d.mu is held.
func (r *Reader) available() int64 {
	d := r.d
	owns := r.feed != nil && r.feed.owner == r
	keepsBytes := d.state == failed && owns && sparesBytes(d.failure)
	switch {
	case d.state == failed && !keepsBytes, d.state == installing && d.files.spare == nil:
		return 0
	default:
		return d.content.present.skip(r.at) - r.at
	}
}

// readFile fills p from the draft as it was found, and reports whether that worked.
func (r *Reader) readFile(p []byte, state state, resets int) bool {
	d := r.d
	if state == installed && d.files.copy != nil {
		damage := d.table.Dir.Files.Read(d.files.copy, p, r.at)
		if damage != nil {
			d.table.Damaged(d.path, d.files.copy.Entry, damage)
			r.remote.Cause = local.Fail("read the local copy", d.path, damage)
			r.giveUpDraft()
			return false
		}
		return true
	}
	var file io.ReaderAt = d.files.staged.W
	if state == installing || state == installed {
		file = d.files.spare
	}
	err := d.readChecked(file, p, r.at)
	if d.holds(func() bool { return d.content.resets != resets || err != nil && d.state != state }) {
		return false // the caller looks again
	}
	if err != nil {
		r.remote.Cause = local.Fail("read the temporary file", d.path, err)
		if errors.Is(err, local.ErrChanged) {
			d.Fail(r.remote.Cause)
		}
		r.giveUpDraft()
		return false
	}
	r.resets = resets
	return true
}

// awaitBytes waits for a feed to get further towards the next byte. If there is none, it starts
// one, or goes on alone where that would be of no use.
func (r *Reader) awaitBytes() {
	d := r.d
	var f *Feed
	var own, arrived bool
	d.change(func() {
		arrived = d.state != open || d.content.present.skip(r.at) > r.at
		if !arrived && !d.lagging && !r.replaced && !r.handed.IsOpen() {
			f = r.chooseFeed()
			own = f == r.own
		}
	})
	switch {
	case arrived:
	case f == nil:
		r.goOnAlone()
	default:
		f.awaitProgress(r.ctx, r.at, own)
	}
}

// awaitVerdict holds back the object's last bytes until their feed has ended, which may show that
// they are wrong. A read of the whole object waits for its checksum too.
func (r *Reader) awaitVerdict() error {
	d, size := r.d, r.remote.Object.Size
	d.await(r.ctx, followTimeout, func() bool {
		if d.state > installing || d.lagging && d.content.verified {
			return true
		}
		ending := slices.ContainsFunc(d.feeds, func(f *Feed) bool { return f.at == size })
		whole := r.bytes.From == 0 && (d.downloaded || len(d.feeds) > 0)
		return !ending && !whole
	})
	if d.holds(func() bool { return d.content.resets != max(r.resets, 0) }) && (r.resets >= 0 || size == 0) {
		return r.broken(ErrTakenBack)
	}
	return r.ctx.Err()
}

// broken returns the error of a body that cannot go on, as if its own connection had broken.
func (r *Reader) broken(reason error) error {
	r.d.mu.Lock()
	defer r.d.mu.Unlock()
	return objectstore.Transient(fmt.Errorf("%w: %w", reason, cmp.Or(r.d.failure, r.d.feedFailure, io.ErrUnexpectedEOF)), 0)
}

func (r *Reader) readRemote(p []byte) (int, error) {
	n, err := r.remote.Read(r.ctx, p, r.at)
	if n > 0 {
		return n, nil // the next read makes another GET, and meets the error if it lasts
	}
	return 0, err
}

// giveUpDraft makes the reader go on in the remote.
func (r *Reader) giveUpDraft() {
	r.leave()
	r.remote.SkipTo(r.at)
	r.d.mu.Lock()
	defer r.d.mu.Unlock()
	r.lost = r.d.retired
	if r.remote.Cause == nil && !errors.Is(r.d.failure, source.ErrReplaced) {
		r.remote.Cause = r.d.failure
	}
	r.remote.Cause = cmp.Or(r.remote.Cause, r.d.feedFailure)
}

// leave ends the use of the draft.
func (r *Reader) leave() {
	if r.left {
		return
	}
	r.left = true
	d := r.d
	d.change(func() {
		d.worthKeeping = d.worthKeeping || r.at == r.bytes.To
		d.readers = slices.DeleteFunc(d.readers, func(other *Reader) bool { return other == r })
		r.follow(nil)
	})
	if r.handed.IsOpen() {
		r.remote.Adopt(r.handed)
	}
	d.table.Release(d)
}

// CloseAfter closes the reader. It first calls a function, if the bytes that were read may become
// part of a copy.
func (r *Reader) CloseAfter(keepable func()) {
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
	r.remote.Close()
}
