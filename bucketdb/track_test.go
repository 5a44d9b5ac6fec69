package bucketdb

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/storetest"
)

var errLastStep = errors.New("the test has no more steps")

// track runs Track, replacing each sleep with a step.
func track(t *testing.T, db *stardust.DB, store objectstore.Store, options TrackOptions, steps ...func(wait time.Duration)) error {
	options.Sleep = func(_ context.Context, wait time.Duration) error {
		if len(steps) == 0 {
			return errLastStep
		}
		steps[0](wait)
		steps = steps[1:]
		return nil
	}
	return Track(t.Context(), db, func(context.Context) (objectstore.Store, error) { return store, nil }, &options)
}

func TestATrackedReplicaKeepsUpByReadingAlone(t *testing.T) {
	db, inner := newDB(t), newStore()
	var written, changed int64
	write := func(name string) {
		written = put(t, db, name, []byte(name)).Revision
		mustPush(t, db, inner)
	}
	write("first")
	replica := mustClone(t, inner)
	var down atomic.Bool
	var requests atomic.Int64
	store := storetest.Faulty(inner, storetest.FaultyOptions{Script: func(op string, path objectstore.Path) storetest.Fault {
		if requests.Add(1); op == objectstore.OpPut || op == objectstore.OpDelete {
			t.Errorf("%s %s", op, path)
		}
		if down.Load() {
			return storetest.Fault{Before: &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}}
		}
		return storetest.Fault{}
	}})
	caughtUp := func(wait time.Duration) {
		if mustEqual(t, db, replica); changed != written || wait != time.Second {
			t.Errorf("told of revision %d, not %d, and waits %v", changed, written, wait)
		}
		requests.Store(0)
	}
	problems := 0
	down.Store(true)
	err := track(t, replica, store, TrackOptions{Changed: func(r int64) { changed = r }, Problem: func(error) { problems++ }},
		func(time.Duration) { write("second"); down.Store(false) },
		caughtUp,
		func(wait time.Duration) {
			if requests.Load() != 1 || wait != 2*time.Second {
				t.Errorf("a look that found nothing took %d requests, and waits %v", requests.Load(), wait)
			}
			write("third")
			write("fourth")
		},
		caughtUp,
		func(time.Duration) { write("fifth"); down.Store(true) },
		func(time.Duration) { down.Store(false) },
		caughtUp)
	if !errors.Is(err, errLastStep) || problems != 2 {
		t.Errorf("%v after %d problems", err, problems)
	}
	mustBeWhole(t, replica)
}

func TestTrackingEndsWhenSomebodyWritesToTheReplica(t *testing.T) {
	db, store := newDB(t), newStore()
	put(t, db, "first", []byte("1"))
	mustPush(t, db, store)
	replica := mustClone(t, store)
	err := track(t, replica, store, TrackOptions{}, func(time.Duration) {
		put(t, replica, "mine", []byte("2"))
		put(t, db, "theirs", []byte("3"))
		mustPush(t, db, store)
	}, func(time.Duration) {})
	if !errors.Is(err, ErrDiverged) || string(content(t, replica, "mine")) != "2" {
		t.Error(err)
	}
	mustBeWhole(t, replica)
}
