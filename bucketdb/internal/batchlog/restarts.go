package batchlog

import "fmt"

const (
	// maxStalls is how many times a job may restart while the log does not grow.
	maxStalls = 10
	// maxRestarts is how many times a job may restart in total.
	maxRestarts = 1000
)

// Restarts limits a retry loop that restarts when another process, such as a writer or a GC, interferes. Such
// processes make the log grow. If the log does not grow, the store is inconsistent, and more attempts would only
// cost requests. The zero value is ready to use. It is not safe for concurrent use.
type Restarts struct {
	newestBatch   int64
	stalls, total int
}

// Allow counts a restart, and reports whether it is within the bounds. reached is the number of
// the newest batch that the failed attempt has seen.
func (r *Restarts) Allow(reached int64) bool {
	if reached > r.newestBatch {
		r.newestBatch = reached
		r.stalls = 0
	}
	r.stalls++
	r.total++
	return r.stalls <= maxStalls && r.total <= maxRestarts
}

// GiveUpError returns the error for a loop that has used up its restarts. The error does not wrap cause, so that no
// outer loop mistakes it for a reason to retry.
func (r *Restarts) GiveUpError(cause error) error {
	return fmt.Errorf("gave up after %d attempts: %s; if no other job is busy there, check for a cache or proxy in front of the bucket", r.total, cause.Error())
}
