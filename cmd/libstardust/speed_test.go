package main_test

import (
	"bufio"
	"fmt"
	"math"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
)

const (
	// most bounds what a call from C adds to the call in Go, counted in empty calls into Go;
	// about six is typical. That measure depends neither on the machine nor on the database's speed.
	most   = 25
	rounds = 300
	calls  = 100 // as in speed.c, after a few to warm the CPU caches
	warm   = 20
	// mostElsewhere bounds an empty call from a coroutine's stack, in the same measure.
	mostElsewhere = 20
)

// costs are what speed.c prints.
type costs struct{ call, byResult, crossing, elsewhere float64 }

func (c costs) least(o costs) costs {
	return costs{min(c.call, o.call), min(c.byResult, o.byResult), min(c.crossing, o.crossing), min(c.elsewhere, o.elsewhere)}
}

// Take the minimum of many rounds, alternating C and Go, in thread CPU time so that
// other load doesn't count.
func (l *library) testSpeed(t *testing.T) {
	program := l.compile(t, "cc", "speed", "-std=c11", "-O1", "testdata/speed.c")
	dir := t.TempDir()
	cmd := exec.CommandContext(t.Context(), program, dir)
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	answers := bufio.NewReader(out)
	inGo := newGoCalls(t, filepath.Join(dir, "speed-go.stardust"))
	never := math.Inf(1)
	least, leastGo := costs{never, never, never, never}, never
	for range rounds {
		if _, err := fmt.Fprintln(in); err != nil {
			t.Fatal(err)
		}
		var c costs
		if _, err := fmt.Fscan(answers, &c.call, &c.byResult, &c.crossing, &c.elsewhere); err != nil {
			t.Fatal(err)
		}
		least, leastGo = least.least(c), min(leastGo, inGo(t))
	}
	if err := in.Close(); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Fatal(err)
	}
	t.Logf("a call from Go took %.0f ns; from C %.0f more, by way of a result %.0f more", leastGo, least.call-leastGo, least.byResult-leastGo)
	t.Logf("to enter Go and leave it took %.0f ns, on a coroutine's stack %.0f", least.crossing, least.elsewhere)
	added := max(least.call, least.byResult) - leastGo
	if added > most*least.crossing {
		t.Errorf("a call from C adds the time of %.0f empty calls, at most %v", added/least.crossing, most)
	}
	if least.elsewhere > mostElsewhere*least.crossing {
		t.Errorf("to enter Go from a coroutine takes %.0f times as long as from its thread, at most %v", least.elsewhere/least.crossing, mostElsewhere)
	}
}

// newGoCalls returns a function that makes the same calls as speed.c and returns
// nanoseconds per call.
func newGoCalls(t *testing.T, path string) func(*testing.T) float64 {
	t.Helper()
	db, err := stardust.Open(path, &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	nodes, err := stardust.Parse([]byte("[{name notes}]"), stardust.DUST)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := db.Call("objects", "create", nodes); err != nil {
		t.Fatal(err)
	}
	request, err := stardust.Parse([]byte("entity 1"), stardust.DUST)
	if err != nil {
		t.Fatal(err)
	}
	return func(t *testing.T) float64 {
		t.Helper()
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		var begin time.Duration
		for i := range warm + calls {
			if i == warm {
				begin = threadTime(t)
			}
			result, err := db.Call("objects", "get", request)
			if err != nil {
				t.Fatal(err)
			}
			_ = result.Close()
		}
		return float64(threadTime(t)-begin) / calls
	}
}
