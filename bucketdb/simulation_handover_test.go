package bucketdb

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/internal/testing/storetest"
	"github.com/stardustdb/stardust/objectstore"
)

// mishap is what happens to one machine at one of its requests, during a rolling deployment.
type mishap int

const (
	shortCut   mishap = iota // its line is down for less than a holder may be silent
	killed                   // its processes die, and are started again
	answerLost               // one request takes effect, and fails
	// After the remaining two, the old machine's last writes may be missing when the new one starts.
	longCut
	lostForGood
	mishapCount
)

// rollout has two machines under a supervisor, whose service gives out numbers.
type rollout struct {
	*cluster
	mu     sync.Mutex
	issued []issuedNumber
}

type issuedNumber struct {
	number  int
	machine *supervised
	at      time.Time
}

// supervised is a machine that is started again whenever Replicate returns.
type supervised struct {
	*rollout
	name, path string
	line       *network
	pause      time.Duration // between two writes of its service

	requestsUntilMishap atomic.Int64 // zero or less means that none is due
	mishap              mishap
	starts              atomic.Int64 // of its service
	startsAtMishap      atomic.Int64
	lastErr             atomic.Pointer[error]
	stop                func()
}

// TestSimulationOfHandovers starts a new machine beside a running one, and lets one of them have a mishap. The seeds go
// through the machines, the mishaps, and the requests at which those happen.
func TestSimulationOfHandovers(t *testing.T) {
	need.SlowUnderWine(t)
	need.NoRace(t)
	need.Long(t)
	for seed := range need.Seeds(t, 40, 600) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { simulateHandover(&rollout{cluster: newCluster(t, seed)}, seed) })
		})
	}
}

func simulateHandover(r *rollout, seed uint64) {
	t := r.t
	createIn(t, r.store)
	old, next := r.newMachine("old"), r.newMachine("new")
	old.supervise()
	wait(time.Duration(5+r.draw(30)) * time.Second)

	victim, requests := []*supervised{old, next}[seed%2], []int{25, 70}[seed%2]
	victim.mishap = mishap(seed/2) % mishapCount
	victim.requestsUntilMishap.Store(int64(1 + r.draw(requests)))
	t.Logf("%s has mishap %d at request %d", victim.name, victim.mishap, victim.requestsUntilMishap.Load())
	next.supervise()
	wait(3 * time.Minute)
	victim.requestsUntilMishap.Store(0)
	wait(2 * time.Minute)

	winner := next
	if victim == next && victim.mishap == lostForGood && next.line.down.Load() {
		winner = old
	}
	// A new machine that falls silent after the handover counts as dead. The old one may then take the database, and keeps it.
	if victim == next && victim.mishap == longCut && next.startsAtMishap.Load() > 0 && old.starts.Load() > 1 {
		winner = old
	}
	settled, starts := time.Now(), old.starts.Load()+next.starts.Load()
	wait(time.Minute)
	if now := old.starts.Load() + next.starts.Load(); now != starts {
		t.Errorf("seed %d: the services were started %d more times, after all had settled", seed, now-starts)
	}
	old.stop()
	next.stop()
	late := slices.DeleteFunc(slices.Clone(r.issued), func(n issuedNumber) bool { return n.at.Before(settled) })
	if len(late) == 0 || slices.ContainsFunc(late, func(n issuedNumber) bool { return n.machine != winner }) {
		t.Fatalf("seed %d: in the end, %d numbers came, but not all from the %s machine", seed, len(late), winner.name)
	}
	if stored := string(content(t, mustClone(t, r.store), "number")); stored != fmt.Sprint(late[len(late)-1].number) {
		t.Errorf("seed %d: the bucket ends with the number %s, and the service with %d", seed, stored, late[len(late)-1].number)
	}
	for i, n := range r.issued {
		if n.number != i+1 && victim.mishap < longCut {
			t.Fatalf("seed %d: the %s machine has given out %d after %d numbers", seed, n.machine.name, n.number, i)
		}
	}
}

func (r *rollout) newMachine(name string) *supervised {
	return &supervised{
		rollout: r, name: name, path: filepath.Join(need.FastDir(r.t), "db"), line: r.network(s3Trip * time.Duration(1+r.draw(3))),
		pause: []time.Duration{700 * time.Millisecond, 3 * time.Second, 25 * time.Second}[r.draw(3)],
	}
}

func (m *supervised) supervise() {
	ctx, cancel := context.WithCancel(m.t.Context())
	var work sync.WaitGroup
	work.Go(func() {
		for ctx.Err() == nil && (m.mishap != lostForGood || !m.line.down.Load()) {
			err := m.runOnce(ctx)
			if err == nil && ctx.Err() == nil && m.mishap != killed && m.mishap != lostForGood {
				m.t.Errorf("the service of the %s machine was stopped without an error, so no supervisor would restart it", m.name)
			}
			m.lastErr.Store(&err)
			m.t.Logf("%s: %s has ended: %v", time.Now().Format(time.TimeOnly), m.name, err)
			_ = clock.Sleep(ctx, 5*time.Second)
		}
	})
	m.stop = func() {
		cancel()
		work.Wait()
	}
	m.t.Cleanup(m.stop)
}

// runOnce runs Replicate. A killed one can neither write nor reach the bucket while it ends.
func (m *supervised) runOnce(ctx context.Context) error {
	ctx, kill := context.WithCancel(ctx)
	defer kill()
	var isKilled atomic.Bool
	store := storetest.Faulty(m.line, storetest.FaultyOptions{Script: func(string, objectstore.Path) (fault storetest.Fault) {
		if m.requestsUntilMishap.Add(-1) == 0 {
			fault = m.suffer(func() { isKilled.Store(true); kill() })
		}
		if isKilled.Load() {
			fault.Before = errKilled
		}
		return fault
	}})
	connect := func(context.Context, *stardust.DB, bool) (objectstore.Store, func() error, error) {
		return store, func() error { return nil }, nil
	}
	options := &ReplicateOptions{Follow: FollowOptions{StopTimeout: 15 * time.Second}}
	return Replicate(ctx, m.path, connect, m.serve, options)
}

func (m *supervised) suffer(kill func()) (fault storetest.Fault) {
	m.t.Logf("%s: the mishap", time.Now().Format(time.TimeOnly))
	m.startsAtMishap.Store(m.starts.Load())
	switch m.mishap {
	case answerLost:
		fault.After = objectstore.Transient(errCut, 0)
	case shortCut, longCut:
		m.line.down.Store(true)
		time.AfterFunc(map[mishap]time.Duration{shortCut: 8 * time.Second, longCut: 70 * time.Second}[m.mishap], func() { m.line.down.Store(false) })
	case killed, lostForGood, mishapCount:
		m.line.down.Store(m.mishap == lostForGood)
		kill()
	}
	return fault
}

func (m *supervised) serve(ctx context.Context) error {
	m.starts.Add(1)
	m.t.Logf("%s: %s starts", time.Now().Format(time.TimeOnly), m.name)
	db := openDB(m.t, m.path)
	for ; ctx.Err() == nil; _ = clock.Sleep(ctx, m.pause) {
		number, err := server{DB: &DB{DB: db}}.nextNumber(0)
		if err != nil && !status.HasCode(err, CodeNotWritten) {
			m.t.Error(err)
		}
		if err == nil {
			m.mu.Lock()
			m.issued = append(m.issued, issuedNumber{number, m, time.Now()})
			m.mu.Unlock()
		}
	}
	return db.Close()
}

// inRollout runs a test in simulated time, with a machine that has been running for a minute.
func inRollout(t *testing.T, test func(t *testing.T, r *rollout, old *supervised)) {
	need.SlowUnderWine(t)
	synctest.Test(t, func(t *testing.T) {
		r := &rollout{cluster: newCluster(t, 0)}
		createIn(t, r.store)
		old := r.newMachine("old")
		old.pause = time.Second
		old.supervise()
		wait(time.Minute)
		test(t, r, old)
	})
}

// numbersSince counts the numbers that a machine has given out since a time.
func (m *supervised) numbersSince(since time.Time) (count int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, n := range m.issued {
		if n.machine == m && n.at.After(since) {
			count++
		}
	}
	return count
}

// timeToStart starts a machine, and returns how long its service has had to wait.
func (m *supervised) timeToStart() time.Duration {
	began, before := time.Now(), m.starts.Load()
	for m.supervise(); m.starts.Load() == before && time.Since(began) < time.Hour; {
		wait(10 * time.Millisecond)
	}
	return time.Since(began)
}

func TestAMachineThatIsCutOffKeepsWritingAndCountsAsDeadAfter30Seconds(t *testing.T) {
	outage := time.Hour
	if need.Short(t) {
		outage = 5 * time.Minute
	}
	inRollout(t, func(t *testing.T, r *rollout, old *supervised) {
		old.line.down.Store(true)
		cut := time.Now()
		if took := r.newMachine("new").timeToStart(); took < 30*time.Second || took > 36*time.Second {
			t.Errorf("the new machine has started after %v", took)
		}
		wait(outage)
		if got := old.numbersSince(cut); got < int(outage/time.Second) || old.starts.Load() != 1 {
			t.Errorf("the old one has made %d writes in %d starts", got, old.starts.Load())
		}
	})
}

func TestAReplacedMachineStartsOnlyOnceItsSuccessorHasStopped(t *testing.T) {
	inRollout(t, func(t *testing.T, r *rollout, old *supervised) {
		next := r.newMachine("new")
		if took := next.timeToStart(); took > 8*time.Second {
			t.Errorf("the new machine has started after %v", took)
		}
		wait(5 * time.Minute)
		if err := *old.lastErr.Load(); !errors.Is(err, ErrReplaced) || old.starts.Load() != 1 || next.starts.Load() != 1 {
			t.Errorf("%d and %d starts; the old machine says %v", old.starts.Load(), next.starts.Load(), err)
		}
		old.line.down.Store(true) // its file is known to be outdated
		wait(time.Minute)
		next.stop()
		stopped := time.Now()
		wait(time.Minute)
		old.line.down.Store(false)
		if old.starts.Load() != 1 {
			t.Error("the old machine has started in an outage")
		}
		wait(20 * time.Second)
		if old.numbersSince(stopped) == 0 {
			t.Error("the old machine does not take the database back")
		}
	})
}

func TestANewMachineThatRestartsInAnOutageWaitsForTheLastWrites(t *testing.T) {
	inRollout(t, func(t *testing.T, r *rollout, old *supervised) {
		old.line.down.Store(true)
		next := r.newMachine("new")
		next.supervise()
		wait(15 * time.Second) // it has the database, and has asked for the claim
		next.line.down.Store(true)
		next.stop()
		next.supervise()
		wait(5 * time.Minute)
		if next.starts.Load() != 0 {
			t.Fatal("the new machine has started on an outdated file")
		}
		old.line.down.Store(false)
		next.line.down.Store(false)
		wait(3 * time.Minute)
		old.stop()
		next.stop()
		if last := r.issued[len(r.issued)-1]; last.machine != next || last.number != len(r.issued) {
			t.Errorf("the %s machine has given out %d as the last of %d numbers", last.machine.name, last.number, len(r.issued))
		}
	})
}

func TestALoneServiceWaitsForNobody(t *testing.T) {
	inRollout(t, func(t *testing.T, r *rollout, old *supervised) {
		old.mishap = killed
		old.requestsUntilMishap.Store(1)
		wait(25 * time.Second)
		if old.starts.Load() != 2 {
			t.Error("a restart after a kill has waited for its own claim")
		}
		old.stop()
		kit.Must(t, errOf(GC(t.Context(), r.store, &GCOptions{Grace: -1})))
		if took := r.newMachine("new").timeToStart(); took > 8*time.Second {
			t.Errorf("a start after a clean stop has taken %v", took)
		}
	})
}

func TestAClaimOutlastsAGC(t *testing.T) {
	inRollout(t, func(t *testing.T, r *rollout, old *supervised) {
		old.line.down.Store(true)
		kit.Must(t, errOf(GC(t.Context(), r.store, &GCOptions{Grace: -1, bundleSizes: []int64{1}})))
		if took := r.newMachine("new").timeToStart(); took < 30*time.Second {
			t.Errorf("the new machine has started after %v", took)
		}
	})
}

func TestALastPushMayTakeLongerThanAHolderMayBeSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 0)
		slow := c.network(s3Trip)
		slow.perByte = 2 * time.Minute / (1 << 20)
		createIn(t, c.store)
		old := newDeployment(t, slow)
		old.options.Follow.Every = time.Hour
		started := make(chan struct{})
		go func() {
			_ = old.run(func(ctx context.Context, db *stardust.DB) {
				wait(10 * time.Second)
				put(t, db, "large", noise.Bytes(1, 1<<20))
				close(started)
				<-ctx.Done()
			})
		}()
		<-started
		next := newDeployment(t, c.store)
		kit.Must(t, next.run(func(_ context.Context, db *stardust.DB) {
			if len(content(t, db, "large")) != 1<<20 {
				t.Error("the old machine's last write is missing")
			}
			put(t, db, "new", nil)
		}))
		wait(time.Minute) // for the old machine to see that commit, and stop
	})
}
