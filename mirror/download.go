package mirror

import (
	"context"
	"errors"
	"fmt"

	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/retry"
)

const (
	// maxRanged is how often a download starts over because the object changed,
	// before it stops using ranges; maxChanges, before it fails.
	maxRanged  = 3
	maxChanges = 10
	// maxSameDamage is how often in a row the same wrong bytes may arrive. Then it is not
	// the network that damages them.
	maxSameDamage = 3
	// detachedRetries is how often a detached download is retried before its first byte, and
	// how often any is retried without progress before it counts as failing.
	detachedRetries = 3
)

var errDamagedRemote = errors.New("the remote's object is damaged, and must be written again")

// startOverError says that a download must begin again from the first byte.
type startOverError struct {
	cause   error
	changed bool // the object changed, so there is nothing to wait for
	// wrong are the block checksums of an object that arrived whole, and fails its CRC.
	wrong []uint32
}

func (s *startOverError) Error() string { return "download must start over: " + s.cause.Error() }
func (s *startOverError) Unwrap() error { return s.cause }

// download completes the draft of a flight's object and installs it. It retries after transient
// errors, resumes after interruptions, and starts over when the object changes meanwhile: the copy
// never mixes versions. A copy that does not have the length or the checksum that the remote
// promised is never installed.
func (d *downloader) download(ctx context.Context, f *flight) (e *local.Entry, err error) {
	defer func() { d.m.noteOutcome(f.path, f.size.Load(), err) }()
	if err := d.m.checkRoom(ctx, f); err != nil {
		return nil, err
	}
	if f.replaces() {
		d.m.drafts.retire(f.path)
	}
	changes, retries := 0, 0
	var damage repeatedDamage
	for {
		e, err := d.attempt(ctx, f, changes < maxRanged, &retries)
		if err == nil {
			return e, nil
		}
		if errors.Is(err, errReplaced) {
			err = &startOverError{cause: err, changed: true}
		}
		var again *startOverError
		switch {
		case errors.Is(err, objectstore.ErrNotFound) && f.askAgain():
		case !errors.As(err, &again):
			return nil, err
		case again.changed:
			if f.received.Load() > 0 {
				retries = 0
			}
			changes++
			if changes > maxChanges {
				return nil, fmt.Errorf("the object changed %d times during its download; mirrored paths must be written once: %w", changes, again.cause)
			}
		case damage.count(again.wrong) == maxSameDamage:
			return nil, objectstore.NonRetryable(fmt.Errorf("%w: %w", errDamagedRemote, again.cause))
		default:
			if err := d.pause(ctx, f, &retries, again.cause); err != nil {
				return nil, err
			}
		}
		f.received.Store(0)
	}
}

// attempt downloads what the path's draft lacks, checks it and installs it.
func (d *downloader) attempt(ctx context.Context, f *flight, ranged bool, retries *int) (*local.Entry, error) {
	var front worker
	defer front.close()
	draft, err := d.open(ctx, f, &front, ranged)
	for ; err != nil; draft, err = d.open(ctx, f, &front, ranged) {
		if _, again := errors.AsType[*startOverError](err); again || errors.Is(err, errReplaced) {
			return nil, err
		}
		if err := d.pause(ctx, f, retries, err); err != nil {
			return nil, err
		}
	}
	defer d.m.drafts.release(draft)
	defer draft.change(func() { draft.downloaded = false })
	defer draft.retire()
	err = d.newTransfer(f, draft, ranged).run(ctx, &front)
	front.close()
	switch {
	case err == nil:
		return draft.install(ctx)
	case ctx.Err() != nil:
		draft.handOver()
	case isLocalFailure(err):
		draft.fail(err)
	}
	return nil, err
}

// open returns the path's draft, open and described. If reads have begun one, the download goes on
// with that. Otherwise front is a GET of the whole object. The caller releases the draft.
func (d *downloader) open(ctx context.Context, f *flight, front *worker, ranged bool) (*draft, error) {
	begun := func(draft *draft) bool { return ranged && draft.usable() }
	draft, lead := d.m.drafts.join(ctx, f.path, begun)
	var err error
	switch {
	case lead || !draft.holds(func() bool { return begun(draft) }):
		err = d.getWhole(ctx, f, draft, front)
	case !draft.holds(func() bool { return draft.described }):
		err = d.describe(ctx, draft)
	}
	if err == nil {
		draft.change(func() { draft.downloaded = true })
	}
	if lead {
		draft.answered(ctx)
	}
	if err != nil {
		front.close()
		d.m.drafts.release(draft)
		return nil, err
	}
	return draft, nil
}

// getWhole makes front a GET of the whole object, which feeds the draft.
func (d *downloader) getWhole(ctx context.Context, f *flight, draft *draft, front *worker) error {
	result, err := front.open(ctx, d.remote, f.path, &objectstore.GetOptions{Extensions: d.extensions()}, d.stall)
	if err != nil {
		return err
	}
	size := result.Meta.Size
	f.size.Store(size)
	if size < 0 || result.Start != 0 || result.End != size || result.Body == nil {
		return fmt.Errorf("remote answered bytes %d to %d of %d for the whole object", result.Start, result.End, size)
	}
	if err := draft.begin(ctx, result, true); err != nil {
		return err
	}
	draft.change(func() { front.feed = draft.addFeed(span{0, size}) })
	return nil
}

// describe asks for the checksum of a draft that ranges have begun, whose answers have none.
func (d *downloader) describe(ctx context.Context, draft *draft) error {
	result, err := d.m.headOnce(ctx, draft.path, objectstore.WithExtension(d.extensions(), objectstore.AskChecksum{}))
	if err != nil {
		return err
	}
	return draft.begin(ctx, result, true)
}

// pause waits before the retry of a remote call that failed with err.
func (d *downloader) pause(ctx context.Context, f *flight, retries *int, err error) error {
	if isLocalFailure(err) || isNotLocal(err) {
		return err
	}
	if *retries >= detachedRetries && ctx.Err() == nil {
		if d.detach && f.size.Load() < 0 && !f.replaces() {
			return err // nothing is lost, and nobody may be left to end it
		}
		d.keeper.failed(f.path, err)
	}
	delay, final := d.retry.delay(ctx, retries, err)
	if final != nil {
		return final
	}
	if d.detach && f.slotted {
		defer d.rest(ctx)()
	}
	if err := d.retry.clock.Sleep(ctx, delay); err != nil {
		return err
	}
	f.retrying(*retries, err)
	return nil
}

// extensions are those of a download's GETs. A retry decorator below would back off with the slot held.
func (d *downloader) extensions() (e objectstore.Extensions) {
	if d.detach {
		e = objectstore.WithExtension(e, retry.Once{})
	}
	return e
}
