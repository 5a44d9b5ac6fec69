package clock

import (
	"math"
	"testing"
	"time"
)

func TestABackoffDoublesUpToItsBound(t *testing.T) {
	b := Backoff{Init: time.Second, Max: 5 * time.Second}
	for n, want := range map[int]time.Duration{0: time.Second, 1: 2 * time.Second, 2: 4 * time.Second, 3: 5 * time.Second, math.MaxInt32: 5 * time.Second} {
		if got := b.Wait(n); got != want {
			t.Errorf("wait %d is %v, want %v", n, got, want)
		}
	}
}
