package bucketdb

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/storetest"
)

// delayed returns a store whose requests each take effect after a delay.
func delayed(store objectstore.Store, delay func() time.Duration) objectstore.Store {
	return storetest.Faulty(store, storetest.FaultyOptions{Script: func(string, objectstore.Path) storetest.Fault {
		return storetest.Fault{Delay: delay()}
	}})
}

func TestABusyWriterTakesOneRoundTripForACommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const trip = 20 * time.Millisecond
		db := openLive(t, delayed(newStore(), func() time.Duration { return trip }), &LiveOptions{Every: time.Hour})
		trips := func() int {
			began := time.Now()
			put(t, db.DB, "f", fmt.Append(nil, began))
			return int(time.Since(began) / trip)
		}
		for range 5 {
			trips()
		}
		busy := trips()
		must(t, clock.Sleep(t.Context(), time.Second))
		if afterPause := trips(); busy != 1 || afterPause != 2 {
			t.Errorf("%d round trips while busy, and %d after a pause", busy, afterPause)
		}
	})
}

// liveWriter writes until a write fails.
type liveWriter struct {
	path    string
	answers map[string]error
	late    int // writes that were acknowledged after the bucket went back
}

// TestSimulationOfARollback lets a bucket go back at any moment under a busy writer, beside which another may
// write. The owner then does what the manual says.
func TestSimulationOfARollback(t *testing.T) {
	need.SlowUnderWine(t)
	need.NoRace(t)
	need.Long(t)
	for seed := range need.Seeds(t, 40, 3000) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { simulateRollback(t, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func simulateRollback(t *testing.T, random *rand.Rand) {
	ctx, store, dir := t.Context(), newStore(), need.FastDir(t)
	first := newDB(t)
	put(t, first, "first", nil)
	mustPush(t, first, store)
	var mu sync.Mutex
	draw := func(n int) int {
		mu.Lock()
		defer mu.Unlock()
		return random.IntN(n)
	}
	some := func(milliseconds int) time.Duration { return time.Duration(1 + draw(milliseconds*1e6)) }
	far := delayed(store, func() time.Duration { return some(30) })
	copyAt, backAt := some(200), 200*time.Millisecond+some(200)
	var wentBack atomic.Bool
	var all []*liveWriter
	var work sync.WaitGroup
	// The second writer is absent, as busy as the first, or wakes when the bucket goes back.
	for i, pause := range [][]time.Duration{{0}, {0, 0}, {0, backAt}}[draw(3)] {
		w := &liveWriter{path: filepath.Join(dir, fmt.Sprint("writer", i)), answers: make(map[string]error)}
		all = append(all, w)
		db := openLiveAt(t, far, w.path, &LiveOptions{Every: time.Hour})
		work.Go(func() {
			defer db.Close()
			_ = clock.Sleep(ctx, pause) // the test outlasts it
			for n, err := 0, error(nil); err == nil && n < 40; n++ {
				name := fmt.Sprint(i, "-", n)
				size := []int{100, 2 * mostInBatch}[draw(8)/7]
				err = errOf(db.Tree().Put(name, strings.NewReader(name+string(noise.Bytes(uint64(n), size))), nil))
				w.answers[name] = err
				if err == nil && wentBack.Load() {
					w.late++
				}
			}
		})
	}
	must(t, clock.Sleep(ctx, copyAt))
	restore, had := backUp(t, store), len(pathsUnder(t, store, batchlog.Prefix))
	must(t, clock.Sleep(ctx, backAt-copyAt))
	lostSome := len(pathsUnder(t, store, batchlog.Prefix)) > had
	restore()
	wentBack.Store(true)
	work.Wait()
	if lostSome && len(all) == 1 && all[0].late > 1 {
		t.Errorf("%d writes were acknowledged after the bucket went back", all[0].late)
	}
	recoverFrom(t, store, all)
	clone := mustClone(t, store)
	for _, w := range all {
		for name, answer := range w.answers {
			there := errOf(readFile(clone, name)) == nil
			if answer == nil && !there || isCode(answer, CodeNotWritten) && there {
				t.Errorf("%s is there: %v; its writer was told: %v", name, there, answer)
			}
		}
	}
}

// recoverFrom repairs the bucket with the first file that can, and then has each file replay and push.
func recoverFrom(t *testing.T, store objectstore.Store, writers []*liveWriter) {
	with := func(w *liveWriter, fn func(context.Context, *stardust.DB) error) error {
		db := openDB(t, w.path)
		defer db.Close()
		return fn(t.Context(), db)
	}
	for _, w := range writers {
		err := with(w, func(ctx context.Context, db *stardust.DB) error { return errOf(Repair(ctx, db, store, nil)) })
		if !errors.Is(err, ErrBehind) {
			must(t, err)
		}
	}
	mustBeSound(t, store)
	for _, w := range writers {
		must(t, errOf(Replay(t.Context(), w.path, store, nil)))
		must(t, with(w, func(ctx context.Context, db *stardust.DB) error { return errOf(Push(ctx, db, store, nil)) }))
	}
}
