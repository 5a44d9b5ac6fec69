package sidecar

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/faultfs"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// ledger is a bucket that numbers the changes of its one object. Calls and answers take a while.
type ledger struct {
	objectstore.Store
	pause func()

	mu      sync.Mutex
	numbers map[string]int // of the changes, by their names
	deleted int            // the number of the last delete
	told    int            // the highest number of a change that has returned to its client
}

// changeName is the key under which a context has the name of a change. A PUT has it as its content.
type changeName struct{}

func (l *ledger) apply(ctx context.Context, change func()) {
	l.pause()
	defer l.pause()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.numbers[ctx.Value(changeName{}).(string)] = len(l.numbers) + 1
	change()
}

func (l *ledger) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions) (result *objectstore.PutResult, err error) {
	l.apply(ctx, func() { result, err = l.Store.Put(ctx, path, body, options) })
	return result, err
}

func (l *ledger) Delete(ctx context.Context, path objectstore.Path) (err error) {
	l.apply(ctx, func() { l.deleted, err = len(l.numbers), l.Store.Delete(ctx, path) })
	return err
}

func (l *ledger) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	l.pause()
	defer l.pause()
	return l.Store.Get(ctx, path, options)
}

// tell notes that a change has returned, and returns the oldest version that a read may get from now on.
func (l *ledger) tell(name string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.told = max(l.told, l.numbers[name])
	return l.told
}

func (l *ledger) wantFresh(s *scene) {
	oldest := l.tell("")
	got := s.call(http.MethodGet, "/mirror/k", nil, nil)
	l.mu.Lock()
	defer l.mu.Unlock()
	version, answered := map[int]int{http.StatusOK: l.numbers[got.body], http.StatusNotFound: l.deleted}[got.status]
	if !answered || version < oldest {
		s.Errorf("a read after change %d gets %d: %v\n%s", oldest, version, got, &s.log)
	}
}

// lingering is a policy under which a copy can be read for a while before its turn ends.
type lingering struct{ mirror.Policy }

func (lingering) Installed(objectstore.Path, int64, mirror.Handle) { pass(100 * time.Millisecond) }
func (lingering) Removed(objectstore.Path)                         {}

func TestWritesThatOvertakeEachOtherLeaveNoStaleCopy(t *testing.T) {
	need.Long(t)
	kit.EachSeed(t, need.Seeds(t, 12, 5000), overtake)
}

// A seed does not fix the order of goroutines that wake together, so each runs several times.
func TestAReadGoesOnWhenTheDownloadThatItSharesEnds(t *testing.T) {
	for name, seed := range map[string]uint64{
		"the reader comes while the download pauses": 1862018153,
		"the disk stalls, and the object is deleted": 1717430375,
	} {
		t.Run(name, func(t *testing.T) {
			for range 15 {
				overtake(t, seed)
			}
		})
	}
}

func overtake(t *testing.T, seed uint64) {
	inScene(t, func(s *scene) {
		var mu sync.Mutex
		random := rand.New(rand.NewPCG(seed, 0))
		draw := func(n int) int {
			mu.Lock()
			defer mu.Unlock()
			return random.IntN(n)
		}
		pause := func(milliseconds int) { pass(time.Duration(1+draw(milliseconds)) * time.Millisecond) }
		var hasDiskRecovered atomic.Bool
		s.given.Mirror.VFS = faultfs.New(s.disk, func(op faultfs.Op, _ string) error {
			if op != faultfs.OpOpen && op != faultfs.OpRead && !hasDiskRecovered.Load() && draw(4) == 0 {
				pause([]int{20, 400, 2500}[seed%3])
			}
			return nil
		})
		bucket := &ledger{Store: memory.New(nil), pause: func() { pause([]int{10, 400}[draw(2)]) }, numbers: map[string]int{}}
		s.given.Upstream, s.given.WriteOnce, s.given.Warm = bucket, true, seed%2 == 0
		s.keep(lingering{&mirror.KeepAll{WithoutWarming: true}}, nil)
		s.start()
		var clients sync.WaitGroup
		for client := range 3 {
			clients.Go(func() {
				for i := range 25 {
					name := fmt.Sprint(client, "/", i)
					ctx := context.WithValue(s.Context(), changeName{}, name)
					switch draw(8) {
					case 0:
						_ = s.mirror.Delete(ctx, "k") // there may be none
					case 1, 2:
						_, _ = s.mirror.Put(ctx, "k", objectstore.Bytes([]byte(name)), nil) // its copy may fail
					default:
						pause(600)
					}
					bucket.tell(name)
					bucket.wantFresh(s)
				}
			})
		}
		clients.Wait()
		hasDiskRecovered.Store(true) // while the disk stalls, the policy rightly tries again and again
		pass(time.Minute)
		if s.Status().BusyPaths > 0 {
			s.Error("the path stays busy")
		}
		bucket.wantFresh(s)
	})
}
