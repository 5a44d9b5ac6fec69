package commit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

var (
	errNetwork  = errors.New("the network failed")
	errNotTaken = errors.New("not taken")
	errNotHere  = errors.New("not here")
)

// fakeUpstream records its calls, and holds the commits of other machines that a test gives it.
type fakeUpstream struct {
	t     *testing.T
	queue *Queue
	calls []string

	ahead                []*catalog.Transaction // what the tables lack
	lost                 bool                   // an Append has met them
	leased               chan struct{}          // if not nil, Begin waits until it is closed
	onlyUpstream         bool                   // Append takes the group, and the commit fails
	appendErr, followErr error
	reserved             int // reservations that are not released
}

func (q *testQueue) attach() *fakeUpstream {
	u := &fakeUpstream{t: q.t, queue: q.Queue}
	if err := q.Attach(q.t.Context(), u); err != nil {
		q.t.Fatal(err)
	}
	return u
}

// otherCreates has another writer make the first commit, of one directory.
func (u *fakeUpstream) otherCreates(name string) {
	u.ahead = append(u.ahead, &catalog.Transaction{ID: 2, Time: time.Now(), Facts: []catalog.Fact{
		catalog.IntFact(1, catalog.AttributeParent, 0), catalog.TextFact(1, catalog.AttributeName, name),
	}})
}

func (u *fakeUpstream) Begin(ctx context.Context) (Attempt, error) {
	if u.leased != nil {
		<-u.leased
	}
	if u.lost {
		if err := u.CatchUp(ctx); err != nil {
			return nil, errors.Join(errNotTaken, err)
		}
	}
	u.calls = append(u.calls, "turn")
	return u, nil
}

func (u *fakeUpstream) Append(_ *catalog.Tx, group Group) (bool, error) {
	u.calls = append(u.calls, fmt.Sprintf("append %d-%d", group.Before.Transaction, group.After.Transaction))
	u.lost = len(u.ahead) > 0
	if u.lost {
		return false, ErrUpstreamAhead
	}
	if u.onlyUpstream {
		u.otherCreates("a")
		return true, errDisk
	}
	return u.appendErr == nil, u.appendErr
}

func (u *fakeUpstream) CatchUp(ctx context.Context) error {
	u.calls = append(u.calls, "follow")
	for ; u.followErr == nil && len(u.ahead) > 0; u.ahead = u.ahead[1:] {
		if err := u.queue.ApplyRemoteCommits(ctx, false, func(p *Plan) error { return p.Replay(u.ahead[0]) }); err != nil {
			return err
		}
	}
	return u.followErr
}

func (u *fakeUpstream) Recover() error {
	if u.CatchUp(u.t.Context()) != nil {
		return errNotHere
	}
	return nil
}

func (*fakeUpstream) End()              {}
func (*fakeUpstream) IsReachable() bool { return true }

func (*fakeUpstream) RemoteID() uint64 { return 1 }
func (u *fakeUpstream) Reserve(context.Context, func() bool) (func(), error) {
	u.reserved++
	return func() { u.reserved-- }, nil
}

func (u *fakeUpstream) mustHaveSeen(want string) {
	u.t.Helper()
	if got := strings.Join(u.calls, ", "); got != want {
		u.t.Errorf("the upstream saw %q, want %q", got, want)
	}
}

func TestAResumedTurnHasOneReservationWhichEndsWithTheQueue(t *testing.T) {
	var u *fakeUpstream
	withQueue(t, func(t *testing.T, q *testQueue) {
		u = q.attach()
		turn := q.InheritTurn(1)
		for range 2 {
			if err := q.ReserveUpstream(t.Context(), turn); err != nil || u.reserved != 1 {
				t.Fatalf("%d reservations: %v", u.reserved, err)
			}
		}
	})
	if u.reserved != 0 {
		t.Errorf("%d reservations outlast the queue", u.reserved)
	}
}

func TestAGroupThatLostARaceRunsAgainOnTheWinnersState(t *testing.T) {
	withQueue(t, func(t *testing.T, q *testQueue) {
		u := q.attach()
		u.otherCreates("a")
		revisions, errs := q.together(mkdir("a"), mkdir("b"), mkdir("c"))
		if !tree.Refused(errs[0]) || errs[1] != nil || errs[2] != nil || !slices.Equal(revisions, []int64{0, 4, 6}) {
			t.Errorf("revisions %v, errors %v", revisions, errs)
		}
		u.mustHaveSeen("turn, append 0-6, follow, turn, append 2-6")
		q.mustHave("a b c")
	})
}

func TestARefusalOnStaleStateDoesNotStand(t *testing.T) {
	withQueue(t, func(t *testing.T, q *testQueue) {
		u := q.attach()
		u.otherCreates("a")
		revision, err := q.Commit(t.Context(), Write{Plan: func(p *Plan) error {
			_, err := p.planEdit(&Edit{Verb: Mkdir, At: Target{Entity: 1, Names: []string{"child"}}, New: true})
			return err
		}})
		if revision != 4 || err != nil {
			t.Errorf("revision %d, %v", revision, err)
		}
		u.mustHaveSeen("turn, append 0-0, follow, turn, append 2-4")
	})
}

func TestALocalWriteDoesNotAskTheUpstream(t *testing.T) {
	withQueue(t, func(t *testing.T, q *testQueue) {
		u := q.attach()
		if _, err := q.Commit(t.Context(), Write{Local: true, Plan: func(*Plan) error { return nil }}); err != nil {
			t.Error(err)
		}
		u.mustHaveSeen("")
	})
}

// Sent again one by one, writes that the upstream may have would be made twice.
func TestAFailedAppendFailsTheWholeGroupOnce(t *testing.T) {
	withQueue(t, func(t *testing.T, q *testQueue) {
		u := q.attach()
		u.appendErr = errNetwork
		_, errs := q.together(mkdir("a"), mkdir("a"), mkdir("b"))
		for i, err := range errs {
			if !errors.Is(err, errNetwork) {
				t.Errorf("write %d: %v", i, err)
			}
		}
		u.mustHaveSeen("turn, append 0-4")
		q.mustHave("")
		u.appendErr = nil
		if revision, err := q.Commit(t.Context(), mkdir("a")); revision != 2 || err != nil {
			t.Errorf("afterwards: revision %d, %v", revision, err)
		}
	})
}

func TestAGroupThatCannotCatchUpIsNotTaken(t *testing.T) {
	withQueue(t, func(t *testing.T, q *testQueue) {
		u := q.attach()
		u.otherCreates("a")
		u.followErr = errNetwork
		if _, err := q.Commit(t.Context(), mkdir("b")); !errors.Is(err, errNotTaken) || !errors.Is(err, errNetwork) {
			t.Errorf("got %v", err)
		}
		u.mustHaveSeen("turn, append 0-2, follow")
		q.mustHave("")
	})
}

func TestAGroupThatOnlyTheUpstreamHasIsFetchedAndNotWrittenAgain(t *testing.T) {
	for _, followErr := range []error{nil, errNetwork} {
		withQueue(t, func(t *testing.T, q *testQueue) {
			u := q.attach()
			u.onlyUpstream, u.followErr = true, followErr
			_, errs := q.together(mkdir("a"), mkdir("a"))
			want := map[error]error{errNetwork: errNotHere}[followErr]
			if !errors.Is(errs[0], want) || !tree.Refused(errs[1]) {
				t.Errorf("with %v: %v", followErr, errs)
			}
			u.mustHaveSeen("turn, append 0-2, follow")
			q.mustHave(map[error]string{nil: "a"}[followErr])
		})
	}
}

func TestTheQueueGoesOnWhileAWriteWaitsForAnotherMachine(t *testing.T) {
	withQueue(t, func(t *testing.T, q *testQueue) {
		u := q.attach()
		u.leased = make(chan struct{})
		impatient, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := q.Commit(impatient, mkdir("given up")); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a caller with a deadline: %v", err)
		}
		u.otherCreates("a")
		_, err := q.Commit(t.Context(), Write{Local: true, Plan: func(*Plan) error { return nil }})
		if err := cmp.Or(err, q.CatchUp(t.Context())); err != nil {
			t.Error(err)
		}
		close(u.leased)
		if _, err := q.Commit(t.Context(), mkdir("b")); err != nil {
			t.Error(err)
		}
		q.mustHave("a b")
	})
}
