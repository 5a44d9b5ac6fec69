// Package pace spreads bytes over time, for limits on bandwidth.
package pace

import (
	"context"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/base/silence"
)

// Line is what all bytes go through, one after the other. A nil Line has no limit. Its methods
// may be called concurrently.
type Line struct {
	Rate int64 // bytes per second
	// Burst is how much idle time is made up for, such as that of sleeps that took too long.
	Burst time.Duration
	Now   func() time.Time
	Sleep func(ctx context.Context, d time.Duration) error

	mu   sync.Mutex
	free time.Time // when what has been sent so far will be through
}

// New returns a Line with the real clock, or nil if the rate is zero or less.
func New(rate int64) *Line {
	if rate <= 0 {
		return nil
	}
	return &Line{Rate: rate, Burst: 50 * time.Millisecond, Now: time.Now, Sleep: clock.Sleep} //nolint:forbidigo // how long it takes, whatever the time is
}

// Step returns the part of a buffer to move at a time: a tenth of a second's worth, so that
// several transfers share the line and no server waits for long.
func (l *Line) Step(p []byte) []byte {
	if l == nil {
		return p
	}
	return p[:min(int64(len(p)), max(l.Rate/10, 1), 64<<10)]
}

// Pass waits until n bytes are through. The wait counts as progress; see [silence.Moved].
func (l *Line) Pass(ctx context.Context, n int) error {
	if l == nil || n <= 0 {
		return nil
	}
	l.mu.Lock()
	now := l.Now()
	if idle := now.Add(-l.Burst); l.free.Before(idle) {
		l.free = idle
	}
	l.free = l.free.Add(time.Duration(float64(n) / float64(l.Rate) * float64(time.Second)))
	wait := l.free.Sub(now)
	l.mu.Unlock()
	if wait <= 0 {
		return nil
	}
	defer silence.Moved(ctx, time.Now()) //nolint:forbidigo // the clock of package silence
	return l.Sleep(ctx, wait)
}
