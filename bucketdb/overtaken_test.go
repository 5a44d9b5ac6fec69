package bucketdb

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

func TestReplicateFailsIfItsReplayLeavesAChangeOut(t *testing.T) {
	store := newStore()
	d := newDeployment(t, store)
	d.write("a")
	d.options.Follow.Every = time.Hour
	m := d.background()
	other := mustClone(t, store)
	put(t, other, "a", []byte("theirs"))
	mustPush(t, other, store)
	kit.Must(t, m.db.Tree().Delete("a", nil))
	err := m.end()
	if !errors.Is(err, ErrLeftOut) || !errors.Is(err, ErrNotPushed) || !strings.Contains(err.Error(), "db.diverged") {
		t.Errorf("it ended with %v", err)
	}
}

func TestAnIdleServiceIsCheapAndIsWarnedOfAnotherWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memory.New(nil)
		billed := newBill(store)
		d := newDeployment(t, billed)
		d.write("a")
		d.options.Follow.Every = time.Second
		var warnings atomic.Int32
		d.options.Follow.Problem = func(err error) {
			if strings.Contains(err.Error(), "reads an old state") {
				warnings.Add(1)
			}
		}
		err := d.run(func(ctx context.Context, db *stardust.DB) {
			pushEmpty(t, store)
			wait(time.Minute + time.Second/2)
			billed.settle()
			wait(time.Minute)
			items, _ := billed.settle()
			if warnings.Load() != 0 || !maps.Equal(items, map[string]int{"head log": 6}) {
				t.Errorf("an idle minute took %v, and gave %d warnings", items, warnings.Load())
			}
			other := mustClone(t, store)
			put(t, other, "b", []byte("b"))
			mustPush(t, other, store)
			for _, pause := range []time.Duration{12 * time.Second, time.Hour} {
				wait(pause)
				if warnings.Load() != 1 || ctx.Err() != nil {
					t.Errorf("after %v: %d warnings; stopped by %v", pause, warnings.Load(), context.Cause(ctx))
				}
			}
			mustHaveCode(t, "a write on the old state", write(db, "c"), CodeNotWritten)
			<-ctx.Done()
		})
		if !errors.Is(err, ErrBehind) || errors.Is(err, ErrNotPushed) {
			t.Errorf("it ended with %v", err)
		}
		d.write("c")
		d.mustServe("a", "b", "c")
	})
}

// hangingWrites is a store whose writes get no answer once hangs is set.
type hangingWrites struct {
	objectstore.Store
	hangs atomic.Bool
}

func (h *hangingWrites) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	if h.hangs.Load() {
		<-ctx.Done()
	}
	return h.Store.Put(ctx, path, body, options)
}

func TestAReplayGivesUpOnABucketThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &hangingWrites{Store: memory.New(nil)}
		d := newDeployment(t, store)
		d.write("a")
		d.options.Follow.Every, d.options.Follow.StopTimeout = time.Hour, time.Minute
		d.options.Replayed = func(*ReplayReport) { store.hangs.Store(true) }
		err := d.run(func(_ context.Context, db *stardust.DB) {
			synctest.Wait() // for the first push
			newDeployment(t, store).write("theirs")
			put(t, db, "ours", nil)
		})
		if !errors.Is(err, ErrNotPushed) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("it ended with %v", err)
		}
	})
}

func TestALiveWriteThatLosesARaceSendsItsPackAgainOnlyAfterAGC(t *testing.T) {
	for collects, want := range map[bool]int{false: 1, true: 2} {
		store, data := memory.New(nil), noise.Bytes(1, 100<<10)
		other := openLive(t, store, &LiveOptions{Every: time.Hour})
		put(t, other.DB, "first", nil)
		var packs, losses atomic.Int64
		db := openLive(t, beforeEachCall(store, func(op string, path objectstore.Path) error {
			switch call := op + " " + path.String(); {
			case strings.HasPrefix(call, "put packs/"):
				packs.Add(1)
			case strings.HasPrefix(call, "put log/") && packs.Load() > 0 && losses.Add(1) <= 2:
				put(t, other.DB, fmt.Sprint(losses.Load()), []byte("small"))
				if collects && losses.Load() == 1 {
					collectAll(t, store)
				}
			}
			return nil
		}), &LiveOptions{Every: time.Hour})
		put(t, db.DB, "large", data)
		if packs.Load() != int64(want) {
			t.Errorf("with a gc %v: the pack was sent %d times", collects, packs.Load())
		}
		mustBeSound(t, store)
		mustEqual(t, db.DB, mustClone(t, store))
	}
}

func TestReplicateWarnsOfCommitsThatItBringsBack(t *testing.T) {
	store, elsewhere := newStore(), newStore()
	d := newDeployment(t, store)
	d.write("good")
	mustPush(t, mustClone(t, store), elsewhere)
	restore := backUp(t, store)
	var told error
	d.options.Follow.Problem = func(err error) { told = err }
	for _, step := range []struct {
		name  string
		do    func()
		warns bool
	}{
		{"a commit that was not pushed", func() {
			db := openDB(t, d.path)
			kit.Must(t, write(db, "bad"), db.Close())
		}, false},
		{"a restored bucket", restore, true},
		{"an older state at a new URL", func() { d.store = elsewhere }, true},
	} {
		told = nil
		step.do()
		d.mustServe("good", "bad")
		if strings.Contains(fmt.Sprint(told), "an older state") != step.warns {
			t.Errorf("%s: it told %v", step.name, told)
		}
	}
}
