package core

import (
	"context"
	"encoding/json"
	"iter"
	"time"

	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// FindRevision checks that revision has been committed, and returns the result of find on the latest state.
func (db *DB) FindRevision(revision int64, find func(*catalog.View) (int64, error)) (found int64, _ error) {
	if revision < 0 {
		return 0, InvalidArgument("revision: %d is negative", revision)
	}
	err := db.viewCaughtUpTo(revision, func(v *catalog.View) error {
		err := checkCommitted(v, revision)
		if err == nil {
			found, err = find(v)
		}
		return err
	})
	return found, err
}

// checkCommitted returns a not-found error if revision is negative or later than the last commit.
func checkCommitted(v *catalog.View, revision int64) error {
	last, err := v.LastRevision()
	if err == nil && (revision < 0 || revision > last) {
		err = NotFound("revision %d: the last commit is %d", revision, last)
	}
	return err
}

// RevisionAt returns the revision with the latest commit time that is not after when, according to the writers'
// clocks. If several revisions have that time, it returns the last. A replayed run counts from its replay. The latest
// revision also counts as one of the present moment, so that no wrong clock can hide it.
//
// It returns StatusNotFound if there is no such revision, and with CodeForgotten if the revision was forgotten.
// With CodeForgotten, the result is some forgotten revision that lies between the same two kept revisions.
func (db *DB) RevisionAt(when time.Time) (int64, error) {
	var revision int64
	err := db.ViewLatest(context.Background(), true, func(v *catalog.View) error {
		at, found, err := v.RevisionAt(when, db.Now())
		revision = at
		if err == nil && !found {
			err = NotFound("nothing was committed by %v", when.Format(time.RFC3339))
		}
		return err
	})
	return revision, WithOp("revision_at", err)
}

// RevisionTime returns when a revision was committed, according to its writer's clock. It does not read the
// transaction's facts. It returns StatusNotFound when the transaction log has no such transaction.
func (db *DB) RevisionTime(revision int64) (at time.Time, err error) {
	err = db.viewCaughtUpTo(revision, func(v *catalog.View) error {
		when, found, err := v.CommitTime(revision)
		if found {
			at = when
		} else if err == nil {
			err = NotFound("revision %d: the log has no such transaction", revision)
		}
		return err
	})
	return at, WithOp("revision_time", err)
}

// RevisionAuthor returns the author of one revision, like stardust.Commit.Author. The result is empty if the
// transaction log has no such transaction. It returns StatusEvaluationFailed for a damaged transaction, and
// StatusClosed.
func (db *DB) RevisionAuthor(revision int64) (name string, err error) {
	err = db.viewCaughtUpTo(revision, func(v *catalog.View) error {
		return v.Transactions(revision, func(t *catalog.Transaction) bool {
			for i := range t.Facts {
				if f := &t.Facts[i]; t.ID == revision && f.Entity == catalog.Root && f.Attribute == tree.AttributeAuthor {
					name = DecodeAuthor(f.Value.Bytes)
				}
			}
			return false
		})
	})
	return name, WithOp("revision_author", err)
}

// DecodeAuthor returns the name that the annotation of a commit's author has as JSON.
func DecodeAuthor(value []byte) (name string) {
	_ = json.Unmarshal(value, &name) // a value that is not a JSON string gives no author
	return name
}

// LastPurge returns the revision of the latest purge, or zero if there was none. A program that keeps copies of the
// database's content can use it to tell whether a missing node may have been purged, rather than just deleted. It
// returns StatusClosed after Close.
func (db *DB) LastPurge() (revision int64, err error) {
	err = db.View(context.Background(), catalog.LatestRevision, false, func(v *catalog.View) error {
		annotation, err := v.Annotation(catalog.AttributePurge)
		revision = annotation.Revision
		return err
	})
	return revision, WithOp("last_purge", err)
}

func (db *DB) readLocal(fn func(*catalog.View) error) error {
	return WithOp(OpHistory, db.View(context.Background(), catalog.LatestRevision, true, fn))
}

// ForgottenRanges returns all ranges of forgotten revisions.
func (db *DB) ForgottenRanges() (gaps catalog.Gaps, _ error) {
	err := db.readLocal(func(v *catalog.View) (err error) {
		gaps, err = v.Gaps()
		return err
	})
	return gaps, err
}

// CommitsBefore yields the ids of the transactions before a revision, the newest first, without reading their facts.
func (db *DB) CommitsBefore(ctx context.Context, revision int64) iter.Seq2[int64, error] {
	return db.commitsFrom(ctx, revision, (*catalog.View).CommitBefore)
}

// CommitsAfter yields the ids of the transactions after a revision, in order, without reading their facts.
func (db *DB) CommitsAfter(ctx context.Context, revision int64) iter.Seq2[int64, error] {
	return db.commitsFrom(ctx, revision, (*catalog.View).CommitAfter)
}

func (db *DB) commitsFrom(ctx context.Context, start int64, step func(*catalog.View, int64) (int64, error)) iter.Seq2[int64, error] {
	return func(yield func(int64, error) bool) {
		for id := start; ; {
			err := db.View(ctx, catalog.LatestRevision, false, func(v *catalog.View) (err error) {
				id, err = step(v, id)
				return err
			})
			if err != nil {
				yield(0, WithOp(OpHistory, err))
			}
			if err != nil || id == 0 || !yield(id, nil) {
				return
			}
		}
	}
}
