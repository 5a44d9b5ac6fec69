package bucketdb

import (
	"context"
	"errors"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/base/silence"
	"github.com/stardustdb/stardust/internal/db/replica"
)

// claimLog reads and changes the claim at the head of a bucket's log. It has a connection of its own, so that a long push
// delays no answer. It is not safe for concurrent use.
type claimLog struct {
	// connect opens the bucket. It is called again after each failure.
	connect func(context.Context) (_ *bucket.Writer, end func() error, _ error)

	writer *bucket.Writer // nil without a connection
	end    func() error
	head   *batchlog.Batch // the latest batch that is known, or nil
	// isFresh says that head has just been read or written, so that the next update need not ask for a later batch.
	isFresh bool
}

// newsWindow is how many batches after the known head are requested at once, which saves a search for the head.
const newsWindow = 4

// open connects to the bucket, unless there is a connection.
func (l *claimLog) open(ctx context.Context) (err error) {
	if l.writer == nil {
		l.writer, l.end, err = l.connect(ctx)
	}
	return err
}

func (l *claimLog) disconnect() {
	if l.writer != nil {
		_ = l.end() // no write is pending, so an error loses nothing
		l.writer = nil
	}
}

// assume sets the head to one that a push, a pull or a comparison has just found.
func (l *claimLog) assume(head *batchlog.Batch) { l.head, l.isFresh = head, head != nil }

// claim returns that of the known head.
func (l *claimLog) claim() bucketformat.Claim {
	if l.head == nil {
		return bucketformat.Claim{}
	}
	return l.head.Claim()
}

// position returns that of the known head.
func (l *claimLog) position() replica.Position { return batchEndPosition(l.head) }

// update appends the claim that change makes of the current one, unless the two are equal, and returns it. It calls change
// again if another writer was first. It fails once the bucket has not answered for startupResponseTimeout.
func (l *claimLog) update(ctx context.Context, change func(bucketformat.Claim) (bucketformat.Claim, error)) (bucketformat.Claim, error) {
	limited := silence.WithLimit(ctx, startupResponseTimeout)
	defer limited.Stop()
	hasGrown := false
	err := retryOnRace(func() int64 { return batchlog.NumberOf(l.head) }, func() error {
		limited.Reset()
		if err := l.catchUp(limited, hasGrown); err != nil {
			return err
		}
		next, err := change(l.claim())
		if err != nil || next == l.claim() {
			return err
		}
		hasGrown = true
		return l.append(limited, next)
	})
	if err != nil && !errors.Is(err, ErrReplaced) {
		l.disconnect()
	}
	return l.claim(), err
}

// catchUp finds the head. It takes one cheap request if the log has not grown.
func (l *claimLog) catchUp(ctx context.Context, hasGrown bool) (err error) {
	isFresh, isConnected := l.isFresh, l.writer != nil
	l.isFresh = false
	if err := l.open(ctx); err != nil || isFresh {
		return err
	}
	if log := l.writer.Log; isConnected && l.head != nil { // a new connection may lead to a bucket that has gone back
		if !hasGrown {
			if hasGrown, err = log.HasBatchAfter(ctx, l.head); err != nil || !hasGrown {
				return err
			}
		}
		if news, atEnd, err := log.ReadAfter(ctx, l.head, newsWindow); err == nil && atEnd && len(news) > 0 {
			l.head = news[len(news)-1]
			return nil
		}
	}
	l.writer.RaiseHeadHint(batchlog.NumberOf(l.head))
	head, err := l.writer.Head(ctx)
	if err == nil {
		l.head = head
	}
	return err
}

func (l *claimLog) append(ctx context.Context, claim bucketformat.Claim) error {
	l.writer.Last = l.head
	b := l.writer.Next()
	b.SetClaim(claim)
	err := l.writer.Append(ctx, b)
	l.head = l.writer.Last
	return err
}
