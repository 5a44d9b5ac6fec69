package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"math"

	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/lineage"
	"github.com/stardustdb/stardust/internal/db/replica"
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
