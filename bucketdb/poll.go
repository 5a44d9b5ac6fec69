package bucketdb

import (
	"context"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
)

// pollResult is what one look at a file or a bucket has found.
type pollResult int

const (
	pollIdle    pollResult = iota // nothing new
	pollChanged                   // something new
	pollFailed                    // an error that may pass
)

// poller is the loop of everything that keeps a file and a bucket in step.
type poller struct {
	every time.Duration
	sleep func(context.Context, time.Duration) error
	// steady keeps the pause at every while nothing fails. Otherwise it doubles after each idle poll, up to ten times.
	steady bool
	// backoff, if not nil, returns the pause after some earlier failures in a row. Otherwise it doubles likewise.
	backoff func(failures int) time.Duration
	// pauseFirst is for a caller that has just looked.
	pauseFirst bool
}

// run polls until a poll or a pause returns an error.
func (p poller) run(ctx context.Context, poll func(context.Context) (pollResult, error)) (err error) {
	if p.pauseFirst {
		err = p.sleep(ctx, p.every)
	}
	for fruitless := 0; err == nil; {
		var result pollResult
		result, err = poll(ctx)
		if err != nil {
			return err
		}
		fruitless++
		staysAlert := p.steady && result == pollIdle
		if result == pollChanged || staysAlert {
			fruitless = 0
		}
		pause := pollWait(p.every, fruitless)
		if result == pollFailed && p.backoff != nil {
			pause = p.backoff(fruitless - 1)
		}
		err = p.sleep(ctx, pause)
	}
	return err
}

// pollWait returns how long to wait for the next poll, after some in a row that found nothing.
func pollWait(every time.Duration, fruitless int) time.Duration {
	return clock.Backoff{Init: every, Max: 10 * every}.Wait(fruitless)
}
