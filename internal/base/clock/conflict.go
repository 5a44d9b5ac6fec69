package clock

import (
	"math/rand/v2"
	"time"
)

// ConflictPause returns how long a transaction pauses after a conflict that follows n earlier ones.
// It is random, so that the rivals do not meet again.
func ConflictPause(n int) time.Duration {
	return rand.N(Backoff{Init: 2 * time.Millisecond, Max: 100 * time.Millisecond}.Wait(n))
}
