package open

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/clock"
)

const (
	// pollTimeout is how long a request waits for a poll.
	pollTimeout = 10 * time.Second
	// pauseAfterFailure is the least pause after a failed poll, however many requests arrive.
	pauseAfterFailure = 200 * time.Millisecond
)

// pollDemand lets the requests of a read-only server wake the loop that polls its bucket. Requests that wait together share one
// poll, which begins after all of them. Only await may be called from other goroutines than that loop's.
type pollDemand struct {
	arrivals chan chan error
	waiting  []chan error // the requests that the current poll answers
	// lastProblem is what they get if that poll does not succeed.
	lastProblem error
}

func newPollDemand() *pollDemand { return &pollDemand{arrivals: make(chan chan error)} }

// await returns once a poll that began after the call has ended.
func (d *pollDemand) await(ctx context.Context) (err error) {
	limited, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	result := make(chan error, 1)
	for arrivals := d.arrivals; err == nil; {
		select {
		case arrivals <- result:
			arrivals = nil
		case err = <-result:
			if err == nil {
				return nil
			}
		case <-limited.Done():
			err = fmt.Errorf("no answer within %v", pollTimeout)
		}
	}
	const message = "the latest state could not be read from the bucket"
	return cmp.Or[error](ctx.Err(), &stardust.Error{Status: stardust.StatusUnavailable, Code: stardust.CodeNotLocal, Message: message, Err: err})
}

func (d *pollDemand) finishPoll(err error) {
	for _, result := range d.waiting {
		result <- err
	}
	d.waiting, d.lastProblem = nil, nil
}

// sleep pauses between two polls, until a request arrives.
func (d *pollDemand) sleep(ctx context.Context, pause time.Duration) error {
	hasFailed := d.lastProblem != nil
	d.finishPoll(cmp.Or(d.lastProblem, errors.New("the poll was interrupted")))
	if hasFailed && clock.Sleep(ctx, pauseAfterFailure) != nil {
		return ctx.Err()
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(pause):
	case result := <-d.arrivals:
		d.waiting = append(d.waiting, result)
	}
	for {
		select {
		case result := <-d.arrivals:
			d.waiting = append(d.waiting, result)
		default:
			return nil
		}
	}
}
