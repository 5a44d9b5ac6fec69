package ccalls

import (
	"bufio"
	"fmt"
	"math"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/documents"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/peertest"
)

const (
	// most bounds what a call from C adds to the call in Go, counted in empty calls into Go;
	// about six is typical. That measure depends neither on the machine nor on the database's speed.
	most  = 25
	calls = 100 // as in speed.c, after a few to warm the CPU caches
	warm  = 20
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
func BenchmarkACallFromC(b *testing.B) {
	dir, library := b.TempDir(), peertest.Library(b)
	program := filepath.Join(dir, "speed")
	kit.Run(b, exec.Command("cc", "-O1", "-I../../cmd/libstardust", "-I../../cmd/libstardust/testdata", "-o", program,
		"testdata/speed.c", library, "-Wl,-rpath,"+filepath.Dir(library)))
	cmd := exec.CommandContext(b.Context(), program, dir)
	in, err := cmd.StdinPipe()
	if err != nil {
		b.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		b.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		b.Fatal(err)
	}
	answers := bufio.NewReader(out)
	inGo := newGoCalls(b, filepath.Join(dir, "speed-go.stardust"))
	never := math.Inf(1)
	least, leastGo := costs{never, never, never, never}, never
	for b.Loop() {
		if _, err := fmt.Fprintln(in); err != nil {
			b.Fatal(err)
		}
		var c costs
		if _, err := fmt.Fscan(answers, &c.call, &c.byResult, &c.crossing, &c.elsewhere); err != nil {
			b.Fatal(err)
		}
		least, leastGo = least.least(c), min(leastGo, inGo(b))
	}
	if err := in.Close(); err != nil {
		b.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		b.Fatal(err)
	}
	b.Logf("a call from Go took %.0f ns; from C %.0f more, by way of a result %.0f more", leastGo, least.call-leastGo, least.byResult-leastGo)
	b.Logf("to enter Go and leave it took %.0f ns, on a coroutine's stack %.0f", least.crossing, least.elsewhere)
	added := max(least.call, least.byResult) - leastGo
	if added > most*least.crossing {
		b.Errorf("a call from C adds the time of %.0f empty calls, at most %v", added/least.crossing, most)
	}
	if least.elsewhere > mostElsewhere*least.crossing {
		b.Errorf("to enter Go from a coroutine takes %.0f times as long as from its thread, at most %v", least.elsewhere/least.crossing, mostElsewhere)
	}
}

// newGoCalls returns a function that makes the same calls as speed.c and returns
// nanoseconds per call.
func newGoCalls(b *testing.B, path string) func(*testing.B) float64 {
	b.Helper()
	db, err := stardust.Open(path, &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = db.Close() })
	nodes, err := stardust.Parse([]byte("[{name notes}]"), stardust.DUST)
	if err != nil {
		b.Fatal(err)
	}
	if _, err := documents.Call(db.Objects(), "objects", "create", nodes); err != nil {
		b.Fatal(err)
	}
	request, err := stardust.Parse([]byte("entity 1"), stardust.DUST)
	if err != nil {
		b.Fatal(err)
	}
	return func(b *testing.B) float64 {
		b.Helper()
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		var begin time.Duration
		for i := range warm + calls {
			if i == warm {
				begin = threadTime(b)
			}
			result, err := documents.Call(db.Objects(), "objects", "get", request)
			if err != nil {
				b.Fatal(err)
			}
			_ = result.Close()
		}
		return float64(threadTime(b)-begin) / calls
	}
}

func threadTime(b *testing.B) time.Duration {
	var now unix.Timespec
	kit.Must(b, unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &now))
	return time.Duration(now.Nano())
}
