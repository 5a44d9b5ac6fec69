package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/lineage"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// batchBytes is the approximate size of the rows in one step.
const batchBytes = 8 << 20

// sender takes a receiver, a bucket or another file, from a state in which its own file has been to
// a later one. It works in steps, and the receiver commits each step whole.
//
// Rule 4: the chunks go first, in as many steps as they need. Payloads and then transactions follow
// once the last chunk is in a step, so every step leaves a state in which nothing refers to what is
// missing.
type sender struct {
	db   database
	goal replica.Position
	// revision is the one to stop at, or zero.
	revision int64
	// differenceBytes is the size of the rows from which a forget is sent as a whole state.
	differenceBytes int
	// together puts all transactions into one step, however large.
	together bool
	tally    *tally
}

// step is one commit of a receiver under way: a batch, or a transaction of a file.
type step interface {
	// reuse takes a chunk whose bytes the receiver has already, and reports whether it is one.
	reuse(c replica.Chunk) bool
	// add takes a chunk, whose bytes are valid within the call.
	add(ctx context.Context, c replica.Chunk, data []byte) error
	// full reports whether the step has enough chunks.
	full() bool
	// commit makes the chunks durable, and then the update.
	commit(ctx context.Context, u *update) error
	// close ends the step. It returns what went wrong in the background, if anything did.
	close() error
}

// beginStep begins a receiver's step from a position.
type beginStep func(ctx context.Context, from replica.Position) (step, error)

// update is what one step changes.
type update struct {
	to   replica.Position
	rows replica.Rows
	// tip is that of to. It is nil if the step has only chunks, and more are to come.
	tip *bucketformat.Tip
	// state, if not nil, takes the place of all rows, once the step's chunks are added.
	state *bucketformat.State
}

// setGoal finds out what to send to a receiver at a position. local is the file's.
func (s *sender) setGoal(ctx context.Context, op string, local, at replica.Position, receiver string) error {
	err := checkRevision(op, s.revision, local.Transaction, at.Transaction, "the file", receiver)
	s.goal = local
	if err == nil && s.revision != 0 {
		s.goal, err = goalOf(ctx, s.db, s.revision, at)
	}
	s.tally.expect(s.goal.Chunk - at.Chunk)
	return err
}

// send takes a receiver from a position to the goal. If the file has forgotten in between, the goal
// becomes its present state. It returns errOvertaken if the file forgets what is being sent.
func (s *sender) send(ctx context.Context, at replica.Position, begin beginStep) error {
	if at.Reaches(s.goal) {
		return nil
	}
	d, err := s.difference(ctx, at)
	if err != nil {
		return err
	}
	for last := false; !last; last = at.Reaches(s.goal) {
		next, err := begin(ctx, at)
		if err != nil {
			return err
		}
		u, err := s.fill(ctx, next, at, d)
		if err == nil {
			err = next.commit(ctx, u)
		}
		if err := cmp.Or(next.close(), err); err != nil {
			return err
		}
		s.tally.committed(at, u, 1)
		at = u.to
	}
	return nil
}

// fill gives a step the next chunks, and returns its update. d is nil unless a forget is being sent.
func (s *sender) fill(ctx context.Context, to step, at replica.Position, d *difference) (_ *update, err error) {
	u := &update{to: at}
	chunks := replica.ChunksOf(ctx, s.db, at.Chunk, s.goal.Chunk)
	more, err := s.addChunks(ctx, to, chunks, u)
	if err != nil {
		return nil, err
	}
	if d != nil {
		return u, d.complete(u, more)
	}
	if !more {
		u.to.Chunk = s.goal.Chunk // the last ones may have been removed
		if err := s.addNames(ctx, u); err != nil {
			return nil, err
		}
	}
	return u, checkForgets(ctx, s.db, s.goal)
}

// addChunks adds chunks to a step until it is full, and reports whether more are left.
func (s *sender) addChunks(ctx context.Context, to step, chunks *replica.Cursor[replica.Chunk], u *update) (more bool, err error) {
	for {
		c, err := chunks.Peek()
		if err != nil || c == nil || to.full() {
			return c != nil, err
		}
		chunks.Skip()
		if !to.reuse(*c) {
			err = readKept(ctx, s.db, *c, func(data []byte) error { return to.add(ctx, *c, data) })
		}
		if errors.Is(err, errOvertaken) {
			continue // the caller notices the forget
		}
		if err != nil {
			return false, err
		}
		u.rows.Chunks = append(u.rows.Chunks, *c)
		u.to.Chunk = c.Row
		s.tally.chunk(c.Size, 0)
	}
}

// addNames adds the next payloads to an update, and then the next transactions if there is room.
func (s *sender) addNames(ctx context.Context, u *update) (err error) {
	const maxEntries = batchBytes / 64
	if u.rows.Payloads, err = s.db.Payloads(ctx, u.to.Payload, s.goal.Payload, maxEntries); err != nil {
		return err
	}
	entries := 0
	for _, p := range u.rows.Payloads {
		entries += 1 + len(p.Entries)
		u.to.Payload = p.Row
	}
	if entries < maxEntries || u.to.Payload == s.goal.Payload {
		room := batchBytes
		if s.together {
			room = math.MaxInt
		}
		u.rows.Records, err = s.db.Records(ctx, u.to.Transaction, s.goal.Transaction, room)
		if err != nil {
			return err
		}
		u.to.Payload = s.goal.Payload
		u.to.Transaction = cmp.Or(lastOf(u.rows.Records), s.goal.Transaction)
	}
	tip, err := lineage.TipOf(ctx, s.db, u.to)
	u.tip = &tip
	return err
}

func lastOf(records []replica.Record) int64 {
	if len(records) == 0 {
		return 0
	}
	return records[len(records)-1].ID
}

// errOvertaken says that a file forgot rows while they were being sent.
var errOvertaken = errors.New("the file forgot meanwhile")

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

// checkForgets returns errOvertaken if a file has forgotten since it was at a position.
func checkForgets(ctx context.Context, db database, at replica.Position) error {
	now, err := db.Position(ctx)
	if err == nil && now.Forgets != at.Forgets {
		return errOvertaken
	}
	return err
}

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
