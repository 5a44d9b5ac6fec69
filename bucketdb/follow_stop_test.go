package bucketdb

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/storetest"
)

// beforeEachCall returns a store whose calls fail with the hook's error, unless that is nil.
func beforeEachCall(inner objectstore.Store, hook func(op string, path objectstore.Path) error) objectstore.Store {
	return storetest.Faulty(inner, storetest.FaultyOptions{Script: func(op string, path objectstore.Path) storetest.Fault {
		return storetest.Fault{Before: hook(op, path)}
	}})
}

func TestFollowPushesALastTime(t *testing.T) {
	for _, moment := range []string{"before it begins", "while it sleeps", "during a push", "during an outage"} {
		t.Run(moment, func(t *testing.T) {
			db, inner := newDB(t), newStore()
			put(t, db, "first", []byte("1"))
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			stopAt := func(now string) {
				if now == moment && ctx.Err() == nil {
					put(t, db, "last", []byte("2"))
					cancel()
				}
			}
			var failures atomic.Int64
			store := beforeEachCall(inner, func(string, objectstore.Path) error {
				stopAt("during an outage")
				if moment == "during an outage" && failures.Add(1) <= 3 {
					return objectstore.Transient(errCut, 0)
				}
				return nil
			})
			options := FollowOptions{StopTimeout: time.Hour}
			options.Progress = func(Progress) { stopAt("during a push") }
			options.Sleep = func(ctx context.Context, _ time.Duration) error {
				stopAt("while it sleeps")
				return ctx.Err()
			}
			stopAt("before it begins")
			if err := Follow(ctx, db, store, &options); err != nil {
				t.Fatal(err)
			}
			if got := content(t, mustClone(t, inner), "last"); string(got) != "2" {
				t.Errorf("the bucket has %q", got)
			}
		})
	}
}

func TestFollowPushesAChangeOfKeys(t *testing.T) {
	db, store, first := keyedFile(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	second := first
	options := FollowOptions{StopTimeout: time.Hour}
	options.Sleep = func(ctx context.Context, _ time.Duration) error {
		second = addIdentity(t, db)
		cancel()
		return errors.Join(db.RemoveKey(1), ctx.Err())
	}
	err := Follow(ctx, db, store, &options)
	if err != nil {
		t.Fatal(err)
	}
	mustOpenWith(t, store, true, second)
	mustOpenWith(t, store, false, first)
}

func TestFollowFailsIfItStaysBehind(t *testing.T) {
	for name, test := range map[string]struct {
		fault   storetest.Fault
		timeout time.Duration
	}{
		"an outage":           {storetest.Fault{Before: objectstore.Transient(errCut, 0)}, 50 * time.Millisecond},
		"a server that hangs": {storetest.Fault{Delay: time.Hour}, 50 * time.Millisecond},
		"a refusal":           {storetest.Fault{Before: objectstore.ErrPermissionDenied}, time.Hour},
	} {
		db := newDB(t)
		put(t, db, "first", nil)
		store := storetest.Faulty(newStore(), storetest.FaultyOptions{Script: func(string, objectstore.Path) storetest.Fault { return test.fault }})
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		err := Follow(ctx, db, store, &FollowOptions{StopTimeout: test.timeout})
		if !errors.Is(err, ErrNotPushed) || errors.Is(err, context.Canceled) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestABucketIsBehindWhatWasCommittedDuringAPush(t *testing.T) {
	db := newDB(t)
	put(t, db, "first", []byte("1"))
	ctx, cancel := context.WithCancel(t.Context())
	var last Status
	options := FollowOptions{Status: func(s Status) { last = s }}
	options.Progress = func(Progress) { put(t, db, "second", []byte("2")) }
	options.Sleep = func(context.Context, time.Duration) error {
		cancel()
		return ctx.Err()
	}
	err := Follow(ctx, db, newStore(), &options)
	if !errors.Is(err, context.Canceled) || last.Since.IsZero() || last.Local <= last.Pushed {
		t.Errorf("%v, %+v", err, last)
	}
}
