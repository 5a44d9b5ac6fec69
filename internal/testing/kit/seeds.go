package kit

import (
	"fmt"
	"iter"
	"runtime"
	"sync"
	"testing"
)

// EachSeed runs a subtest for each seed, as many at a time as there are cores, and waits for them.
// The subtests must not call t.Parallel.
func EachSeed(t *testing.T, seeds iter.Seq[uint64], test func(t *testing.T, seed uint64)) {
	var running sync.WaitGroup
	slots := make(chan struct{}, runtime.GOMAXPROCS(0))
	for seed := range seeds {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			t.Run(fmt.Sprint(seed), func(t *testing.T) { test(t, seed) })
		})
	}
	running.Wait()
}
