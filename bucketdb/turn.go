package bucketdb

import (
	"context"
	"slices"
	"time"

	"github.com/stardustdb/stardust/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/clock"
	"github.com/stardustdb/stardust/internal/commit"
	"github.com/stardustdb/stardust/internal/silence"
)

// leastTurn is the minimum wait for the writer whose turn it is, which may be farther
// from the bucket.
const leastTurn = 100 * time.Millisecond

// longestTrip bounds the estimate of a batch's round trip to the bucket: one that took
// longer was retried, or had large packs.
const longestTrip = time.Second

// turns tracks whose turn it is to write: the active writer that wrote least recently.
// All writers derive this from the same log, so they need not communicate. It only
// decides who waits for whom, and how long; the store is what prevents overwrites.
type turns struct {
	order []bucketformat.Nonce // writers that seem to write continuously
	// passed lists the writers that let their turn pass. Nobody waits for them until
	// they have written twice.
	passed []bucketformat.Nonce
}

// mostPassed bounds the length of turns.passed.
const mostPassed = 64

// wrote takes note of a batch's writer.
func (t *turns) wrote(w bucketformat.Nonce) {
	if i := slices.Index(t.order, w); i >= 0 {
		t.passed = append(t.passed, t.order[:i]...)
		t.passed = t.passed[max(0, len(t.passed)-mostPassed):]
		t.order = slices.Delete(t.order, 0, i+1)
	} else if i := slices.Index(t.passed, w); i >= 0 {
		t.passed = slices.Delete(t.passed, i, i+1)
		return
	}
	t.order = append(t.order, w)
}

// before returns how many others a writer lets go first.
func (t *turns) before(w bucketformat.Nonce) int { return max(0, slices.Index(t.order, w)) }

// Turn implements commit.Upstream: it waits while others should go first, and follows
// what they write meanwhile.
func (l *live) Turn(apply commit.ApplyFunc) {
	if !l.holdsClaim() {
		l.awaitTurn(apply)
	}
	if l.race.lost >= lossesBeforeClaim && l.race.took > l.slot() {
		l.race.claims++
		l.claim(apply, 2*l.race.took)
	}
	l.race.began = time.Now() //nolint:forbidigo // how long it takes, whatever the time is
}

// Reserve implements commit.Upstream. A transaction reads before it writes, so it would lose every race against a
// busy writer. It claims the next batch if another writer has just been active.
func (l *live) Reserve(apply commit.ApplyFunc) error {
	if err := l.Follow(apply); err != nil {
		return notWritten(err)
	}
	if time.Since(l.followed) <= reservedSlots*l.slot() && !l.holdsClaim() {
		l.awaitTurn(apply)
		l.claim(apply, reservedSlots*l.slot())
	}
	return nil
}

// Release implements commit.Upstream. It ends the claim of a transaction that has written nothing.
func (l *live) Release() {
	if l.holdsClaim() {
		ctx := silence.WithLimit(context.Background(), l.options.Timeout)
		defer ctx.Stop()
		_ = l.appendEmpty(ctx, l.writer.Next()) // or else the others wait it out
	}
}

// reservedSlots is for how many slots other writers wait for a transaction.
const reservedSlots = 5

// slot is how long a writer waits for the one whose turn it is.
func (l *live) slot() time.Duration { return max(leastTurn, 2*l.trip) }

func (l *live) awaitTurn(apply commit.ApplyFunc) {
	defer l.honorClaims(apply)
	if l.race.lost == 0 {
		_ = clock.Sleep(context.Background(), max(l.options.Linger, l.returning()))
	}
	others := l.turns.before(l.writer.ID)
	// A newcomer who finds others faster goes right after another's batch.
	pushes := l.race.lost > 1 && !slices.Contains(l.turns.order, l.writer.ID)
	if pushes {
		others = 1
	}
	// It takes each of them a trip, at least, and following takes less.
	_ = clock.Sleep(context.Background(), time.Duration(others-1)*l.trip)
	for others > 0 {
		ctx, cancel := context.WithTimeout(context.Background(), time.Duration(others)*l.slot())
		came := l.watch(ctx, apply, l.trip/16+time.Millisecond) // a near store answers at once
		cancel()
		if !came || pushes {
			return
		}
		// Those before it may be gone, while ever new writers come.
		others = min(others-1, l.turns.before(l.writer.ID))
	}
}

// returning is how long callers whose writes shared the last batch get to send their
// next ones: a write that just misses a trip waits for two, so a fiftieth of a trip is
// well spent.
func (l *live) returning() time.Duration {
	if l.writer.Last == nil || l.writer.Last.Writer != l.writer.ID || len(l.writer.Last.Rows.Records) < 2 {
		return 0
	}
	return min(l.trip/50, 2*time.Millisecond)
}

// watch waits for another writer's batch and applies it. It gives up when ctx ends or
// something goes wrong, which the write will find, too.
func (l *live) watch(ctx context.Context, apply commit.ApplyFunc, every time.Duration) bool {
	f, err := l.follower(ctx, apply)
	for err == nil && ctx.Err() == nil {
		var came bool
		if came, err = f.next(ctx); came {
			f.announce()
			return true
		}
		_ = clock.Sleep(ctx, every)
	}
	return false
}
