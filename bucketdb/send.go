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

// maxRowBytesPerStep is the approximate size in bytes of the rows that one step sends.
const maxRowBytesPerStep = 8 << 20

// sender sends a file's rows to a receiver, which is a bucket or another file. The receiver must be in a state that
// the sending file has been in. The sender works in steps, and the receiver commits each step atomically.
//
// Rule 4: the chunks are sent first, in as many steps as they need. Payloads and then transactions follow once the
// last chunk is in a step, so that after every step no row refers to a missing one.
type sender struct {
	db             database
	targetPosition replica.Position
	// revision is the last revision to send, or zero for the latest.
	revision int64
	// maxForgetDeltaBytes is the size of a forget's removal and new rows at which the whole state is sent instead.
	maxForgetDeltaBytes int
	// sendsWholeState says that the file's journal may not describe the forgets since the receiver's state.
	sendsWholeState bool
	// isAtomic puts all transactions into one step, however large.
	isAtomic bool
	progress *progressTracker
}

// receiverStep collects one commit of a receiver: a batch for a bucket, or a transaction for a file.
type receiverStep interface {
	// reuseChunk adds chunk c to the step without its bytes, if the receiver already has them. It reports whether it
	// did.
	reuseChunk(c replica.Chunk) bool
	// add adds a chunk with its bytes, which are valid only during the call.
	add(ctx context.Context, c replica.Chunk, data []byte) error
	// isFull reports whether the step has reached its limit of chunks, and should be committed.
	isFull() bool
	// commit makes the step's chunks durable, and then commits the update.
	commit(ctx context.Context, u *stepUpdate) error
	// close releases the step. It returns any error of the step's background work.
	close() error
}

// beginStepFunc starts a receiver's next step at position from.
type beginStepFunc func(ctx context.Context, from replica.Position) (receiverStep, error)

// stepUpdate holds the rows that one step adds, and the position that it reaches.
type stepUpdate struct {
	endPosition replica.Position
	rows        replica.Rows
	// tip identifies the last rows at position to. It is nil if the step has only chunks, and more are to come.
	tip *bucketformat.Tip
	// state, if not nil, replaces all of the receiver's rows, once the step's chunks are added.
	replacementState *bucketformat.State
}

// setTargetPosition sets s.targetPosition, the position up to which rows are sent. local is the file's position, and
// at is the receiver's.
func (s *sender) setTargetPosition(ctx context.Context, op string, local, at replica.Position, receiver string) error {
	err := checkRevision(op, s.revision, local.Transaction, at.Transaction, "the file", receiver)
	s.targetPosition = local
	if err == nil && s.revision != 0 {
		s.targetPosition, err = positionForRevision(ctx, s.db, s.revision, at)
	}
	s.progress.expectChunks(s.targetPosition.Chunk - at.Chunk)
	return err
}

// send sends the rows from the receiver's position at up to s.targetPosition. If the file has forgotten since at, the
// goal becomes the file's current state. It returns errConcurrentForget if a forget removes rows while they are being
// sent.
func (s *sender) send(ctx context.Context, at replica.Position, begin beginStepFunc) error {
	if at.IsAtLeast(s.targetPosition) {
		return nil
	}
	d, err := s.readForgetDelta(ctx, at)
	if err != nil {
		return err
	}
	for last := false; !last; last = at.IsAtLeast(s.targetPosition) {
		next, err := begin(ctx, at)
		if err != nil {
			return err
		}
		u, err := s.fillStep(ctx, next, at, d)
		if err == nil {
			err = next.commit(ctx, u)
		}
		if err := cmp.Or(next.close(), err); err != nil {
			return err
		}
		s.progress.addCommitted(at, u, 1)
		at = u.endPosition
	}
	return nil
}

// fillStep adds the next chunks to a step, and returns the step's update. d is nil unless a forget is being sent.
func (s *sender) fillStep(ctx context.Context, to receiverStep, at replica.Position, d *forgetDelta) (_ *stepUpdate, err error) {
	u := &stepUpdate{endPosition: at}
	chunks := replica.ChunksOf(ctx, s.db, at.Chunk, s.targetPosition.Chunk)
	more, err := s.addChunks(ctx, to, chunks, u)
	if err != nil {
		return nil, err
	}
	if d != nil {
		return u, d.finalizeIfLastStep(u, more)
	}
	if !more {
		u.endPosition.Chunk = s.targetPosition.Chunk // the last chunks before the goal may have been removed
		if err := s.addPayloadsAndRecords(ctx, u); err != nil {
			return nil, err
		}
	}
	return u, checkNoForgetSince(ctx, s.db, s.targetPosition)
}

// addChunks adds chunks to a step until the step is full, and reports whether more chunks are left.
func (s *sender) addChunks(ctx context.Context, to receiverStep, chunks *replica.Cursor[replica.Chunk], u *stepUpdate) (more bool, err error) {
	for {
		c, err := chunks.Peek()
		if err != nil || c == nil || to.isFull() {
			return c != nil, err
		}
		chunks.Skip()
		if !to.reuseChunk(*c) {
			err = readUnlessForgotten(ctx, s.db, *c, func(data []byte) error { return to.add(ctx, *c, data) })
		}
		if errors.Is(err, errConcurrentForget) {
			continue // the chunk was just forgotten, which the caller detects
		}
		if err != nil {
			return false, err
		}
		u.rows.Chunks = append(u.rows.Chunks, *c)
		u.endPosition.Chunk = c.Row
		s.progress.addChunk(c.Size, 0)
	}
}

// addPayloadsAndRecords adds the next payloads to an update. Once all payloads are included, it adds the next
// transactions too.
func (s *sender) addPayloadsAndRecords(ctx context.Context, u *stepUpdate) (err error) {
	const maxEntries = maxRowBytesPerStep / 64
	if u.rows.Payloads, err = s.db.Payloads(ctx, u.endPosition.Payload, s.targetPosition.Payload, maxEntries); err != nil {
		return err
	}
	entries := 0
	for _, p := range u.rows.Payloads {
		entries += 1 + len(p.Entries)
		u.endPosition.Payload = p.Row
	}
	if entries < maxEntries || u.endPosition.Payload == s.targetPosition.Payload {
		budget := maxRowBytesPerStep
		if s.isAtomic {
			budget = math.MaxInt
		}
		u.rows.Records, err = s.db.Records(ctx, u.endPosition.Transaction, s.targetPosition.Transaction, budget)
		if err != nil {
			return err
		}
		u.endPosition.Payload = s.targetPosition.Payload
		u.endPosition.Transaction = cmp.Or(lastRecordID(u.rows.Records), s.targetPosition.Transaction)
	}
	tip, err := lineage.TipOf(ctx, s.db, u.endPosition)
	u.tip = &tip
	return err
}

func lastRecordID(records []replica.Record) int64 {
	if len(records) == 0 {
		return 0
	}
	return records[len(records)-1].ID
}

// errConcurrentForget means that a forget removed rows of the file while they were being sent or compared.
var errConcurrentForget = errors.New("the file forgot meanwhile")

// readUnlessForgotten calls use with a chunk's bytes, like database.readChunk. It returns errConcurrentForget if
// the chunk was forgotten since it was listed.
func readUnlessForgotten(ctx context.Context, db database, c replica.Chunk, use func([]byte) error) error {
	err := db.readChunk(ctx, c, use)
	if err == nil {
		return nil
	}
	if still, other := db.Chunks(ctx, c.Row-1, c.Row, 1); other == nil && len(still) == 0 {
		return errConcurrentForget
	}
	return err
}

// checkNoForgetSince returns errConcurrentForget if the file has run a forget since it was at position at.
func checkNoForgetSince(ctx context.Context, db database, at replica.Position) error {
	now, err := db.Position(ctx)
	if err == nil && now.Forgets != at.Forgets {
		return errConcurrentForget
	}
	return err
}

// forgetDelta holds what a receiver needs to reach the state of a file that has forgotten.
//
// Rule 5: a forget rewrites the file's transaction log, whose intermediate states then never existed. So everything
// except the chunks is read from one consistent view, and sent in one step.
type forgetDelta struct {
	finalUpdate  stepUpdate // the final step's update, without its chunks
	unsentChunks int        // number of chunks still to send
}

// readForgetDelta returns what a receiver at position from needs, and moves s.targetPosition to the file's current
// state. It returns nil if the file has forgotten nothing that concerns the receiver.
func (s *sender) readForgetDelta(ctx context.Context, from replica.Position) (*forgetDelta, error) {
	if from.Forgets == s.targetPosition.Forgets {
		if from.Forgets == 0 {
			return nil, nil
		}
		// The forget counts are equal, but the receiver may have stopped at a revision before the forgotten ones.
		gaps, err := s.db.Gaps(ctx)
		if err != nil || !gaps.Before(s.targetPosition.Transaction).HasAfter(from.Transaction) {
			return nil, err
		}
	}
	d := new(forgetDelta)
	err := s.db.view(ctx, func(db database) (err error) {
		if d.finalUpdate.endPosition, err = positionForRevision(ctx, db, s.revision, from); err != nil {
			return err
		}
		if s.sendsWholeState {
			return d.read(ctx, db, from, 0)
		}
		return d.read(ctx, db, from, s.maxForgetDeltaBytes)
	})
	if err == nil {
		s.targetPosition = d.finalUpdate.endPosition
	}
	return d, err
}

// read fills d with the rows after position from, read from the view db. If they exceed about maxBytes, it reads
// the whole state instead.
func (d *forgetDelta) read(ctx context.Context, db database, from replica.Position, maxBytes int) error {
	tip, err := lineage.TipOf(ctx, db, d.finalUpdate.endPosition)
	if err != nil {
		return err
	}
	d.finalUpdate.tip = &tip
	err = replica.ChunksOf(ctx, db, from.Chunk, d.finalUpdate.endPosition.Chunk).Each(func(*replica.Chunk) error {
		d.unsentChunks++
		return nil
	})
	if err != nil {
		return err
	}
	if fits, err := d.readRows(ctx, db, from, maxBytes); err != nil || fits {
		return err
	}
	d.finalUpdate.rows = replica.Rows{}
	d.finalUpdate.replacementState, err = readFileState(ctx, db, d.finalUpdate.endPosition)
	return err
}

// readRows reads the forget's removal and the new rows. It returns false if they exceed maxBytes, or if the file's
// journal of forgets does not reach back far enough.
func (d *forgetDelta) readRows(ctx context.Context, db database, from replica.Position, maxBytes int) (fits bool, err error) {
	const payloadBytes, entryBytes = 48, 8
	to, rows := d.finalUpdate.endPosition, &d.finalUpdate.rows
	if from == (replica.Position{}) {
		rows.Removal = &replica.Removal{ID: d.finalUpdate.tip.Forget}
		rows.Removal.Gaps, err = db.Gaps(ctx)
	} else {
		rows.Removal, err = db.RemovalSince(ctx, from)
	}
	if err != nil || rows.Removal == nil {
		return false, err
	}
	rows.Removal.Gaps = rows.Removal.Gaps.Before(to.Transaction)
	budget := maxBytes - len(catalog.AppendRemoval(nil, rows.Removal))
	take := func(size int) error {
		budget -= size
		if budget <= 0 {
			return errRowsTooLarge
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
	if errors.Is(err, errRowsTooLarge) {
		return false, nil
	}
	return budget > 0, err
}

var errRowsTooLarge = errors.New("the rows are too many for one step")

// finalizeIfLastStep counts the chunks of update u as sent. If they were the last ones, it turns u into the final
// update, with the removal and the other rows. more is true if chunks are left for later steps.
func (d *forgetDelta) finalizeIfLastStep(u *stepUpdate, more bool) error {
	chunks := u.rows.Chunks
	d.unsentChunks -= len(chunks)
	switch {
	case !more && d.unsentChunks == 0:
		*u = d.finalUpdate
		u.rows.Chunks = chunks
	case len(chunks) == 0:
		return errConcurrentForget // some planned chunks were forgotten since; those already sent are kept
	}
	return nil
}

// readFileState returns a file's rows up to position at, whose Forgets must be the file's current count. db must be a
// consistent view.
func readFileState(ctx context.Context, db database, at replica.Position) (*bucketformat.State, error) {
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

// checkRevision returns an error if at, the requested last revision, does not exist in the source or the target is
// already past it. Zero requests the latest revision, and always passes.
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

// extendToRevision extends position target to cover the transactions up to revision at, and all content that they
// refer to.
func extendToRevision(ctx context.Context, db database, at int64, target replica.Position) (replica.Position, error) {
	goal := target
	for {
		records, err := db.Records(ctx, goal.Transaction, at, maxRowBytesPerStep)
		if err != nil {
			return goal, err
		}
		if len(records) == 0 {
			return extendToPayloadChunks(ctx, db, target.Payload, goal)
		}
		end, err := db.Extent(ctx, records)
		if err != nil {
			return goal, err
		}
		goal = maxPosition(goal, end)
	}
}

// extendToPayloadChunks extends goal to cover the chunks of all its payloads with row ids above after. An unreferenced
// payload may have later chunks than the referenced payloads that follow it.
func extendToPayloadChunks(ctx context.Context, db database, after int64, goal replica.Position) (replica.Position, error) {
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

// positionForRevision returns the position up to which a file's rows must be sent to bring a receiver at position from
// to revision at. If at is zero, it returns the file's current position.
func positionForRevision(ctx context.Context, db database, at int64, from replica.Position) (replica.Position, error) {
	latest, err := db.Position(ctx)
	if err != nil || at == 0 {
		return latest, err
	}
	gaps, err := db.Gaps(ctx)
	if err == nil {
		err = checkNotForgotten(gaps, at)
	}
	if err != nil {
		return latest, err
	}
	goal, err := extendToRevision(ctx, db, at, from)
	goal.Forgets = latest.Forgets
	return goal, err
}

// lastPayload returns the row id of the last payload that a file at position at still has, or zero.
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

// checkNotForgotten returns an error with CodeForgotten if revision at was forgotten.
func checkNotForgotten(gaps catalog.Gaps, at int64) error {
	if !gaps.Has(at) {
		return nil
	}
	return &stardust.Error{
		Status: stardust.StatusNotFound, Code: stardust.CodeForgotten,
		Message: fmt.Sprintf("revision %d was forgotten; the next that remains is %d", at, gaps.FirstKeptAtOrAfter(at)),
	}
}

// maxPosition returns the field-wise maximum of two positions.
func maxPosition(a, b replica.Position) replica.Position {
	return replica.Position{Transaction: max(a.Transaction, b.Transaction), Chunk: max(a.Chunk, b.Chunk), Payload: max(a.Payload, b.Payload), Forgets: max(a.Forgets, b.Forgets)}
}
