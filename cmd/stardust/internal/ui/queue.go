package ui

import (
	"context"
	"time"

	"github.com/stardustdb/stardust/internal/base/logqueue"
)

// flushTimeout bounds the wait for a standard error that has stalled.
const flushTimeout = 2 * time.Second

// QueueErr puts a queue in front of standard error, so that no request waits for a stalled disk or
// a full pipe. Call it before any logger is made.
func (t *Terminal) QueueErr() { t.Err = logqueue.NewWriter(t.Err) }

// FlushErr waits for the queue of [Terminal.QueueErr], if there is one, for at most two seconds.
func (t *Terminal) FlushErr() {
	queue, ok := t.Err.(*logqueue.Writer)
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), flushTimeout)
	defer cancel()
	queue.Flush(ctx)
}
