package bucketdb

import (
	"context"
	"errors"

	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/lineage"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// difference is what takes a receiver to the state of a file that has forgotten.
//
// Rule 5: the rewritten log of such a file passes through states that never existed. So all but the
// chunks is read at one moment, and sent in one step.
type difference struct {
	last   update // without its chunks
	unsent int    // chunks
}

// difference returns what a receiver at a position needs, and moves the goal to the file's present
// state. It returns nil if the file has forgotten nothing that the receiver must be told.
func (s *sender) difference(ctx context.Context, from replica.Position) (*difference, error) {
	if from.Forgets == s.goal.Forgets {
		if from.Forgets == 0 {
			return nil, nil
		}
		// The receiver may have stopped at a revision before those that are forgotten.
		gaps, err := s.db.Gaps(ctx)
		if err != nil || !gaps.Before(s.goal.Transaction).After(from.Transaction) {
			return nil, err
		}
	}
	d := new(difference)
	err := s.db.view(ctx, func(db database) (err error) {
		if d.last.to, err = goalOf(ctx, db, s.revision, from); err != nil {
			return err
		}
		return d.read(ctx, db, from, s.differenceBytes)
	})
	if err == nil {
		s.goal = d.last.to
	}
	return d, err
}

// read reads the rows after a position from a view. Rows of more than about maxBytes become a state.
func (d *difference) read(ctx context.Context, db database, from replica.Position, maxBytes int) error {
	tip, err := lineage.TipOf(ctx, db, d.last.to)
	if err != nil {
		return err
	}
	d.last.tip = &tip
	err = replica.ChunksOf(ctx, db, from.Chunk, d.last.to.Chunk).Each(func(*replica.Chunk) error {
		d.unsent++
		return nil
	})
	if err != nil {
		return err
	}
	if fits, err := d.readRows(ctx, db, from, maxBytes); err != nil || fits {
		return err
	}
	d.last.rows = replica.Rows{}
	d.last.state, err = stateOf(ctx, db, d.last.to)
	return err
}

// readRows reads the removal and the new rows. It returns false if they are too many, or if the
// journal does not reach back far enough.
func (d *difference) readRows(ctx context.Context, db database, from replica.Position, maxBytes int) (fits bool, err error) {
	const payloadBytes, entryBytes = 48, 8
	to, rows := d.last.to, &d.last.rows
	if from == (replica.Position{}) {
		rows.Removal = &replica.Removal{ID: d.last.tip.Forget}
		rows.Removal.Gaps, err = db.Gaps(ctx)
	} else {
		rows.Removal, err = db.RemovalSince(ctx, from)
	}
	if err != nil || rows.Removal == nil {
		return false, err
	}
	rows.Removal.Gaps = rows.Removal.Gaps.Before(to.Transaction)
	room := maxBytes - len(catalog.AppendRemoval(nil, rows.Removal))
	take := func(size int) error {
		room -= size
		if room <= 0 {
			return errTooLarge
		}
		return nil
	}
	err = replica.PayloadsOf(ctx, db, from.Payload, to.Payload).Each(func(p *replica.Payload) error {
		rows.Payloads = append(rows.Payloads, *p)
		return take(payloadBytes + entryBytes*len(p.Entries))
	})
	if err == nil {
		err = replica.RecordsOf(ctx, db, from.Transaction, to.Transaction).Each(func(r *replica.Record) error {
			rows.Records = append(rows.Records, *r)
			return take(len(r.Bytes))
		})
	}
	if errors.Is(err, errTooLarge) {
		return false, nil
	}
	return room > 0, err
}

var errTooLarge = errors.New("the rows are too many for one step")

// complete makes an update that has the last chunks the difference's last. more says that chunks
// are left for later steps.
func (d *difference) complete(u *update, more bool) error {
	chunks := u.rows.Chunks
	d.unsent -= len(chunks)
	switch {
	case !more && d.unsent == 0:
		*u = d.last
		u.rows.Chunks = chunks
	case len(chunks) == 0:
		return errOvertaken // some of its chunks were forgotten since; those that were sent stay
	}
	return nil
}

// stateOf returns a file's rows up to a position, which has its count of forgets. db is a view.
func stateOf(ctx context.Context, db database, at replica.Position) (*bucketformat.State, error) {
	s, err := bucketformat.ReadState(ctx, db, at)
	if err != nil {
		return nil, err
	}
	if s.Forget, err = db.ForgetID(ctx, at.Forgets); err != nil {
		return nil, err
	}
	gaps, err := db.Gaps(ctx)
	s.Gaps = gaps.Before(at.Transaction)
	return s, err
}
