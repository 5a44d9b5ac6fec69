package stardust

import (
	"context"

	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// A live database may have to catch up with its bucket before a read; internal/db/engine/catchup.go has the rules.

// beforeRead precedes a read at a revision, or of the latest state.
func (db *DB) beforeRead(ctx context.Context, at int64) error {
	if at != catalog.Live || !db.mayHaveBucket() {
		return nil
	}
	return db.catchUp(ctx, (*engine.Engine).BeforeRead)
}

// beforeDecision precedes reads that lead to a write, or to its refusal.
func (db *DB) beforeDecision(ctx context.Context) error {
	if !db.mayHaveBucket() {
		return nil
	}
	return db.catchUp(ctx, (*engine.Engine).BeforeDecision)
}

// mayHaveBucket is also true of a blank file, in whose place the next call may find a live one.
func (db *DB) mayHaveBucket() bool {
	return db != nil && (db.reopening.blank.Load() || db.engine().HasBucket())
}

func (db *DB) catchUp(ctx context.Context, rule func(*engine.Engine, context.Context) error) error {
	inner, end, err := db.task(ctx)
	if err != nil {
		return err
	}
	return end(rule(db.engine(), inner))
}

// viewLatest is view for a read whose answer the next commit may change.
func (db *DB) viewLatest(ctx context.Context, several bool, fn func(*catalog.View) error) error {
	if err := db.beforeRead(ctx, catalog.Live); err != nil {
		return err
	}
	return db.view(ctx, catalog.Live, several, fn)
}

// viewReaching is view for a read about one revision, which another machine may have committed.
func (db *DB) viewReaching(revision int64, fn func(*catalog.View) error) error {
	ctx := context.Background()
	last, err := db.lastRevision(ctx)
	if err == nil && last < revision {
		err = db.beforeDecision(ctx)
	}
	if err != nil {
		return err
	}
	return db.view(ctx, catalog.Live, true, fn)
}

// local returns the tree as this file has it, for a caller that has caught up or does not need to.
func (v Tree) local() Tree {
	v.isLocal = true
	return v
}

// readable returns nil once the tree may be read.
func (v Tree) readable() error {
	if err := v.enabled(); err != nil || v.isLocal {
		return err
	}
	return v.db.beforeRead(v.context(), v.at)
}

// checkEarly refuses a write before its content is read. A refusal counts only on the latest state.
func (v Tree) checkEarly(check func(*catalog.Lookup) error) error {
	err := v.local().look(check)
	if err == nil || !v.db.engine().HasBucket() {
		return err
	}
	if err := v.db.beforeDecision(v.context()); err != nil {
		return err
	}
	return v.local().look(check)
}
