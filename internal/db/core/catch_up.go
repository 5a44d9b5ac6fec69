package core

import (
	"context"

	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// A live database (one that commits directly to a bucket) may have to catch up with its bucket before a read.
// [engine.Engine.CatchUpBeforeRead] and [engine.Engine.CatchUpBeforeWriteCheck] have the rules.

// requestCheck has the argument of [DB.CheckOncePerRequest].
type requestCheck struct{ allowsStale bool }

// CatchUpBeforeRead catches up with the database's bucket, if needed, before a read at revision at. Only a read of the
// latest state (catalog.LatestRevision) can need that.
func (db *DB) CatchUpBeforeRead(ctx context.Context, at int64) error {
	if at != catalog.LatestRevision || !db.mayHaveBucket() || db.requestCheck.Load() != nil {
		return nil
	}
	return db.catchUp(ctx, (*engine.Engine).CatchUpBeforeRead)
}

// CatchUpBeforeWriteCheck catches up with the database's bucket, if it has one, before reads that decide whether a
// write is made or refused.
func (db *DB) CatchUpBeforeWriteCheck(ctx context.Context) error {
	if !db.mayHaveBucket() {
		return nil
	}
	return db.catchUp(ctx, (*engine.Engine).CatchUpBeforeWriteCheck)
}

// mayHaveBucket reports whether the database may have to catch up with a bucket. It is also true for a blank file,
// because the next call may find that a restore has replaced the file with a live database.
func (db *DB) mayHaveBucket() bool {
	return db != nil && (db.reopenState.isFileBlank.Load() || db.Engine().HasBucket())
}

// catchUp runs rule, which is Engine.CatchUpBeforeRead or Engine.CatchUpBeforeWriteCheck, as a task that Close can
// cancel.
func (db *DB) catchUp(ctx context.Context, rule func(*engine.Engine, context.Context) error) error {
	inner, end, err := db.BeginCancelableCall(ctx)
	if err != nil {
		return err
	}
	return end(rule(db.Engine(), inner))
}

// ViewLatest catches up with the database's bucket if needed, and then calls fn with a view of the latest state.
func (db *DB) ViewLatest(ctx context.Context, multiQuery bool, fn func(*catalog.View) error) error {
	if err := db.CatchUpBeforeRead(ctx, catalog.LatestRevision); err != nil {
		return err
	}
	return db.View(ctx, catalog.LatestRevision, multiQuery, fn)
}

// viewCaughtUpTo calls fn with a view of the latest state. If the file does not have revision yet, it first catches
// up with the bucket, since another machine may have committed that revision.
func (db *DB) viewCaughtUpTo(revision int64, fn func(*catalog.View) error) error {
	ctx := context.Background()
	last, err := db.lastRevision(ctx)
	if err == nil && last < revision {
		err = db.CatchUpBeforeWriteCheck(ctx)
	}
	if err != nil {
		return err
	}
	return db.View(ctx, catalog.LatestRevision, true, fn)
}

// WithoutCatchUp returns a Tree whose reads use the local file as it is, and never contact the bucket. It is for a
// caller that has caught up already or does not need to.
func (v Tree) WithoutCatchUp() Tree {
	v.skipsCatchUp = true
	return v
}

// prepareRead checks that the tree can be read, and catches up with the database's bucket if needed.
func (v Tree) prepareRead() error {
	if err := v.CheckReadable(); err != nil || v.skipsCatchUp {
		return err
	}
	return v.db.CatchUpBeforeRead(v.Context(), v.revision)
}

// PrecheckWrite runs check so that a write can fail before its content is read. If check fails in a database with a
// bucket, the local state may be stale, so precheckWrite catches up and runs check again.
func (v Tree) PrecheckWrite(check func(*catalog.Lookup) error) error {
	err := v.WithoutCatchUp().LookupRows(check)
	if err == nil || !v.db.Engine().HasBucket() {
		return err
	}
	if err := v.db.CatchUpBeforeWriteCheck(v.Context()); err != nil {
		return err
	}
	return v.WithoutCatchUp().LookupRows(check)
}

// CheckOncePerRequest leaves it to the caller when a live database catches up with its bucket: reads no longer do, and
// BeforeRequest does. With allowsStale, only writes catch up.
func (db *DB) CheckOncePerRequest(allowsStale bool) {
	db.requestCheck.Store(&requestCheck{allowsStale})
}

// ChecksRequests reports whether BeforeRequest may bring other machines' commits for a request that only reads.
func (db *DB) ChecksRequests() bool {
	check := db.requestCheck.Load()
	return check != nil && !check.allowsStale && db.mayHaveBucket()
}

// BeforeRequest is called by a front end before the reads of one request, such as an HTTP request or the opening of a file.
// mayWrite says that those reads decide whether something is written.
func (db *DB) BeforeRequest(ctx context.Context, mayWrite bool) error {
	switch {
	case mayWrite:
		return db.CatchUpBeforeWriteCheck(ctx)
	case db.ChecksRequests():
		return db.catchUp(ctx, (*engine.Engine).CatchUpBeforeRead)
	}
	return nil
}
