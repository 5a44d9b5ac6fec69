package download

import (
	"context"
	"errors"
	"fmt"

	"github.com/stardustdb/stardust/mirror/internal/draft"
	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/source"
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
	// DetachedRetries is how often a detached download is retried before its first byte, and
	// how often any is retried without progress before it counts as failing.
	DetachedRetries = 3
)

// ErrDamagedRemote says that the same wrong bytes have arrived several times.
var ErrDamagedRemote = errors.New("the remote's object is damaged, and must be written again")

// download completes the draft of a flight's object and installs it. It retries after transient
// errors, resumes after interruptions, and starts over when the object changes meanwhile: the copy
// never mixes versions. A copy that does not have the length or the checksum that the remote
// promised is never installed.
func (d *Queue) download(ctx context.Context, f *Flight) (e *local.Entry, err error) {
	defer func() { d.Tried(f.path, f.size.Load(), err) }()
	if err := d.checkRoom(ctx, f); err != nil {
		return nil, err
	}
	if f.replaces() {
		d.Drafts.Retire(f.path)
	}
	changes, retries := 0, 0
	var damage repeatedDamage
	for {
		e, err := d.attempt(ctx, f, changes < maxRanged, &retries)
		if err == nil {
			return e, nil
		}
		if errors.Is(err, source.ErrReplaced) {
			err = &draft.StartOverError{Cause: err, Changed: true}
		}
		var again *draft.StartOverError
		switch {
		case errors.Is(err, objectstore.ErrNotFound) && f.askAgain():
		case !errors.As(err, &again):
			return nil, err
		case again.Changed:
			if f.received.Load() > 0 {
				retries = 0
			}
			changes++
			if changes > maxChanges {
				return nil, fmt.Errorf("the object changed %d times during its download; mirrored paths must be written once: %w", changes, again.Cause)
			}
		case damage.count(again.Wrong) == maxSameDamage:
			return nil, objectstore.NonRetryable(fmt.Errorf("%w: %w", ErrDamagedRemote, again.Cause))
		default:
			if err := d.pause(ctx, f, &retries, again.Cause); err != nil {
				return nil, err
			}
		}
		f.received.Store(0)
	}
}

// checkRoom returns a Local if the object of a flight did not fit last time, and still would not.
// It costs a HEAD, where the download would find out by filling the disk.
func (d *Queue) checkRoom(ctx context.Context, f *Flight) error {
	if !d.Dir.Unfit.Lacked(f.path) {
		return nil
	}
	object, err := source.Head(ctx, d.Remote, f.path, objectstore.Extensions{}, d.Stall)
	if err != nil {
		return nil // the download meets the error too, and knows what to do about it
	}
	f.size.Store(object.Meta.Size)
	return d.Dir.Probe(ctx, f.path, object.Meta.Size)
}

// attempt downloads what the path's draft lacks, checks it and installs it.
func (d *Queue) attempt(ctx context.Context, f *Flight, ranged bool, retries *int) (*local.Entry, error) {
	var front worker
	target, err := d.open(ctx, f, &front, ranged)
	for ; err != nil; target, err = d.open(ctx, f, &front, ranged) {
		_, again := errors.AsType[*draft.StartOverError](err)
		if again || errors.Is(err, source.ErrReplaced) {
			return nil, err
		}
		if err := d.pause(ctx, f, retries, err); err != nil {
			return nil, err
		}
	}
	defer d.Drafts.Release(target)
	defer target.SetDownloading(false)
	defer target.Retire()
	f.target.Store(target)
	err = d.newTransfer(f, target, ranged).run(ctx, &front)
	f.endAttempt()
	front.close()
	switch {
	case err == nil:
		return target.Install(ctx)
	case ctx.Err() != nil:
		target.HandOver()
	case local.IsFailure(err):
		target.Fail(err)
	}
	return nil, err
}

// open returns the path's draft, open and described. If reads have begun one, the download goes on
// with that. Otherwise front is a GET of the whole object. The caller releases the draft.
func (d *Queue) open(ctx context.Context, f *Flight, front *worker, ranged bool) (_ *draft.Draft, err error) {
	need := draft.OwnGet
	if ranged {
		need = draft.Begun
	}
	target, lead := d.Drafts.Join(ctx, f.path, need)
	begun, described := target.Begun()
	switch {
	case lead || !ranged || !begun:
		front.feed, err = d.getWhole(ctx, f, target)
	case !described:
		err = d.describe(ctx, f, target)
	}
	if err == nil && ctx.Err() != nil {
		target.Retire() // the reads that wait must not follow a GET that is canceled
	}
	target.SetDownloading(err == nil)
	if lead {
		target.Answered(ctx)
	}
	if err != nil {
		d.Drafts.Release(target)
		return nil, err
	}
	return target, nil
}

// getWhole makes a GET of the whole object, which feeds the draft.
func (d *Queue) getWhole(ctx context.Context, f *Flight, target *draft.Draft) (*draft.Feed, error) {
	var get source.Get
	result, err := get.Open(ctx, d.Remote, f.path, &objectstore.GetOptions{Extensions: d.extensions()}, d.Stall)
	if err != nil {
		return nil, err
	}
	size := result.Meta.Size
	f.size.Store(size)
	if size < 0 || result.Start != 0 || result.End != size || result.Body == nil {
		get.Close()
		return nil, fmt.Errorf("remote answered bytes %d to %d of %d for the whole object", result.Start, result.End, size)
	}
	if err := target.Begin(ctx, result, true); err != nil {
		get.Close()
		return nil, err
	}
	return target.Adopt(get), nil
}

// describe asks for the checksum of a draft that ranges have begun, whose answers have none.
func (d *Queue) describe(ctx context.Context, f *Flight, target *draft.Draft) error {
	result, err := source.Head(ctx, d.Remote, f.path, objectstore.WithExtension(d.extensions(), objectstore.AskChecksum{}), d.Stall)
	if err != nil {
		return err
	}
	return target.Begin(ctx, result, true)
}

// pause waits before the retry of a remote call that failed with err.
func (d *Queue) pause(ctx context.Context, f *Flight, retries *int, err error) error {
	if local.IsFailure(err) || errors.Is(err, draft.ErrNotKept) {
		return err
	}
	if *retries >= DetachedRetries && ctx.Err() == nil {
		if d.Detach && f.size.Load() < 0 && !f.replaces() {
			return err // nothing is lost, and nobody may be left to end it
		}
		d.Failing(f.path, err)
	}
	delay, final := d.Retry.Delay(ctx, retries, err)
	if final != nil {
		return final
	}
	if f.slotted && (d.Detach || f.isDetached()) {
		defer d.rest(ctx)()
	}
	if err := d.Retry.Clock.Sleep(ctx, delay); err != nil {
		return err
	}
	f.retrying(err)
	return nil
}

// extensions are those of a download's GETs. A retry decorator below would back off with the slot held.
func (d *Queue) extensions() (e objectstore.Extensions) {
	if d.Detach {
		e = objectstore.WithExtension(e, retry.Once{})
	}
	return e
}
