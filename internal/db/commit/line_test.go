package commit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/base/status"
)

func (q *testQueue) take(patience time.Duration) *Turn {
	q.t.Helper()
	turn, err := q.TakeTurn(q.t.Context(), TurnOptions{RevokeAfter: patience, OwnerPID: 4711})
	if err != nil {
		q.t.Fatal(err)
	}
	return turn
}

// served lets writers arrive behind a turn, and returns the order of their commits. A name that begins with
// "x" takes an exclusive turn, and one with "p" a turn with a patience.
func (q *testQueue) served(names ...string) (order []string) {
	first := q.take(0)
	var all sync.WaitGroup
	for _, name := range names {
		all.Go(func() {
			ctx := q.t.Context()
			patience, takesTurn := map[byte]time.Duration{'x': 0, 'p': AutomaticTurnTimeout}[name[0]]
			if takesTurn {
				ctx = WithTurn(ctx, q.take(patience).ID())
			}
			if _, err := q.Commit(ctx, Write{Plan: func(*Plan) error { order = append(order, name); return nil }}); err != nil {
				q.t.Error(err)
			}
		})
		synctest.Wait()
	}
	first.End()
	all.Wait()
	return order
}

func TestTheLineIsServedInOrder(t *testing.T) {
	withQueue(t, func(t *testing.T, q *testQueue) {
		for arrival, want := range map[string]string{
			"x1 w1 x2 x3 w2": "x1 w1 x2 x3 w2",
			"p1 x1 p2 p3":    "p1 x1 p2 p3",
			"p1 p2 w1 x1 w2": "w1 p1 p2 x1 w2", // a write never waits for two turns that nobody has asked for
		} {
			if got := q.served(strings.Fields(arrival)...); !slices.Equal(got, strings.Fields(want)) {
				t.Errorf("%s was served as %s, want %s", arrival, got, want)
			}
		}
	})
}

func TestATurnWithAPatienceEndsOnlyWhenSomebodyHasWaited(t *testing.T) {
	withQueue(t, func(t *testing.T, q *testQueue) {
		turn := q.take(AutomaticTurnTimeout)
		_ = clock.Sleep(t.Context(), time.Hour)
		if _, err := turn.Commit(t.Context(), mkdir("a")); err != nil {
			t.Errorf("alone: %v", err)
		}
		turn = q.take(AutomaticTurnTimeout)
		began := time.Now()
		if _, err := q.Commit(t.Context(), mkdir("b")); err != nil || time.Since(began) != AutomaticTurnTimeout {
			t.Errorf("a write has waited for %v: %v", time.Since(began), err)
		}
		if _, err := turn.Commit(t.Context(), mkdir("late")); !errors.Is(err, ErrTurnEnded) {
			t.Errorf("a plan of the turn: %v", err)
		}
		if _, err := q.Commit(WithTurn(t.Context(), turn.ID()), mkdir("c")); err != nil {
			t.Errorf("a batch of the turn: %v", err)
		}
		q.mustHave("a b c")
	})
}

func TestAWaitForAnExclusiveTurnEndsAndSaysWhy(t *testing.T) {
	withQueue(t, func(t *testing.T, q *testQueue) {
		turn, taken := q.take(0), time.Now()
		turn.Activity.Begin()
		patient, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		for _, c := range []struct {
			name  string
			wait  func() error
			lasts time.Duration
			want  status.Status
		}{
			{"a write", func() error { _, err := q.Commit(t.Context(), mkdir("b")); return err }, MaxWait, status.Conflict},
			{"a turn", func() error { _, err := q.TakeTurn(t.Context(), TurnOptions{}); return err }, MaxWait, status.Conflict},
			{"a turn with a deadline", func() error { _, err := q.TakeTurn(patient, TurnOptions{}); return err }, time.Hour - 2*MaxWait, status.Canceled},
		} {
			began := time.Now()
			err := c.wait()
			owner := fmt.Sprintf("process 4711 has had its turn for %.1f seconds", time.Since(taken).Seconds())
			if !errors.Is(err, c.want) || !strings.Contains(err.Error(), owner) || time.Since(began) != c.lasts {
				t.Errorf("%s, after %v: %v", c.name, time.Since(began), err)
			}
		}
		if _, err := q.Commit(t.Context(), Write{Local: true, Plan: func(*Plan) error { return nil }}); err != nil {
			t.Errorf("a local write: %v", err)
		}
		if _, err := turn.Commit(t.Context(), mkdir("a")); err != nil {
			t.Errorf("its own commit: %v", err)
		}
		q.mustHave("a")
	})
}

func TestAWriteOutwaitsAnyNumberOfShorterTurns(t *testing.T) {
	withQueue(t, func(t *testing.T, q *testQueue) {
		var turns sync.WaitGroup
		for range 5 {
			turns.Go(func() {
				defer q.take(0).End()
				_ = clock.Sleep(t.Context(), MaxWait-time.Second)
			})
		}
		synctest.Wait()
		if _, err := q.Commit(t.Context(), mkdir("a")); err != nil {
			t.Error(err)
		}
		turns.Wait()
	})
}

func TestTheTurnsBeforeAWriteDoNotAddUp(t *testing.T) {
	for name, c := range map[string]struct {
		lasts time.Duration // each turn, unless it is taken away
		busy  bool
		want  time.Duration
	}{
		"silent": {lasts: time.Hour, want: MaxWait - 3*time.Second},
		"busy":   {lasts: 25 * time.Second, busy: true, want: 47 * time.Second},
	} {
		withQueue(t, func(t *testing.T, q *testQueue) {
			ctx, cancel := context.WithCancel(t.Context())
			var turns sync.WaitGroup
			for range 4 {
				turns.Go(func() {
					turn, err := q.TakeTurn(ctx, TurnOptions{})
					if err != nil {
						return
					}
					defer turn.End()
					if c.busy {
						turn.Activity.Begin()
					}
					_ = clock.Sleep(ctx, c.lasts)
				})
			}
			_ = clock.Sleep(ctx, 3*time.Second)
			began := time.Now()
			_, err := q.Commit(ctx, mkdir("a"))
			if err != nil || time.Since(began) != c.want {
				t.Errorf("%s: after %v, want %v: %v", name, time.Since(began), c.want, err)
			}
			cancel()
			turns.Wait()
		})
	}
}

func TestATurnIsFreeOnlyWithoutOtherWriters(t *testing.T) {
	withQueue(t, func(t *testing.T, q *testQueue) {
		turn := q.TakeFreeTurn(TurnOptions{})
		if turn == nil || q.TakeFreeTurn(TurnOptions{}) != nil {
			t.Fatal("exactly the first turn must be free")
		}
		turn.End()
		for _, local := range []bool{false, true} {
			_, err := q.Commit(t.Context(), Write{Local: local, Plan: func(*Plan) error {
				if q.TakeFreeTurn(TurnOptions{}) != nil {
					t.Errorf("a turn is free during a commit; local: %v", local)
				}
				return nil
			}})
			if err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestAnAdmittedWriteThatLosesItsTurnWaitsForNoOtherTurn(t *testing.T) {
	for _, isRetry := range []bool{false, true} {
		withQueue(t, func(t *testing.T, q *testQueue) {
			ctx := t.Context()
			if isRetry {
				ctx = WithTurn(ctx, q.take(AutomaticTurnTimeout).ID())
			}
			ctx, leave := q.AdmitIfFree(ctx, 4711)
			if leave == nil {
				t.Fatal("the write was not admitted")
			}
			var other sync.WaitGroup
			other.Go(func() {
				defer q.take(0).End()
				_ = clock.Sleep(t.Context(), time.Minute)
			})
			_ = clock.Sleep(ctx, 2*AutomaticTurnTimeout) // the disk stalls
			began := time.Now()
			_, err := q.Commit(ctx, mkdir("a"))
			if err != nil || time.Since(began) != 0 {
				t.Errorf("retry %v: the write waited %v: %v", isRetry, time.Since(began), err)
			}
			leave()
			other.Wait()
		})
	}
}

func TestASlowWriteIsNotReportedAsALongTransaction(t *testing.T) {
	withQueue(t, func(t *testing.T, q *testQueue) {
		var owners []int
		q.OnLongTurn = func(ownerPID int, _ time.Duration) { owners = append(owners, ownerPID) }
		_, leave := q.AdmitIfFree(t.Context(), 1)
		_ = clock.Sleep(t.Context(), longTurn)
		leave()
		turn := q.TakeFreeTurn(TurnOptions{OwnerPID: 2})
		_ = clock.Sleep(t.Context(), longTurn)
		turn.End()
		if !slices.Equal(owners, []int{2}) {
			t.Errorf("reported the turns of %v, want only that of 2", owners)
		}
	})
}

func TestATurnYieldsOnlyToAWriteThatWouldFail(t *testing.T) {
	const second = time.Second
	retry, plan := TurnOptions{RevokeAfter: AutomaticTurnTimeout}, TurnOptions{RevokeAfter: AutomaticTurnTimeout, IsForGuestPlan: true}
	for name, c := range map[string]struct {
		turn             TurnOptions
		busy             time.Duration // for how long the owner makes calls
		deadline, cancel time.Duration // of the writes
		unattended       bool

		waits        time.Duration
		writes, ends bool
	}{
		"abandoned":                  {waits: MaxWait, writes: true, ends: true},
		"abandoned later":            {busy: 9 * second, waits: MaxWait, writes: true, ends: true},
		"used not long ago":          {busy: 11 * second, waits: MaxWait},
		"abandoned, with a deadline": {deadline: 25 * second, waits: 24 * second, writes: true, ends: true},
		"not idle for long enough":   {deadline: 15 * second, waits: 15 * second},
		"abandoned, and canceled":    {cancel: 21 * second, waits: 21 * second, ends: true},
		"abandoned, and unattended":  {unattended: true, waits: MaxWait},
		"a retry":                    {turn: retry, busy: 5 * second, deadline: second, waits: second * 3 / 4, writes: true, ends: true},
		"a retry, and canceled":      {turn: retry, cancel: second, waits: second},
		"a plan":                     {turn: plan, deadline: second, waits: second},
	} {
		withQueue(t, func(t *testing.T, q *testQueue) {
			turn, err := q.TakeTurn(t.Context(), c.turn)
			if err != nil {
				t.Fatal(err)
			}
			turn.Activity.Begin()
			time.AfterFunc(c.busy, turn.Activity.End)
			ctx, cancel := context.WithTimeout(t.Context(), cmp.Or(c.deadline, time.Hour))
			defer cancel()
			time.AfterFunc(cmp.Or(c.cancel, time.Hour), cancel)
			if c.unattended {
				ctx = WithBackgroundWrite(ctx)
			}
			began := time.Now()
			var writers sync.WaitGroup
			for _, directory := range []string{"a", "b", "c"} {
				writers.Go(func() {
					_, err := q.Commit(ctx, mkdir(directory))
					if (err == nil) != c.writes || time.Since(began) != c.waits {
						t.Errorf("%s: after %v: %v", name, time.Since(began), err)
					}
				})
			}
			writers.Wait()
			if turn.HasEnded() != c.ends {
				t.Errorf("%s: that the turn is over is %v", name, turn.HasEnded())
			}
		})
	}
}
