package bucketdb

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/batch"
	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/replica"
)

// errOvertaken says that a file forgot rows while they were being sent.
var errOvertaken = errors.New("the file forgot meanwhile")

// difference is what takes a replica to the state of a file that has forgotten. The log of such
// a file passes through states that never existed, so it is read at one moment, and applied in
// one commit.
type difference struct {
	goal replica.Position
	tip  batch.Tip
	// rows are the new ones with their removal, or only the new chunks if state is set.
	rows *replica.Rows
	// state is all of the file's rows, if no removal of a bearable size leads there.
	state *batch.State
}

// forgetsBetween reports whether a file has forgotten something that a replica at a position
// needs to know of on its way to a goal.
func forgetsBetween(ctx context.Context, db database, from, goal replica.Position) (bool, error) {
	if from.Forgets != goal.Forgets || goal.Forgets == 0 {
		return from.Forgets != goal.Forgets, nil
	}
	gaps, err := db.Gaps(ctx) // the replica may have stopped at a revision before them
	return gaps.Before(goal.Transaction).After(from.Transaction), err
}

// differenceOf returns the difference from a position that the file has been through, up to a
// revision or zero for the latest. Rows of more than about most bytes become a state.
func differenceOf(ctx context.Context, db database, from replica.Position, at int64, most int) (*difference, error) {
	d := new(difference)
	return d, db.view(ctx, func(db database) (err error) {
		if d.goal, err = goalOf(ctx, db, at, from); err != nil {
			return err
		}
		if d.tip, err = tipOf(ctx, db, d.goal); err != nil {
			return err
		}
		chunks, err := db.Chunks(ctx, from.Chunk, d.goal.Chunk, math.MaxInt)
		if err != nil {
			return err
		}
		if d.rows, err = d.changes(ctx, db, from, most); err != nil {
			return err
		}
		if d.rows == nil {
			d.rows = new(replica.Rows)
			d.state, err = stateOf(ctx, db, d.goal)
		}
		d.rows.Chunks = chunks
		return err
	})
}

// changes returns the rows but for the chunks, or nil if they are too many or not known.
func (d *difference) changes(ctx context.Context, db database, from replica.Position, most int) (rows *replica.Rows, err error) {
	rows = &replica.Rows{Removal: &replica.Removal{ID: d.tip.Forget}}
	if from != (replica.Position{}) {
		rows.Removal, err = db.RemovalSince(ctx, from)
	} else {
		rows.Removal.Gaps, err = db.Gaps(ctx)
	}
	if err != nil || rows.Removal == nil || most <= 0 {
		return nil, err
	}
	rows.Removal.Gaps = rows.Removal.Gaps.Before(d.goal.Transaction)
	if rows.Payloads, err = db.Payloads(ctx, from.Payload, d.goal.Payload, most); err != nil {
		return nil, err
	}
	if rows.Records, err = db.Records(ctx, from.Transaction, d.goal.Transaction, most); err != nil {
		return nil, err
	}
	size := len(catalog.AppendRemoval(nil, rows.Removal))
	for i := range rows.Payloads {
		size += 48 + 8*len(rows.Payloads[i].Entries)
	}
	for _, r := range rows.Records {
		size += len(r.Bytes)
	}
	if size >= most {
		return nil, nil
	}
	return rows, nil
}

// goalOf returns a file's position at a revision, or zero for the latest, for a replica that is
// at another.
func goalOf(ctx context.Context, db database, at int64, from replica.Position) (replica.Position, error) {
	latest, err := db.Position(ctx)
	if err != nil || at == 0 {
		return latest, err
	}
	gaps, err := db.Gaps(ctx)
	if err == nil {
		err = checkKept(gaps, at)
	}
	if err != nil {
		return latest, err
	}
	goal, err := goalAt(ctx, db, at, from)
	goal.Forgets = latest.Forgets
	return goal, err
}

// checkKept refuses to stop at a revision that was forgotten.
func checkKept(gaps catalog.Gaps, at int64) error {
	if !gaps.Has(at) {
		return nil
	}
	return &stardust.Error{
		Status: stardust.StatusNotFound, Code: stardust.CodeForgotten,
		Message: fmt.Sprintf("revision %d was forgotten; the next that remains is %d", at, gaps.KeptFrom(at)),
	}
}

// tipOf returns a file's last rows up to a position. Those that it has forgotten are zero.
func tipOf(ctx context.Context, db database, at replica.Position) (tip batch.Tip, err error) {
	record, chunk, payload, err := db.At(ctx, at)
	tip = batch.Tip{Record: batch.RecordSum(record), Chunk: chunk, Payload: payload}
	if err == nil && at.Forgets > 0 {
		tip.Forget, err = db.ForgetID(ctx, at.Forgets)
	}
	return tip, err
}

// stateOf returns a file's rows up to a position, which has its count of forgets. db is a view.
func stateOf(ctx context.Context, db database, at replica.Position) (*batch.State, error) {
	var rows replica.Rows
	var errs [5]error
	s := batch.NewState()
	rows.Chunks, errs[0] = db.Chunks(ctx, 0, at.Chunk, math.MaxInt)
	rows.Payloads, errs[1] = db.Payloads(ctx, 0, at.Payload, math.MaxInt)
	rows.Records, errs[2] = db.Records(ctx, 0, at.Transaction, math.MaxInt)
	s.Forget, errs[3] = db.ForgetID(ctx, at.Forgets)
	s.Gaps, errs[4] = db.Gaps(ctx)
	s.Add(&rows)
	s.Position, s.Gaps = at, s.Gaps.Before(at.Transaction)
	return s, errors.Join(errs[:]...)
}

// readKept is [database.read], but returns errOvertaken for a chunk that was forgotten since it
// was listed.
func readKept(ctx context.Context, db database, c replica.Chunk, use func([]byte) error) error {
	err := db.read(ctx, c, use)
	if err == nil {
		return nil
	}
	if still, other := db.Chunks(ctx, c.Row-1, c.Row, 1); other == nil && len(still) == 0 {
		return errOvertaken
	}
	return err
}
