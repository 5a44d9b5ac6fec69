package batchlog

import "fmt"

const (
	// maxStalls is how often a job begins again while the log stands still.
	maxStalls = 10
	// maxRestarts is how often it begins again in all.
	maxRestarts = 1000
)

// Restarts bounds a loop that begins again when another process comes in between, such as a
// writer or a GC. Those make the log grow. If it does not, the store contradicts itself, and more
// attempts would only cost requests. The zero value is ready, for one goroutine.
type Restarts struct {
	reached     int64
	stalls, all int
}

// Allow counts a restart, and reports whether it is within the bounds. reached is the number of
// the newest batch that the failed attempt has seen.
func (r *Restarts) Allow(reached int64) bool {
	if reached > r.reached {
		r.reached = reached
		r.stalls = 0
	}
	r.stalls++
	r.all++
	return r.stalls <= maxStalls && r.all <= maxRestarts
}

// GaveUp returns the error of a loop that may not begin again. It does not wrap the last cause, so
// no outer loop takes it for a reason to go on.
func (r *Restarts) GaveUp(cause error) error {
	return fmt.Errorf("gave up after %d attempts: %s; if no other job is busy there, check for a cache or proxy in front of the bucket", r.all, cause.Error())
}
