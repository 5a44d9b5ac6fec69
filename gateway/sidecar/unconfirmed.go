package sidecar

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/stardustdb/stardust/gateway/s3/s3err"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

// A move out is a HEAD, a GET and a DELETE. If a stale copy answers the first two in an outage, the
// third would remove a version that nobody has read. So the question that the bucket missed is asked
// before the DELETE. That is needless once a client has read another version, or has written one. A
// listing does not count: movers list at any time, and do not read again what it shows.

// unconfirmedLifetime is how long an answer that the bucket did not confirm is remembered. Within
// that time, a DELETE may be the end of a move that relied on the answer.
const unconfirmedLifetime = time.Hour

// unconfirmedAnswers are the answers that were given from local copies without asking the bucket.
// It is safe for concurrent use.
type unconfirmedAnswers struct {
	clock mirror.Clock

	mu      sync.Mutex
	answers map[objectstore.Path]unconfirmedAnswer
	swept   time.Time
}

type unconfirmedAnswer struct {
	etag    string
	expires time.Time
}

func newUnconfirmedAnswers(clock mirror.Clock) *unconfirmedAnswers {
	return &unconfirmedAnswers{clock: clock, answers: map[objectstore.Path]unconfirmedAnswer{}}
}

func (u *unconfirmedAnswers) add(path objectstore.Path, etag string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	now := u.clock.Now()
	if now.Sub(u.swept) > unconfirmedLifetime {
		maps.DeleteFunc(u.answers, func(_ objectstore.Path, a unconfirmedAnswer) bool { return now.After(a.expires) })
		u.swept = now
	}
	u.answers[path] = unconfirmedAnswer{etag, now.Add(unconfirmedLifetime)}
}

func (u *unconfirmedAnswers) find(path objectstore.Path) (etag string, found bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	a, found := u.answers[path]
	return a.etag, found && u.clock.Now().Before(a.expires)
}

// noteShown records which version of an object a client was told of.
func (u *unconfirmedAnswers) noteShown(path objectstore.Path, etag string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.answers[path].etag != etag {
		delete(u.answers, path)
	}
}

func (u *unconfirmedAnswers) forget(path objectstore.Path) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.answers, path)
}

// checkDelete implements s3.Options.CheckDelete. It refuses to delete an object that is newer than
// the local copy which answered for it in an outage. It refuses only once, and drops the stale
// copy, so the client's next attempt succeeds.
func (c *fallbackStore) checkDelete(ctx context.Context, path objectstore.Path) error {
	told, found := c.unconfirmed.find(path)
	if !found {
		return nil
	}
	now, err := c.upstream.Get(ctx, path, &objectstore.GetOptions{Head: true})
	if err != nil && (objectstore.IsTransient(err) || ctx.Err() != nil) {
		return err
	}
	c.unconfirmed.forget(path)
	if err == nil && now.Meta.ETag != told {
		c.CompareETag(path, now.Meta.ETag)
		c.logger.Warn("refused to delete a newer version than a copy showed in an outage", "path", path.String())
		failure := s3err.PreconditionFailed.New()
		failure.Message = "The object is newer than the copy that answered in an outage. Read it again before you delete it."
		return failure
	}
	return nil
}
