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
	// maxFeedDistance is how many bytes a feed may be behind a read's position for the read to wait for that feed.
	// A shorter read waits for at most as many bytes as it has requested.
	maxFeedDistance = 2 << 20
	// MinFeedSize is the length in bytes of the shortest range that is worth a feed in an object of any size.
	MinFeedSize = 256 << 10
)

// Reader is the Body of a read that is served from a draft. It falls back to the remote when the draft cannot
// supply the bytes. CloseAfter may be called during a Read.
type Reader struct {
	d      *Draft
	ctx    context.Context //nolint:containedctx // the context of the Get that returned this body
	cancel context.CancelFunc
	span   Span
	// isResumed is true if [Table.Resume] created the reader to continue a read of a damaged copy.
	isResumed bool
	// isShortRange is true if the reader has sent its own GET for less than MinFeedSize bytes. Asking for the
	// object's CRC would take another request, which would double the time of such a read.
	isShortRange bool

	// Draft.mu guards the fields in this group.
	offset      int64
	feed        *Feed      // the feed that the reader is following; may be nil
	ownFeed     *Feed      // the last feed that the reader started; may be nil
	returnedGet source.Get // the GET of ownFeed, once the reader has taken it back

	// readLock is a mutex in the form of a channel, and guards the fields below. It may be held during a remote
	// call.
	readLock        chan struct{}
	resetCount      int // the draft's resetCount at the first file read; -1 until then
	remote          source.Reader
	hasLeftDraft    bool // the reader has released the draft
	wasDraftRetired bool // the draft was retired when the reader switched to the remote
	closed          bool
	isVersionGone   bool // the object has been overwritten or deleted in the remote
}

// newReader returns a reader of a byte range of the draft, which must be open. The reader counts as a user of the
// draft until it is closed. d.mu is held.
func (d *Draft) newReader(ctx context.Context, bytes Span, extensions objectstore.Extensions) *Reader {
	ctx, cancel := context.WithCancel(ctx)
	version := source.Version{Remote: d.table.Remote, Object: d.object.Meta, Extensions: extensions}
	r := &Reader{
		d: d, ctx: ctx, cancel: cancel, span: bytes, offset: bytes.From, resetCount: -1, readLock: make(chan struct{}, 1),
		remote: source.Reader{Version: version, End: bytes.To},
	}
	d.readers = append(d.readers, r)
	d.table.addUser(d)
	return r
}

// feedDistanceLimit returns how many bytes a feed may be behind for a read of this range to wait for the feed.
func feedDistanceLimit(bytes Span) int64 { return min(maxFeedDistance, bytes.To-bytes.From) }

// anyFeed is the filter for nearestFeed and firstUncoveredGap that accepts every feed.
func anyFeed(*Feed) bool { return true }

func (r *Reader) Read(p []byte) (int, error) {
	r.readLock <- struct{}{}
	defer func() { <-r.readLock }()
	if r.closed {
		return 0, ErrClosedBody
	}
	if len(p) == 0 {
		return 0, nil
	}
	n, err := r.read(p[:min(int64(len(p)), r.span.To-r.offset)])
	if err == nil && r.offset+int64(n) == r.remote.Object.Size {
		err = r.awaitVerification()
	}
	if err != nil {
		return 0, r.d.table.WrapReadError(r.d.path, err)
	}
	if n == 0 && r.offset == r.span.To {
		return 0, io.EOF
	}
	r.d.update(func() { r.offset += int64(n) })
	return n, nil
}

// read reads the next bytes from the draft's file, waiting for a feed if necessary, or from the remote if the
// reader has left the draft.
func (r *Reader) read(p []byte) (int, error) {
	d := r.d
	for len(p) > 0 {
		if r.hasLeftDraft {
			return r.readRemote(p)
		}
		if !d.await(r.ctx, 0, func() bool { return !d.willBeInstalledSoon() }) || r.ctx.Err() != nil {
			return 0, r.ctx.Err()
		}
		d.mu.Lock()
		state, resets, present := d.state, d.content.resetCount, r.availableBytes()
		d.mu.Unlock()
		switch {
		case r.resetCount >= 0 && resets != r.resetCount:
			return 0, r.connectionError(ErrRolledBack)
		case present == 0 && state != stateOpen:
			r.continueWithoutDisk()
		case present == 0:
			r.awaitBytes()
		default:
			p := p[:min(int64(len(p)), present, maxCheckedRead)]
			if r.readFile(p, state, resets) {
				return len(p), nil
			}
		}
	}
	return 0, nil
}

// availableBytes returns how many of the reader's next bytes can be read from a local file now. If the draft has failed
// but its bytes are valid, the owner of a feed may still read what is already written. d.mu is held.
func (r *Reader) availableBytes() int64 {
	d := r.d
	owns := r.feed != nil && r.feed.owner == r
	keepsBytes := d.state == stateFailed && owns && leavesBytesValid(d.failure)
	switch {
	case d.state == stateFailed && !keepsBytes, d.state == stateInstalling && d.files.readHandle == nil:
		return 0
	default:
		return d.content.present.firstMissing(r.offset) - r.offset
	}
}

// readFile fills p from the draft's file, and reports whether it succeeded. state and resets are the draft's state
// and reset count as the caller last saw them.
func (r *Reader) readFile(p []byte, state state, resets int) bool {
	d := r.d
	if state == stateInstalled && d.files.installedCopy != nil {
		damage := d.table.Dir.Files.Read(d.files.installedCopy, p, r.offset)
		if damage != nil {
			d.table.OnDamaged(d.path, d.files.installedCopy.Entry, damage)
			r.remote.Cause = local.WrapError("read the local copy", d.path, damage)
			r.switchToRemote()
			return false
		}
		return true
	}
	var file io.ReaderAt = d.files.staged.Writer
	if state == stateInstalling || state == stateInstalled {
		file = d.files.readHandle
	}
	err := d.readChecked(file, p, r.offset)
	if d.checkUnderLock(func() bool { return d.content.resetCount != resets || err != nil && d.state != state }) {
		return false // the draft has changed, so the caller retries
	}
	if err != nil {
		r.remote.Cause = local.WrapError("read the temporary file", d.path, err)
		if errors.Is(err, local.ErrTempFileCorrupt) {
			d.Fail(r.remote.Cause)
		}
		r.switchToRemote()
		return false
	}
	r.resetCount = resets
	return true
}

// awaitBytes waits for a feed to advance towards the reader's next byte. If no feed is close, it starts a feed, or
// bypasses the draft where a new feed would not help.
func (r *Reader) awaitBytes() {
	d := r.d
	var f *Feed
	var own, arrived bool
	d.update(func() {
		arrived = d.state != stateOpen || d.content.present.firstMissing(r.offset) > r.offset
		if !arrived && !d.isDiskLagging && !r.isVersionGone && !r.returnedGet.IsOpen() {
			f = r.chooseFeed()
			own = f == r.ownFeed
		}
	})
	switch {
	case arrived:
	case f == nil:
		r.continueWithoutDisk()
	default:
		f.awaitProgress(r.ctx, r.offset, own)
	}
}

// connectionError returns the error for a read that cannot continue. The error is transient, as if the read's own
// connection had broken.
func (r *Reader) connectionError(reason error) error {
	r.d.mu.Lock()
	defer r.d.mu.Unlock()
	return objectstore.Transient(fmt.Errorf("%w: %w", reason, cmp.Or(r.d.failure, r.d.feedFailure, io.ErrUnexpectedEOF)), 0)
}

func (r *Reader) readRemote(p []byte) (int, error) {
	n, err := r.remote.Read(r.ctx, p, r.offset)
	if n > 0 {
		// Drop the error. The next read sends a new GET, and gets the error again if it persists.
		return n, nil
	}
	return 0, err
}

// switchToRemote releases the draft, and makes all further reads go to the remote.
func (r *Reader) switchToRemote() {
	r.leaveDraft()
	r.remote.SkipTo(r.offset)
	r.d.mu.Lock()
	defer r.d.mu.Unlock()
	r.wasDraftRetired = r.d.isRetired
	if r.remote.Cause == nil && !errors.Is(r.d.failure, source.ErrReplaced) {
		r.remote.Cause = r.d.failure
	}
	r.remote.Cause = cmp.Or(r.remote.Cause, r.d.feedFailure)
}

// leaveDraft unregisters the reader from the draft and releases the draft. A second call does nothing.
func (r *Reader) leaveDraft() {
	if r.hasLeftDraft {
		return
	}
	r.hasLeftDraft = true
	d := r.d
	d.update(func() {
		d.hasCompletedRead = d.hasCompletedRead || r.offset == r.span.To
		d.readers = slices.DeleteFunc(d.readers, func(other *Reader) bool { return other == r })
		r.follow(nil)
	})
	if r.returnedGet.IsOpen() {
		r.remote.AdoptGet(r.returnedGet)
	}
	d.table.Release(d)
}

// CloseAfter closes the reader. It first calls ifCacheable if the bytes that were read may still become part of a
// local copy.
func (r *Reader) CloseAfter(ifCacheable func()) {
	r.cancel()
	r.readLock <- struct{}{}
	defer func() { <-r.readLock }()
	if r.closed {
		return
	}
	r.closed = true
	if !r.wasDraftRetired && (r.hasLeftDraft || r.d.checkUnderLock(r.d.isUsable)) {
		ifCacheable()
	}
	r.leaveDraft()
	r.remote.Close()
}
