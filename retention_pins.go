package stardust

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Pin keeps the snapshot's revision from being forgotten, by this process or any other, until
// unpin is called or the database is closed. It works on a read-only database. A purge overrides
// it, as does [ForgetOptions.Revision]. Listings, walks, exports and backups pin by themselves.
//
// It waits for a forget that is under way, and returns StatusNotFound with CodeForgotten if the
// revision is gone; StatusUnavailable with CodeInUse if that forget takes more than 30 seconds to commit;
// StatusCanceled; and StatusClosed. Calling unpin again does nothing.
func (s *Snapshot) Pin(ctx context.Context) (unpin func(), err error) {
	db := s.Tree().db
	err = db.run(ctx, "pin", func(ctx context.Context) (err error) {
		unpin, err = db.engine().PinSurely(ctx, s.revision)
		return err
	})
	return unpin, err
}

// Pin returns the same operations at one revision, which is the latest unless the tree is a snapshot's. No
// forget takes that revision until unpin is called. unpin is not nil, even after an error. The errors are those of [Snapshot.Pin].
func (v Tree) Pin() (_ Tree, unpin func(), _ error) {
	for forgotten := int64(-1); ; {
		pinned, err := v.pin()
		if err == nil {
			err = v.db.enter()
		}
		if err != nil {
			return v, func() {}, asError(err)
		}
		unpin, err = v.db.engine().PinSurely(v.context(), pinned.at)
		v.db.calls.Done()
		if err == nil {
			return pinned, unpin, nil
		}
		if !errors.As(err, new(*catalog.ForgottenError)) || pinned.at == forgotten {
			return v, func() {}, asError(err)
		}
		forgotten = pinned.at // the latest revision is another by now
	}
}

// PinHistory is [Snapshot.Pin] for all revisions, also those that are yet to come.
func (db *DB) PinHistory(ctx context.Context) (unpin func(), err error) {
	err = db.run(ctx, "pin", func(ctx context.Context) (err error) {
		unpin, err = db.engine().PinHistory(ctx)
		return err
	})
	return unpin, err
}

// ReadHistory calls read, which looks at several revisions, so that no forget comes between its looks. It
// holds up no forget at first. If one has come between, it calls read again, under [DB.PinHistory].
func (db *DB) ReadHistory(ctx context.Context, read func() error) error {
	before, _ := db.forgetMark(ctx) // read meets the same error
	err := read()
	after, _ := db.forgetMark(ctx)
	if after == before || ctx.Err() != nil {
		return err
	}
	unpin, err := db.PinHistory(ctx)
	if err != nil {
		return err
	}
	defer unpin()
	for { // only a purge overrides the pin
		before, _ := db.LastPurge()
		err := read()
		after, _ := db.LastPurge()
		if after == before {
			return err
		}
	}
}

func (db *DB) forgetMark(ctx context.Context) (mark catalog.ForgetMark, err error) {
	err = db.view(ctx, catalog.Live, true, func(v *catalog.View) (err error) {
		mark, err = v.ForgetMark()
		return err
	})
	return mark, err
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
