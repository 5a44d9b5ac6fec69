package bucketdb

import (
	"context"
	"fmt"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// checkRevision refuses to stop at a revision that does not exist or that the
// target has passed. Zero means none.
func checkRevision(op string, at, latest, target int64, from, to string) error {
	switch {
	case at < 0:
		return &stardust.Error{Status: stardust.StatusInvalidArgument, Op: op, Message: fmt.Sprintf("revision %d is negative", at)}
	case at > latest:
		return &stardust.Error{
			Status: stardust.StatusNotFound, Op: op,
			Message: fmt.Sprintf("there is no revision %d; the latest in %s is %d", at, from, latest),
		}
	case at != 0 && at < target:
		return &stardust.Error{
			Status: stardust.StatusConflict, Op: op,
			Message: fmt.Sprintf("%s is already at revision %d; use a new destination for revision %d", to, target, at),
		}
	}
	return nil
}

// goalAt returns the position up to which rows belong to a revision: its last
// transaction and the content named until then.
func goalAt(ctx context.Context, db database, at int64, target replica.Position) (replica.Position, error) {
	goal := target
	for {
		records, err := db.Records(ctx, goal.Transaction, at, batchBytes)
		if err != nil {
			return goal, err
		}
		if len(records) == 0 {
			return withChunks(ctx, db, target.Payload, goal)
		}
		end, err := db.Extent(ctx, records)
		if err != nil {
			return goal, err
		}
		goal = farther(goal, end)
	}
}

// withChunks extends a goal to the chunks of all its payloads after a row. One without a name may
// have later chunks than the named ones after it.
func withChunks(ctx context.Context, db database, after int64, goal replica.Position) (replica.Position, error) {
	for {
		payloads, err := db.Payloads(ctx, after, goal.Payload, replica.PageEntries)
		if err != nil || len(payloads) == 0 {
			return goal, err
		}
		for i := range payloads {
			after = payloads[i].Row
			goal.Chunk = max(goal.Chunk, payloads[i].LastChunk())
		}
	}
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

// lastPayload returns the row of the last payload that a file at a position still has, or zero.
func lastPayload(ctx context.Context, db database, at replica.Position) (int64, error) {
	last, err := db.LastNamed(ctx)
	if err != nil {
		return 0, err
	}
	err = replica.PayloadsOf(ctx, db, last, at.Payload).Each(func(p *replica.Payload) error {
		last = p.Row
		return nil
	})
	return last, err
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

// farther returns the position that is at or beyond both in each of its
// numbers.
func farther(a, b replica.Position) replica.Position {
	return replica.Position{Transaction: max(a.Transaction, b.Transaction), Chunk: max(a.Chunk, b.Chunk), Payload: max(a.Payload, b.Payload), Forgets: max(a.Forgets, b.Forgets)}
}
