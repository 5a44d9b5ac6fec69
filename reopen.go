package stardust

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
)

// A handle normally stays with the file that it has opened. It moves on to the one now at its path in two cases,
// in which that has all that the old one had:
//
//   - A worker has made a blank file on a new disk, and a restore from a bucket has replaced it.
//   - A reader's replica in the cache was deleted, and cloned again.
//
// New calls then use the successor. The old file stays open for what is under way.

// blankCheckEvery is after how many calls a handle looks whether its file is still blank.
const blankCheckEvery = 16

type reopening struct {
	successor atomic.Pointer[DB]
	blank     atomic.Bool // the file was blank when that was last checked

	mu    sync.Mutex // held while a blank file is looked at
	calls int
}

// newest returns the last successor, or the database itself.
func (db *DB) newest() *DB {
	for {
		successor := db.reopening.successor.Load()
		if successor == nil {
			return db
		}
		db = successor
	}
}

// reopen makes the file that is now at the path the successor. A call must be under way.
func (db *DB) reopen() error {
	o := db.options
	o.MustExist, o.Maintain = true, false // this handle's maintenance goes on
	successor, err := Open(db.opened.Container.Path(), &o)
	if err == nil {
		db.newest().reopening.successor.Store(successor)
	}
	return err
}

// noticeRestore reopens a blank file that has been replaced. A call must be under way.
func (db *DB) noticeRestore() {
	r := &db.reopening
	if !r.blank.Load() {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.calls++
	file := db.engine().Container
	replaced := file.IsReplaced()
	if replaced || r.calls%blankCheckEvery == 0 {
		r.blank.Store(r.blank.Load() && db.isBlank())
	}
	if !replaced || !r.blank.Load() {
		return
	}
	err := db.reopen()
	if err != nil {
		db.options.Logger.Warn("the empty database was replaced by a file that cannot be opened", "path", file.Path(), "error", err)
	}
	r.blank.Store(errors.Is(err, container.ErrLocked)) // which may pass
}

// isBlank reports whether a restore may replace the file.
func (db *DB) isBlank() (blank bool) {
	tables := db.engine().Catalog
	err := tables.Read(context.Background(), catalog.Live, func(v *catalog.View) (err error) {
		blank, err = v.IsBlank()
		return err
	})
	return err == nil && blank && !tables.IsLive()
}
