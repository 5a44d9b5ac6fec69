package core

import (
	"context"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// PinHistory keeps all revisions from being forgotten, including future ones, until unpin is called. Otherwise it
// behaves like stardust.Snapshot.Pin.
func (db *DB) PinHistory(ctx context.Context) (unpin func(), err error) {
	err = db.RunCancelableCall(ctx, "pin", func(ctx context.Context) (err error) {
		unpin, err = db.Engine().PinHistory(ctx)
		return err
	})
	return unpin, err
}

// ReadHistory runs read, a function that reads several revisions, so that no forget takes effect in the middle of
// it. The first call of read does not block forgets. If a forget happened during that call, ReadHistory calls read
// again under [DB.PinHistory].
func (db *DB) ReadHistory(ctx context.Context, read func() error) error {
	before, _ := db.forgetGeneration(ctx) // read will report the same error
	err := read()
	after, _ := db.forgetGeneration(ctx)
	if after == before || ctx.Err() != nil {
		return err
	}
	unpin, err := db.PinHistory(ctx)
	if err != nil {
		return err
	}
	defer unpin()
	for { // repeat if a purge intervened, since a purge overrides the pin
		before, _ := db.LastPurge()
		err := read()
		after, _ := db.LastPurge()
		if after == before {
			return err
		}
	}
}

// forgetGeneration returns a value that changes with every forget.
func (db *DB) forgetGeneration(ctx context.Context) (generation catalog.ForgetGeneration, err error) {
	err = db.View(ctx, catalog.LatestRevision, true, func(v *catalog.View) (err error) {
		generation, err = v.ForgetGeneration()
		return err
	})
	return generation, err
}

// Need is a revision that something outside the database refers to, such as a share link.
type Need struct {
	Revision int64
	// Until is the latest time at which the revision is still needed.
	Until time.Time
}

// neededRevisionsPollInterval is how often KeepNeeded calls its needs function.
const neededRevisionsPollInterval = time.Second

// KeepNeeded keeps the revisions that needs returns from being forgotten, until stop is called or the database is
// closed. A forget reports reason as the reason for keeping them. KeepNeeded calls needs immediately, then once a
// second and before each forget, one call at a time. needs must not write to the database.
//
// The last result of needs is stored in the file under reason, without a commit, so it also applies to later
// processes. A read-only database keeps the revisions only until stop. A failure to store the result is logged to
// the database's logger. KeepNeeded returns StatusClosed after Close.
func (db *DB) KeepNeeded(reason string, needs func() []Need) (stop func(), err error) {
	ctx, cancel := context.WithCancel(context.Background())
	ctx, end, err := db.BeginCancelableCall(ctx)
	if err != nil {
		cancel()
		return nil, WithOp("keep_needed", err)
	}
	remove := db.Engine().RegisterNeededRevisions(reason, func() (list []engine.NeededRevision) {
		for _, need := range needs() {
			list = append(list, engine.NeededRevision(need))
		}
		return list
	})
	update := func() {
		last, stop := db.Outlast(ctx)
		defer stop()
		err := db.Engine().RefreshNeededRevisions(last)
		if err != nil {
			db.Logger().Warn("cannot store which revisions are needed", "reason", reason, "error", err)
		}
	}
	update()
	var work sync.WaitGroup
	work.Go(func() {
		for clock.Sleep(ctx, neededRevisionsPollInterval) == nil {
			update()
		}
		update()
		remove()
		_ = end(nil) // end(nil) returns nil
	})
	return func() {
		cancel()
		work.Wait()
	}, nil
}

// Place is a remote: a file or a bucket that the database pushes to or pulls from.
type Place struct {
	// Name is the remote's URL or absolute path. If neither was recorded, Name begins with "unnamed-".
	Name string `json:"name"`
	// Origin reports that the database was cloned from this remote.
	Origin bool `json:"origin,omitempty"`
	// Revision is the last revision that the database shares with the remote, or zero if none is known. stardust.DB.Forget
	// keeps that revision.
	Revision int64 `json:"revision,omitempty"`
}

// Places returns the remotes that are recorded in the file. It contacts none of them, and is safe for concurrent
// use. It returns StatusCanceled and StatusClosed.
func (db *DB) Places(ctx context.Context) (list []Place, err error) {
	err = db.View(ctx, catalog.LatestRevision, true, func(v *catalog.View) error {
		remotes, err := db.Engine().Remotes(v)
		for _, p := range remotes {
			list = append(list, Place{Name: p.Name, Origin: p.Origin, Revision: p.Bookmark.Revision})
		}
		return err
	})
	return list, WithOp("places", err)
}
