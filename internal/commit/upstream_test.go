package commit

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/tree"
)

var (
	errNetwork  = errors.New("the network failed")
	errNotTaken = errors.New("not taken")
	errNotHere  = errors.New("not here")
)

// fakeUpstream notes its calls, and has the commits of others that a test gives it.
type fakeUpstream struct {
	t     *testing.T
	calls []string

	ahead                []*catalog.Transaction // what the tables lack
	appendErr, followErr error
}

func (q *testQueue) attach() *fakeUpstream {
	u := &fakeUpstream{t: q.t}
	if err := q.Attach(q.t.Context(), u); err != nil {
		q.t.Fatal(err)
	}
	return u
}

// otherCreates has another writer make the first commit, of one directory.
func (u *fakeUpstream) otherCreates(name string) {
	u.ahead = append(u.ahead, &catalog.Transaction{ID: 2, Time: time.Now(), Facts: []catalog.Fact{
		catalog.Int64(1, catalog.AttributeParent, 0), catalog.String(1, catalog.AttributeName, name),
	}})
}

func (u *fakeUpstream) Append(tx *catalog.Tx, before catalog.Position) error {
	after, err := tx.Position()
	u.calls = append(u.calls, fmt.Sprintf("append %d-%d", before.Transaction, after.Transaction))
	if len(u.ahead) > 0 {
		return ErrUpstreamAhead
	}
	return cmp.Or(err, u.appendErr)
}

func (u *fakeUpstream) Follow(apply ApplyFunc) error {
	u.calls = append(u.calls, "follow")
	for ; u.followErr == nil && len(u.ahead) > 0; u.ahead = u.ahead[1:] {
		if err := apply(func(p *Plan) error { return p.Replay(u.ahead[0]) }); err != nil {
			return err
		}
	}
	return u.followErr
}

func (u *fakeUpstream) Turn(ApplyFunc)           { u.calls = append(u.calls, "turn") }
func (u *fakeUpstream) NotTaken(err error) error { return errors.Join(errNotTaken, err) }
func (u *fakeUpstream) Reserve(ApplyFunc) error  { return nil }
func (u *fakeUpstream) Release()                 {}
func (u *fakeUpstream) NotHere(err error) error  { return errors.Join(errNotHere, err) }

func (u *fakeUpstream) mustHaveSeen(want string) {
	u.t.Helper()
	if got := strings.Join(u.calls, ", "); got != want {
		u.t.Errorf("the upstream saw %q, want %q", got, want)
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
			_, err := p.plan(&Edit{Verb: Mkdir, At: Target{Entity: 1, Names: []string{"child"}}, New: true})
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
	onlyUpstream := func() (bool, error) { return true, errDisk }
	u := &fakeUpstream{t: t}
	if err := WithRetry(u, onlyUpstream, nil); err != nil {
		t.Error(err)
	}
	u.mustHaveSeen("follow")

	u.followErr = errNetwork
	err := WithRetry(u, onlyUpstream, nil)
	failed, ok := errors.AsType[*UpstreamError](err)
	if !ok || !errors.Is(failed.Of(nil), errNotHere) {
		t.Fatalf("without a network: %v", err)
	}
	refusal := tree.Refuse(tree.Taken, "the name is taken")
	if got := failed.Of(refusal); !errors.Is(got, refusal) {
		t.Errorf("a refusal in that group became %v", got)
	}
}
