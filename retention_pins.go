package stardust

import (
	"context"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/clock"
	"github.com/stardustdb/stardust/internal/engine"
)

// Pin keeps the snapshot's revision from being forgotten, by this process or any other, until
// unpin is called or the database is closed. It works on a read-only database. A purge overrides
// it, as does [ForgetOptions.Revision]. Listings, walks, exports and backups pin by themselves.
//
// It waits for a forget that is under way, and returns StatusNotFound with CodeForgotten if the
// revision is gone; StatusCanceled; and StatusClosed. Calling unpin again does nothing.
func (s *Snapshot) Pin(ctx context.Context) (unpin func(), err error) {
	db := s.Tree().db
	err = db.run(ctx, "pin", func(ctx context.Context) (err error) {
		unpin, err = db.engine().PinSurely(ctx, s.revision)
		return err
	})
	return unpin, err
}

// Need is a revision that something outside the database refers to, such as a share link.
type Need struct {
	Revision int64
	// Until is when the need ends at the latest.
	Until time.Time
}

// needsPoll is how often KeepNeeded asks.
const needsPoll = time.Second

// KeepNeeded keeps the revisions that needs returns from being forgotten, and reports reason for
// them, until stop is called or the database is closed. It calls needs at once, then once a second
// and before each forget, one call at a time. needs must not write to the database.
//
// The last answer is stored in the file under the reason, without a commit, so it holds for later
// processes too. A database that is read-only keeps the revisions only until stop.
// Failures to store are logged to the database's logger. It returns StatusClosed after Close.
func (db *DB) KeepNeeded(reason string, needs func() []Need) (stop func(), err error) {
	ctx, cancel := context.WithCancel(context.Background())
	ctx, end, err := db.task(ctx)
	if err != nil {
		cancel()
		return nil, withOp("keep_needed", err)
	}
	remove := db.engine().AddNeeds(reason, func() (list []engine.Need) {
		for _, need := range needs() {
			list = append(list, engine.Need(need))
		}
		return list
	})
	update := func() {
		last, stop := db.Outlast(ctx)
		defer stop()
		err := db.engine().UpdateNeeds(last)
		if err != nil {
			db.options.Logger.Warn("cannot store which revisions are needed", "reason", reason, "error", err)
		}
	}
	update()
	var work sync.WaitGroup
	work.Go(func() {
		for clock.Sleep(ctx, needsPoll) == nil {
			update()
		}
		update()
		remove()
		_ = end(nil) // which it returns
	})
	return func() {
		cancel()
		work.Wait()
	}, nil
}
