package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/core"
)

// # The problem
//
// Without Live, a write returns before the bucket has it. In a rolling deployment, the new machine starts while the old
// one runs, so two transactions could read the same counter and both succeed. The machines can talk only through the log.
//
// # Invariants
//
//   - The head of the log has a [bucketformat.Claim]. A machine changes it by appending an empty batch, so the store decides
//     every race.
//   - A machine that can reach the bucket starts its service only while it holds the claim, and with all of the log's commits.
//   - A new machine that has downloaded the database, or has seen another holder, does not start in an outage, even after a restart.
//   - A holder gives the claim up only after its writes have ended and the bucket has them.
//   - A holder loses the claim against its will only if it leaves a question unanswered for silenceLimit. It may be cut
//     off and still write. Those writes are replayed later, since an outage must not stop a lone service.
//   - A machine that was paused asks the log before its next write, and one that knows itself replaced writes nothing.
//
// # Steps
//
//  1. The new machine downloads the database. If another machine holds the claim, it sets the state Requested.
//  2. The holder sees that at its next push or poll. It fences its file, pushes, and sets HandedOver.
//  3. The new machine takes the claim, pulls the last commits, and starts its service.
//
// A machine that has run the service before sets Pinged instead of Requested, and gives up if the holder answers. Otherwise two
// machines that are restarted whenever they stop would take the database from each other forever.

const (
	// silenceLimit is how long a holder may take to answer. It polls three times as often.
	silenceLimit = 30 * time.Second
	// answerPollInterval is the pause between two reads of the log by a machine that waits for an answer.
	answerPollInterval = 250 * time.Millisecond
	// releaseTimeout is how long a stopping machine tries to give up its claim.
	releaseTimeout = 5 * time.Second
)

// handover is one machine's side of those steps.
type handover struct {
	log     claimLog
	record  *serviceRecord
	problem func(error)

	hasHeld bool // this run has held the claim
	// pushed has the head that the latest push has left, which saves a poll.
	pushed chan *batchlog.Batch
	// isRequested is true once this machine has begun to hand the database over, and isReplaced once another has it.
	isRequested, isReplaced atomic.Bool
}

// acquire takes the claim, after its holder has given it up or has stayed silent. It returns ErrReplaced if the holder
// answers, unless mayRequest is true. waiting is called whenever it has to wait.
//
// A machine that may request waits out an outage while another has the claim, or may have.
func (h *handover) acquire(ctx context.Context, mayRequest bool, waiting func()) error {
	var seen bucketformat.Claim // the claim at the last read, if this machine had to wait
	var since time.Time         // since when that was unchanged, and the bucket was reachable
	for {
		isSilent := !since.IsZero() && time.Since(since) >= silenceLimit
		claim, err := h.log.update(ctx, func(claim bucketformat.Claim) (bucketformat.Claim, error) {
			if !mayRequest && hasAnswered(seen, claim) && claim.Holder != h.record.id {
				return claim, ErrReplaced
			}
			if mayRequest && h.record.isNew() && h.isOthers(claim) {
				h.problem(h.record.save(stateJoining))
			}
			return h.nextClaim(claim, mayRequest, isSilent && claim == seen), nil
		})
		switch {
		case err == nil && claim.State == bucketformat.Held && claim.Holder == h.record.id:
			h.hasHeld = true
			if h.record.isNew() { // so that a restart knows its own claim
				h.problem(h.record.save(stateJoining))
			}
			return nil
		case err != nil && !(isOutage(err) && mayRequest && (h.isOthers(claim) || h.record.state == stateJoining)):
			return err
		case err != nil:
			since = time.Time{} // the holder may have had no chance to answer either
		case claim != seen || since.IsZero():
			seen, since = claim, time.Now() //nolint:forbidigo // waits take real time
		}
		waiting()
		if err := clock.Sleep(ctx, answerPollInterval); err != nil {
			return err
		}
	}
}

func (h *handover) isOthers(claim bucketformat.Claim) bool {
	return claim.State != bucketformat.Unclaimed && claim.Holder != h.record.id
}

// hasAnswered reports whether a change of the claim shows that a machine runs the service.
func hasAnswered(before, after bucketformat.Claim) bool {
	isRunning := after.State != bucketformat.Unclaimed && after.State != bucketformat.HandedOver
	return before.State != bucketformat.Unclaimed && isRunning && (after.Holder != before.Holder || after.Answers != before.Answers)
}

// nextClaim returns what a machine that wants the database makes of a claim. isSilent says that it has lasted for silenceLimit.
func (h *handover) nextClaim(claim bucketformat.Claim, mayRequest, isSilent bool) bucketformat.Claim {
	isFree := claim.State == bucketformat.Unclaimed || claim.Holder == h.record.id
	if claim.State == bucketformat.HandedOver {
		isFree = mayRequest // it is meant for the machine that asked
	}
	switch {
	case isFree, isSilent:
		return h.answer(claim, bucketformat.Held)
	case mayRequest:
		claim.State = bucketformat.Requested
	case claim.State == bucketformat.Held:
		claim.State = bucketformat.Pinged
	}
	return claim
}

// answer returns this machine's claim in some state, which differs from the one before it.
func (h *handover) answer(before bucketformat.Claim, state bucketformat.ClaimState) bucketformat.Claim {
	return bucketformat.Claim{State: state, Holder: h.record.id, Answers: before.Answers + 1}
}

// notePush passes on the head that a push has left. Only one goroutine may call it at a time.
func (h *handover) notePush(head *batchlog.Batch) {
	select {
	case <-h.pushed:
	default:
	}
	h.pushed <- head
}

// release gives up the claim of a machine that has stopped, and has pushed everything.
func (h *handover) release(ctx context.Context) {
	if !h.hasHeld || h.isReplaced.Load() {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	h.log.disconnect() // a local directory may have been replaced since
	select {
	case head := <-h.pushed:
		h.log.assume(head)
	default:
		h.log.assume(h.log.head) // if it is outdated, the append fails, and the log is read
	}
	_, err := h.log.update(ctx, func(claim bucketformat.Claim) (bucketformat.Claim, error) {
		switch {
		case claim.Holder != h.record.id, claim.State == bucketformat.HandedOver:
			return claim, nil
		case claim.State == bucketformat.Requested:
			return h.answer(claim, bucketformat.HandedOver), nil
		}
		return bucketformat.Claim{}, nil
	})
	if err != nil {
		h.problem(fmt.Errorf("the bucket was not told that the service has stopped, so another machine will wait %v at its start: %w", silenceLimit, err))
	}
}

// claimWatch follows the log while the service runs. It answers other machines, and notices their commits.
type claimWatch struct {
	*handover
	db *stardust.DB
	// fence makes the service's writes fail, and returns once none is under way. It may be called again.
	fence func(context.Context) error
	// push pushes all that the file has, and stop stops the service.
	push func(context.Context) error
	stop func(cause error)

	draining  sync.WaitGroup
	isDrained bool          // the file is fenced, and the bucket has all of its writes
	drained   chan struct{} // tells run so; it must have room for one value
	isBehind  bool          // the log has another writer's commits
}

// run polls until ctx ends. The pause grows from one second to ten, and a push counts as a poll.
func (w *claimWatch) run(ctx context.Context) {
	defer w.draining.Wait()
	if !w.hasHeld { // the start has met an outage, so only a push can tell that this is the right bucket
		select {
		case <-ctx.Done():
			return
		case head := <-w.pushed:
			w.log.assume(head)
		}
		w.reportFailure(ctx, w.look(ctx))
	}
	woken := make(chan chan struct{})
	var beating sync.WaitGroup
	defer beating.Wait()
	beating.Go(func() { w.beat(ctx, woken) })
	for polls, hasFailed := 0, false; ; {
		asked := make(chan struct{})
		select {
		case asked = <-woken:
			w.log.isFresh = false
		case <-ctx.Done():
			return
		case head := <-w.pushed:
			w.log.assume(head)
		case <-w.drained:
			w.isDrained = true
		case <-time.After(nextPollDelay(time.Second, polls)):
			polls++
		}
		err := w.look(ctx)
		close(asked)
		w.reportFailure(ctx, err)
		if err != nil && !hasFailed { // a short outage must not use up the time for an answer
			polls = 0
		}
		hasFailed = err != nil
	}
}

// beat renews the heartbeat that the service's commits check, until ctx ends. After a pause of this process, it first sends a
// channel to woken, and waits until that is closed, which says that the log has been asked. An answer is not needed, since
// a lone service must go on in an outage.
func (w *claimWatch) beat(ctx context.Context, woken chan<- chan struct{}) {
	wallClock := func() time.Time {
		return time.Now().Round(0) //nolint:forbidigo // the monotonic clock stands still while a machine is suspended
	}
	file := (*core.DB)(w.db).Replica()
	last, unpin := wallClock(), file.PinHeartbeat()
	defer func() { unpin() }()
	for clock.Sleep(ctx, commit.MaxHeartbeatAge/5) == nil {
		for limit := commit.MaxHeartbeatAge; wallClock().Sub(last) > limit; limit = silenceLimit { // it may be paused again meanwhile
			last = wallClock()
			asked := make(chan struct{})
			select {
			case woken <- asked:
				<-asked
			case <-ctx.Done():
				return
			}
		}
		unpinOld := unpin
		last, unpin = wallClock(), file.PinHeartbeat()
		unpinOld()
	}
}

func (w *claimWatch) reportFailure(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil {
		w.problem(fmt.Errorf("look for other machines: %w", err))
	}
}

// look reads the head of the log, and does what it calls for.
func (w *claimWatch) look(ctx context.Context) error {
	claim, err := w.log.update(ctx, func(claim bucketformat.Claim) (bucketformat.Claim, error) { return w.respond(ctx, claim), nil })
	if err != nil {
		return err
	}
	isOwn := claim.Holder == w.record.id && claim.State != bucketformat.HandedOver
	switch {
	case isOwn && !w.hasHeld:
		w.hasHeld = true
	case isOwn, w.isReplaced.Load():
	case w.hasHeld:
		err = ErrReplaced
	default: // the service has started in an outage, and the holder may be long dead
		err = w.acquire(ctx, false, func() {})
	}
	if w.hasHeld && w.record.isNew() {
		w.problem(w.record.save(stateServing))
	}
	if errors.Is(err, ErrReplaced) {
		w.isReplaced.Store(true)
		w.problem(w.record.save(stateReplaced))
		w.problem(fmt.Errorf("%w; the service is stopped at its next write, or once that machine commits", ErrReplaced))
		err = w.fence(ctx)
	}
	return cmp.Or(err, w.noticeCommits(ctx))
}

// respond returns what a running machine makes of a claim. A request also makes it begin to hand the database over.
func (w *claimWatch) respond(ctx context.Context, claim bucketformat.Claim) bucketformat.Claim {
	if w.isOthers(claim) || claim.State == bucketformat.HandedOver || w.isReplaced.Load() {
		return claim
	}
	if claim.State == bucketformat.Requested && !w.isRequested.Swap(true) {
		w.problem(w.record.save(stateReplaced))
		w.draining.Go(func() { w.drain(ctx) })
	}
	switch {
	case w.isDrained:
		return w.answer(claim, bucketformat.HandedOver)
	case w.isRequested.Load():
		return w.answer(claim, bucketformat.Requested) // the last push may take longer than silenceLimit
	case claim.State != bucketformat.Held:
		return w.answer(claim, bucketformat.Held)
	}
	return claim
}

// drain ends the service's writes, and pushes them.
func (w *claimWatch) drain(ctx context.Context) {
	for w.fence(ctx) == nil {
		switch err := w.push(ctx); {
		case err == nil, errors.Is(err, ErrBehind):
			w.drained <- struct{}{}
			return
		case isHistoryConflict(err):
			w.stop(err) // the writes are replayed once the service has ended
			return
		}
		if clock.Sleep(ctx, time.Second) != nil { // the regular pushes report the failure
			return
		}
	}
}

// noticeCommits fences the file if the log has another writer's commits. It stops the service of a machine that was replaced.
func (w *claimWatch) noticeCommits(ctx context.Context) error {
	local, err := (*core.DB)(w.db).Replica().Position(ctx)
	end := w.log.position()
	if err != nil || end.Transaction <= local.Transaction && end.Payload <= local.Payload {
		return err
	}
	switch {
	case w.isReplaced.Load():
		w.stop(ErrReplaced)
	case !w.isBehind:
		w.problem(errors.New("another machine has pushed, so the service reads an old state; a restart catches up, and a write here fails and stops the service"))
	}
	w.isBehind = true
	return w.fence(ctx)
}
