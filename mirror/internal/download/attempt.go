package download

import (
	"context"
	"errors"
	"fmt"

	"github.com/stardustdb/stardust/internal/store/retry"
	"github.com/stardustdb/stardust/internal/store/s3pass"
	"github.com/stardustdb/stardust/mirror/internal/draft"
	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/source"
	"github.com/stardustdb/stardust/objectstore"
)

const (
	// maxRangedAttempts is how often a download restarts because the object changed before it stops using ranged
	// GETs. maxObjectChanges is how many such restarts are allowed before the download fails.
	maxRangedAttempts = 3
	maxObjectChanges  = 10
	// maxIdenticalCorruptions is how often in a row the same corrupt bytes must arrive for the download to conclude
	// that the object is damaged in the remote, and not by the network.
	maxIdenticalCorruptions = 3
	// DetachedRetries is how often a detached download is retried while the remote has never responded. It is also
	// how often any download is retried without progress before it is reported as failing.
	DetachedRetries = 3
)

// ErrDamagedRemote reports that the same corrupt bytes have arrived several times, so the object is damaged in the
// remote.
var ErrDamagedRemote = errors.New("the remote's object is damaged, and must be written again")

// download completes the draft of a flight's object and installs it. It retries after transient errors, and resumes
// after interruptions. It restarts if the object changes, so a copy never mixes versions. It never installs a copy
// whose length or checksum differs from what the remote announced.
func (d *Queue) download(ctx context.Context, f *Flight) (e *local.Entry, err error) {
	defer func() { d.OnCopyEnded(f.path, f.size.Load(), err) }()
	if err := d.checkFreeSpace(ctx, f); err != nil {
		return nil, err
	}
	if f.isForced() {
		d.Drafts.Retire(f.path)
	}
	changes, retries := 0, 0
	var damage corruptionCounter
	for {
		e, err := d.attempt(ctx, f, changes < maxRangedAttempts, &retries)
		if err == nil {
			return e, nil
		}
		if errors.Is(err, source.ErrReplaced) {
			err = &draft.StartOverError{Cause: err, ObjectChanged: true}
		}
		var again *draft.StartOverError
		switch {
		case errors.Is(err, objectstore.ErrNotFound) && f.shouldRetryNotFound():
		case !errors.As(err, &again):
			return nil, err
		case again.ObjectChanged:
			if f.receivedBytes.Load() > 0 {
				retries = 0
			}
			changes++
			if changes > maxObjectChanges {
				return nil, fmt.Errorf("the object changed %d times during its download; mirrored paths must be written once: %w", changes, again.Cause)
			}
		case damage.count(again.CorruptBlockSums) == maxIdenticalCorruptions:
			return nil, objectstore.NonRetryable(fmt.Errorf("%w: %w", ErrDamagedRemote, again.Cause))
		default:
			if err := d.backOff(ctx, f, &retries, again.Cause); err != nil {
				return nil, err
			}
		}
		f.receivedBytes.Store(0)
	}
}

// checkFreeSpace returns a disk error if the flight's object did not fit on the disk last time, and still would
// not. The check costs a HEAD, but avoids a download that fills the disk and then fails.
func (d *Queue) checkFreeSpace(ctx context.Context, f *Flight) error {
	if !d.Dir.NoSpace.Contains(f.path) {
		return nil
	}
	object, err := source.Head(ctx, d.Remote, f.path, objectstore.Extensions{}, d.StallTimeout)
	if err != nil {
		return nil // the download will get the same error, and handles it
	}
	f.size.Store(object.Meta.Size)
	return d.Dir.ProbeSpace(ctx, f.path, object.Meta.Size)
}

// attempt downloads the bytes that the path's draft lacks, verifies the draft, and installs it.
func (d *Queue) attempt(ctx context.Context, f *Flight, ranged bool, retries *int) (*local.Entry, error) {
	var front worker
	target, err := d.openDraft(ctx, f, &front, ranged)
	for ; err != nil; target, err = d.openDraft(ctx, f, &front, ranged) {
		_, again := errors.AsType[*draft.StartOverError](err)
		if again || errors.Is(err, source.ErrReplaced) {
			return nil, err
		}
		if err := d.backOff(ctx, f, retries, err); err != nil {
			return nil, err
		}
	}
	defer d.Drafts.Release(target)
	defer target.SetDownloading(false)
	defer target.Retire()
	f.activeDraft.Store(target)
	err = d.newTransfer(f, target, ranged).run(ctx, &front)
	f.endAttempt()
	front.close()
	switch {
	case err == nil:
		return target.Install(ctx)
	case ctx.Err() != nil:
		target.StartReaderFeeds()
	case local.IsDiskError(err):
		target.Fail(err)
	}
	return nil, err
}

// openDraft returns the path's draft, open and with the object's full metadata. If reads have already begun a
// draft, the download continues it. Otherwise openDraft sends a GET of the whole object, and stores its feed in
// front. The caller must release the draft.
func (d *Queue) openDraft(ctx context.Context, f *Flight, front *worker, ranged bool) (_ *draft.Draft, err error) {
	need := draft.NeedOwnGet
	if ranged {
		need = draft.NeedOpenDraft
	}
	target, isLeader := d.Drafts.Join(ctx, f.path, need)
	canResume, hasFullMetadata := target.ResumeState()
	switch {
	case isLeader || !ranged || !canResume:
		front.feed, err = d.getWhole(ctx, f, target)
	case !hasFullMetadata:
		err = d.fetchChecksum(ctx, f, target)
	}
	if err == nil && ctx.Err() != nil {
		target.Retire() // waiting reads must not follow a canceled GET
	}
	target.SetDownloading(err == nil)
	if isLeader {
		target.EndPendingGet(ctx)
	}
	if err != nil {
		d.Drafts.Release(target)
		return nil, err
	}
	return target, nil
}

// getWhole sends a GET of the whole object, begins the draft with the response, and returns the GET as a feed.
func (d *Queue) getWhole(ctx context.Context, f *Flight, target *draft.Draft) (*draft.Feed, error) {
	var get source.Get
	result, err := get.Open(ctx, d.Remote, f.path, &objectstore.GetOptions{Extensions: d.extensions()}, d.StallTimeout)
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
	return target.AdoptGet(get), nil
}

// fetchChecksum sends a HEAD for the object's checksum. A draft that ranged reads have begun lacks the checksum,
// since ranged responses do not include it.
func (d *Queue) fetchChecksum(ctx context.Context, f *Flight, target *draft.Draft) error {
	result, err := source.Head(ctx, d.Remote, f.path, objectstore.WithExtension(d.extensions(), s3pass.AskChecksum{}), d.StallTimeout)
	if err != nil {
		return err
	}
	return target.Begin(ctx, result, true)
}

// backOff sleeps before the retry of a remote call that failed with err. If the call must not be retried, it
// returns the error to report.
func (d *Queue) backOff(ctx context.Context, f *Flight, retries *int, err error) error {
	if local.IsDiskError(err) || errors.Is(err, draft.ErrNotKept) {
		return err
	}
	if *retries >= DetachedRetries && ctx.Err() == nil {
		if d.DetachAll && f.size.Load() < 0 && !f.isForced() {
			return err // no bytes are lost by failing, and there may be no caller left to cancel the download
		}
		d.OnFailing(f.path, err)
	}
	delay, final := d.Retry.Delay(ctx, retries, err)
	if final != nil {
		return final
	}
	if f.holdsSlot && (d.DetachAll || f.isDetached()) {
		defer d.releaseSlotForBackoff(ctx)()
	}
	if err := d.Retry.Clock.Sleep(ctx, delay); err != nil {
		return err
	}
	f.recordRetry(err)
	return nil
}

// extensions returns the extensions for a download's GETs. For detached downloads they turn off the retries of a
// wrapped retrying store, which would back off while the download holds its slot.
func (d *Queue) extensions() (e objectstore.Extensions) {
	if d.DetachAll {
		e = objectstore.WithExtension(e, retry.Once{})
	}
	return e
}
