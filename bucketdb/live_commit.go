package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/lazy"
	"github.com/stardustdb/stardust/bucketdb/internal/lease"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// A live commit takes effect when the bucket has its batch. The commit queue drives it:
//
//  1. The write's content has gone through the uploader.
//  2. Begin waits until this machine is next, and then keeps the follower from changing the file.
//  3. The queue plans a group of writes in a transaction. Append sends its new rows as a batch.
//  4. The queue commits the transaction. If it does not although the bucket has the batch, Recover applies that.
//  5. End lets the follower go on. After a lost race the queue returns to step 2.
//
// A turn, such as an exclusive transaction, calls Reserve first. Other machines then wait until its commit.

// Reserve implements commit.Upstream.
func (l *live) Reserve(ctx context.Context, wanted func() bool) (release func(), err error) {
	if err := l.reserved.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	if err := l.lease.Acquire(ctx, lease.Term); err != nil {
		l.reserved.Release(1)
		return nil, cmp.Or(ctx.Err(), notWritten(err))
	}
	stop := make(chan struct{})
	go func() {
		defer l.reserved.Release(1) // for which Close waits
		l.lease.Renew(stop, wanted)
	}()
	return func() {
		l.lease.Finish()
		close(stop)
	}, nil
}

// attempt implements commit.Attempt.
type attempt struct {
	*live
	caughtUp bool // Begin has read to the end of the log
	lost     bool // another writer came first
	stop     chan struct{}
	renewing sync.WaitGroup
	// applyUnconfirmed is set if the PUT has succeeded, but the bucket did not confirm the previous batch.
	// It applies the new batch to the file, and returns the error of its writes.
	applyUnconfirmed func(context.Context) error
}

// Begin implements commit.Upstream.
func (l *live) Begin(ctx context.Context) (commit.Attempt, error) {
	if !l.lostRace {
		_ = clock.Sleep(ctx, l.linger()) // Await reports a canceled ctx
	}
	l.lostRace = false
	catchUps := l.log.catchUps.Load()
	err := l.rollback.refusal()
	if err == nil {
		err = l.lease.Await(ctx)
	}
	if err == nil {
		err = l.follower.rows.Acquire(ctx, 1)
	}
	if err != nil {
		return nil, notWritten(err)
	}
	a := &attempt{live: l, caughtUp: l.log.catchUps.Load() > catchUps, stop: make(chan struct{})}
	if l.lease.Owns() && l.reserved.TryAcquire(1) { // the lease is this group's own, and not a turn's
		a.renewing.Go(func() {
			defer l.reserved.Release(1)
			l.lease.Renew(a.stop, func() bool { return true })
		})
	}
	return a, nil
}

// linger returns how long a write waits for others to share its batch. Callers that have shared the last one get
// a moment to write again, since a write that just misses a round trip waits for two.
func (l *live) linger() time.Duration {
	last := l.follower.last.Load()
	if last == nil || len(last.Rows.Records) < 2 {
		return l.options.Linger
	}
	return max(l.options.Linger, min(l.lease.Trip()/50, 2*time.Millisecond))
}

// Append is a push of what the transaction has added, read from within it.
func (a *attempt) Append(tx *catalog.Tx, group commit.Group) (appended bool, err error) {
	ctx := a.withTimeout(context.Background()) // each caller of the group has a context of its own
	defer ctx.Stop()
	p := newPusher(a.file.within(tx), a.push)
	p.goal, p.uploaded = group.After, a.uploader.packs
	p.wrote = func(b *batchlog.Batch) {
		a.content.Pushed(tx, b)
		ctx.Reset()
	}
	p.put = func(ctx context.Context, b *bucketformat.Batch) error {
		a.lease.Mark(b, group.TurnGoesOn || b.After != group.After)
		isWhole := b.Before == group.Before && b.After == group.After && !b.Removes()
		return a.log.append(ctx, p.log, b, isWhole)
	}
	err = a.lease.Append(ctx, func(to *bucket.Writer) error {
		p.log = to
		switch {
		case group.Before != to.End(): // a commit has failed here that the bucket has
			return bucket.ErrTaken
		case group.After != group.Before:
			return p.send(ctx, group.Before, p.beginBatch)
		case group.Early && a.caughtUp:
			return nil
		}
		return a.confirmLatest(ctx, to.Last)
	})
	a.lost = errors.Is(err, bucket.ErrTaken)
	if errors.As(err, new(unconfirmedError)) {
		a.applyUnconfirmed = a.saveUnconfirmed(p, err)
		return true, err
	}
	return err == nil && group.After != group.Before, outcome(err)
}

// confirmLatest returns bucket.ErrTaken if the log has a batch after last.
func (a *attempt) confirmLatest(ctx context.Context, last *batchlog.Batch) (err error) {
	more := false
	unconfirmed := a.rollback.confirmDuring(ctx, last, func() {
		err = a.bucket.Retry(ctx, func() (err error) {
			more, err = a.bucket.Log.GoesOn(ctx, last)
			return err
		})
	})
	if more {
		err = bucket.ErrTaken
	}
	return cmp.Or(unconfirmed, err)
}

// saveUnconfirmed copies the batch that was just written out of its transaction, which fails. The file must
// get it all the same, since only a file with all batches can mend the log. The bucket may have lost its packs.
func (a *attempt) saveUnconfirmed(p *pusher, cause error) (apply func(context.Context) error) {
	ctx, b, saved := context.Background(), p.log.Last, a.follower.db.draft()
	var err error
	for _, c := range b.Rows.Chunks {
		err = cmp.Or(err, p.db.read(ctx, c, func(data []byte) error { return saved.Add(ctx, c, data) }))
	}
	return func(ctx context.Context) error {
		defer saved.Close()
		if a.follower.partial {
			saved.Leave(lazy.PlacesIn(b))
		}
		if err == nil {
			err = saved.Apply(ctx, b.Before, b.After, b.Rows.Pages())
		}
		const message = "the bucket took the write, but did not confirm the commits before it; " +
			"if it has lost those, check --repair brings them back with this one"
		return commitError(CodeUnknownOutcome, message, advise(errors.Join(cause, err), pushRights))
	}
}

// Recover applies the group's batch like that of another writer.
func (a *attempt) Recover() error {
	ctx := a.withTimeout(context.Background())
	defer ctx.Stop()
	if a.applyUnconfirmed != nil {
		defer func() { a.applyUnconfirmed = nil }()
		return a.applyUnconfirmed(ctx)
	}
	err := a.bucket.Retry(ctx, func() error { return a.follower.compareAndPull(ctx) })
	if err == nil {
		return nil
	}
	const message = "the write is in the bucket, but could not be applied to this file yet; check for free space, and do not repeat the write"
	return commitError(CodeNotHere, message, advise(err, pullRights))
}

// End ends a lease that the group has left unused.
func (a *attempt) End() {
	a.lostRace = a.lost
	if !a.lost {
		a.lease.Finish()
	}
	a.follower.rows.Release(1)
	close(a.stop)
	a.renewing.Wait()
}

// outcome says what became of a group whose append has returned an error, or nil.
func outcome(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, bucket.ErrTaken):
		return commit.ErrUpstreamAhead
	case errors.Is(err, ErrUnknown):
		const message = "the bucket left a request unanswered, so the write may or may not have succeeded; check once it responds"
		return commitError(CodeUnknownOutcome, message, err)
	}
	return notWritten(err)
}

func notWritten(err error) error {
	if errors.Is(err, lease.ErrHeld) {
		return &stardust.Error{Status: stardust.StatusConflict, Code: stardust.CodeWritesHeld, Op: "commit", Message: err.Error()}
	}
	return commitError(CodeNotWritten, "the bucket did not accept the write", advise(err, pushRights))
}

func commitError(code, message string, cause error) error {
	return &stardust.Error{Status: stardust.StatusIO, Code: code, Op: "commit", Message: message, Err: cause}
}
