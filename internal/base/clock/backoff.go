package clock

import (
	"math"
	"time"
)

// Backoff is a wait that grows from Init by Factor up to Max. It is the one formula for waiting
// longer after each failure; objectstore.Backoff adds defaults and jitter.
type Backoff struct {
	Init, Max time.Duration
	// Factor is what the wait grows by each time; 0 means 2. Under 1 it is 1.
	Factor float64
}

// Wait returns the wait after n earlier ones in a row.
func (b Backoff) Wait(n int) time.Duration {
	if b.Factor == 0 {
		b.Factor = 2
	}
	wait := float64(b.Init) * math.Pow(max(1, b.Factor), float64(max(0, n)))
	// The comparison is false for NaN too, and holds before a conversion that would overflow.
	if wait < float64(b.Max) {
		return time.Duration(wait)
	}
	return b.Max
}
