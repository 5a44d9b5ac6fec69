package lake

import (
	"bufio"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

const machines, workersPerMachine, stepsPerWorker = 2, 3, 40

// The model: each worker owns one file, and writes ever higher versions to it. A read must give a version that is at least
// the highest which any call had shown before the read began, and at most the highest that was attempted. The worker checks
// that the content is that of the version. All workers also add to one counter, in transactions that leave a receipt.
type model struct {
	shown, attempted [machines * workersPerMachine]atomic.Int64
	counts           atomic.Int64 // that were acknowledged
	reads, deaths    atomic.Int64
}

func raise(highest *atomic.Int64, to int64) {
	for now := highest.Load(); now < to && !highest.CompareAndSwap(now, to); {
		now = highest.Load()
	}
}

// seededMachine has a cache that its workers share, and a line to the bucket that loses requests and answers.
type seededMachine struct {
	env  []string
	next http.Handler

	mu        sync.Mutex
	random    *rand.Rand
	isCalm    bool
	processes [workersPerMachine]*os.Process
}

// ServeHTTP also kills workers, since the middle of a request is the worst moment for that.
func (m *seededMachine) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	m.mu.Lock()
	fate, victim := m.random.IntN(100), m.processes[m.random.IntN(workersPerMachine)]
	if m.isCalm {
		fate = 100
	}
	m.mu.Unlock()
	switch {
	case fate < 3: // the request is lost
		panic(http.ErrAbortHandler)
	case fate < 6: // the answer is lost
		m.next.ServeHTTP(httptest.NewRecorder(), r)
		panic(http.ErrAbortHandler)
	case fate < 8 && victim != nil:
		_ = victim.Kill() // it may be dead already
	}
	m.next.ServeHTTP(w, r)
}

// seededWorker is a process of testdata/worker.py, which is started again whenever it has died.
type seededWorker struct {
	*testing.T
	model   *model
	machine *seededMachine
	number  int
	command []string

	cmd     *exec.Cmd
	input   io.WriteCloser
	answers *bufio.Reader
	log     strings.Builder
}

func (w *seededWorker) start() (err error) {
	w.cmd = exec.CommandContext(w.Context(), w.command[0], w.command[1:]...)
	w.cmd.Env, w.cmd.Stderr = w.machine.env, &w.log
	if w.input, err = w.cmd.StdinPipe(); err != nil {
		return err
	}
	output, err := w.cmd.StdoutPipe()
	if err == nil {
		err = w.cmd.Start()
	}
	w.answers = bufio.NewReader(output)
	w.machine.mu.Lock()
	defer w.machine.mu.Unlock()
	w.machine.processes[w.number%workersPerMachine] = w.cmd.Process
	return err
}

// stop ends the process, which must either succeed or have been killed.
func (w *seededWorker) stop() {
	if w.cmd == nil {
		return
	}
	_ = w.input.Close()
	if err := w.cmd.Wait(); err != nil && !strings.Contains(err.Error(), "killed") {
		w.Errorf("worker %d: %v\n%s", w.number, err, &w.log)
	}
	w.cmd = nil
}

// ask returns the number with which the worker answers. ok is false if it has died, or failed as an outage allows.
func (w *seededWorker) ask(request ...any) (answer int64, ok bool) {
	if w.cmd == nil {
		if err := w.start(); err != nil {
			w.Error(err)
			w.cmd = nil
			return 0, false
		}
	}
	_, _ = fmt.Fprintln(w.input, request...) // a dead worker gives no answer either
	text, err := w.answers.ReadString('\n')
	if err != nil {
		w.model.deaths.Add(1)
		w.stop()
		return 0, false
	}
	answer, err = strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	code, _, _ := strings.Cut(text, " ")
	// A transaction whose lease has run out meanwhile is refused as stale.
	if err != nil && !slices.Contains([]string{"not_local", "not_written", "unknown_outcome", "writes_held", "stale_revision"}, code) {
		w.Errorf("worker %d, %v: %s", w.number, request, text)
	}
	return answer, err == nil
}

func (w *seededWorker) read(owner int, how string) (ok bool) {
	least := w.model.shown[owner].Load()
	version, ok := w.ask(how, owner)
	if !ok {
		return false
	}
	if most := w.model.attempted[owner].Load(); version < least || version > most {
		w.Errorf("worker %d has read version %d of file %d, which must be from %d to %d", w.number, version, owner, least, most)
	}
	raise(&w.model.shown[owner], version)
	w.model.reads.Add(1)
	return true
}

func (w *seededWorker) step(random *rand.Rand) {
	switch choice := random.IntN(20); {
	case choice < 6:
		version := w.model.attempted[w.number].Add(1)
		if _, ok := w.ask("write", w.number, version); ok {
			raise(&w.model.shown[w.number], version)
		}
	case choice < 7:
		if _, ok := w.ask("count"); ok {
			w.model.counts.Add(1)
		}
	case choice < 8:
		w.stop()
	case choice < 9 && random.IntN(3) == 0:
		w.ask("erase")
	case choice < 10 && random.IntN(4) == 0:
		w.ask("delete_cache")
	case choice < 11 && random.IntN(8) == 0: // the close then makes a base and an image, and may be killed meanwhile
		w.ask("crowd")
		w.stop()
	default:
		w.read(random.IntN(len(w.model.shown)), []string{"read", "stream", "find"}[choice%3])
	}
}

func TestNoReadIsStaleWhileWorkersDieAndLinesBreak(t *testing.T) {
	need.NoRace(t)
	need.Long(t)
	t.Parallel()
	l := newLab(t)
	python := need.Program(t, need.Python)
	kit.EachSeed(t, need.Seeds(t, 1, 100), func(t *testing.T, seed uint64) {
		var state model
		var all []*seededWorker
		for i := range machines {
			m := &seededMachine{next: kit.Forward(l.endpoint), random: rand.New(rand.NewPCG(seed, uint64(i)))}
			m.env = l.machine(t, kit.Serve(t, m))
			for patience := range workersPerMachine { // the first of them gives up at once
				command := []string{python, filepath.Join("testdata", "worker.py"), fmt.Sprint("s3://lab/seed", seed), fmt.Sprint(10 * patience)}
				all = append(all, &seededWorker{T: t, model: &state, machine: m, number: len(all), command: command})
			}
		}
		var work sync.WaitGroup
		for _, w := range all {
			work.Go(func() {
				random := rand.New(rand.NewPCG(seed, uint64(machines+w.number)))
				for range stepsPerWorker {
					w.step(random)
				}
				w.stop()
			})
		}
		work.Wait()
		t.Logf("%d reads, %d counts and %d deaths", state.reads.Load(), state.counts.Load(), state.deaths.Load())
		if state.reads.Load() == 0 || state.deaths.Load() == 0 {
			t.Error("the seed has tested nothing")
		}
		newcomer := &seededWorker{T: t, model: &state, machine: &seededMachine{env: l.machine(t, l.endpoint)}, command: all[1].command}
		for _, w := range []*seededWorker{all[1], all[len(all)-1], newcomer} {
			w.verifyInCalm()
		}
	})
}

// verifyInCalm ends the faults of the worker's machine. Every call must then succeed, and show all that was acknowledged.
func (w *seededWorker) verifyInCalm() {
	defer w.stop()
	w.machine.mu.Lock()
	w.machine.isCalm = true
	w.machine.mu.Unlock()
	for owner := range w.model.shown {
		if !w.read(owner, "read") {
			w.Errorf("file %d cannot be read", owner)
		}
	}
	if count, ok := w.ask("verify"); !ok || count < w.model.counts.Load() {
		w.Errorf("the counter is at %d, after %d counts were acknowledged", count, w.model.counts.Load())
	}
}
