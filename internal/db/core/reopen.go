package core

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
)

// A DB normally keeps using the file that it opened. It switches to the file that is now at its path in one case: a
// worker process created a blank file on a new disk, and a restore from a bucket has replaced that file.
//
// New calls then use the successor, a DB for the new file. The old file stays open for the calls in progress.

// callsPerBlankFileCheck is the number of calls between two checks of whether the file is still blank.
const callsPerBlankFileCheck = 16

// reopenState tracks a DB's switch to a new file that has replaced the one it opened.
type reopenState struct {
	reopenedDB  atomic.Pointer[DB]
	isFileBlank atomic.Bool // the file had no nodes or content at the last check

	mu        sync.Mutex // held while a blank file is checked; guards callCount
	callCount int
}

// currentHandle follows the chain of successors and returns the last one. It returns db if the file was never
// reopened.
func (db *DB) currentHandle() *DB {
	for {
		successor := db.reopenState.reopenedDB.Load()
		if successor == nil {
			return db
		}
		db = successor
	}
}

// reopen opens the file that is now at the database's path, and makes it the successor that new calls use. The
// caller must be inside BeginCall, so that Close waits.
func (db *DB) reopen() error {
	o := db.options
	o.MustExist, o.Maintain = true, false // the original DB keeps running the maintenance
	successor, err := Open(db.initialEngine.Container.Path(), o)
	if err == nil {
		db.currentHandle().reopenState.reopenedDB.Store(successor)
	}
	return err
}

// reopenIfRestored reopens the database if its file is blank and has been replaced at its path. The caller must be
// inside BeginCall, so that Close waits.
func (db *DB) reopenIfRestored() {
	r := &db.reopenState
	if !r.isFileBlank.Load() {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.callCount++
	file := db.Engine().Container
	replaced := file.IsReplaced()
	if replaced || r.callCount%callsPerBlankFileCheck == 0 {
		r.isFileBlank.Store(r.isFileBlank.Load() && db.isFileBlank())
	}
	if !replaced || !r.isFileBlank.Load() {
		return
	}
	err := db.reopen()
	if err != nil {
		db.Logger().Warn("the empty database was replaced by a file that cannot be opened", "path", file.Path(), "error", err)
	}
	r.isFileBlank.Store(errors.Is(err, container.ErrLocked)) // a lock is temporary, so try again in the next call
}

// isFileBlank reports whether the file has never had a node or content, and is not a live database. A restore from a
// bucket may replace such a file.
func (db *DB) isFileBlank() (blank bool) {
	tables := db.Engine().Catalog
	err := tables.Read(context.Background(), catalog.LatestRevision, func(v *catalog.View) (err error) {
		blank, err = v.IsBlank()
		return err
	})
	return err == nil && blank && !tables.IsLiveReplica()
}
