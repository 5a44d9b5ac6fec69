package rescue

import (
	"cmp"
	"context"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history/replay"
	"github.com/stardustdb/stardust/internal/base/treepath"
	"github.com/stardustdb/stardust/internal/db/commit"
)

// The revision of a backup or a tag also has the edits of forgotten commits before it. They may come back before
// the backup does, or after it. In noteRescued, a suffix of the run's id says which.
const (
	editsCame = "+" // the edits are restored
	editsOwed = "-" // they are not restored yet
)

// bringEdits replays what has changed between a lost revision and a state, except in the places of
// the backups between the two. It returns CodeForgotten if some content is missing.
func (r *rescuer) bringEdits(ctx context.Context, since int64, s *state, places []string) error {
	cameWithState := s.had && !r.hasHad(s, editsOwed)
	if cameWithState || r.hasHad(s, editsCame) {
		return nil
	}
	t, errCommit := transactionAt(r.lost, s.revision)
	before, errBefore := r.bucket.Snapshot()
	if err := cmp.Or(errCommit, errBefore); err != nil {
		return err
	}
	stamp, own := r.partStamp(s), make(map[int64]bool)
	if s.isEdit() {
		stamp = r.stamp(s, t, s.mark)
		for _, f := range t.Facts {
			own[f.Entity] = true
		}
	}
	isBackups := func(at string) bool { return at == "" || isWithin(at, places) }
	ctx = commit.WithStamp(ctx, stamp)
	conflicts, err := r.stepper.Step(ctx, since, t, func(c *replay.Change) error {
		if !own[cmp.Or(c.Before, c.After).Entity] && isBackups(c.From) && isBackups(c.To) {
			c.Before, c.After = nil, nil
			return nil
		}
		return r.adjust(c, s)
	})
	after, errAfter := r.bucket.Snapshot()
	if err := cmp.Or(err, errAfter); err != nil {
		return err
	}
	r.report.Conflicts = append(r.report.Conflicts, conflicts...)
	revision := after.Revision()
	if !s.isEdit() {
		if revision != before.Revision() {
			r.remember(s, editsCame)
		}
		return nil
	}
	if revision == before.Revision() {
		revision, err = r.bucket.Replica().CommitStamp(ctx)
	}
	r.cameBack(s, revision)
	return err
}

// adjust leaves out what either side has purged, and protects the files of newer backups.
func (r *rescuer) adjust(c *replay.Change, s *state) error {
	if r.ofBucket.took(c.After) {
		c.After = nil
	}
	purgedHere := r.ofLost.took(c.Before) && c.Before.Revision <= r.common
	if purgedHere || r.ofBucket.took(c.Before) {
		c.Before = nil
	}
	if c.Before == nil {
		return nil
	}
	theirs, err := r.latest.find(c.From)
	mayBeUndone := !r.exact && theirs.exists() // the bucket may have had this change
	c.Contested = mayBeUndone || r.isInNewerMirror(c.From, theirs, s)
	return err
}

func isWithin(at string, tops []string) bool {
	return slices.ContainsFunc(tops, func(top string) bool { return treepath.Within(at, top) })
}

func transactionAt(db *stardust.DB, revision int64) (*stardust.Transaction, error) {
	for t, err := range db.Transactions(revision) {
		return &t, err
	}
	return nil, stardust.StatusNotFound
}
