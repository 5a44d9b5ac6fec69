package cli

import (
	"context"
	"os"
	"os/signal"
	"time"
)

// repeatedSignalWindow is how long after a signal another is taken for its repetition: timeout(1) signals
// a command and then its process group.
const repeatedSignalWindow = 250 * time.Millisecond

// StopOnSignal returns a context that ends at the first of the signals. A later one has its usual
// effect, unless it only repeats the first. The caller calls stop.
func StopOnSignal(ctx context.Context, signals ...os.Signal) (_ context.Context, stop func()) {
	ctx, restore := signal.NotifyContext(ctx, signals...)
	return ctx, restoreSignalsLater(ctx, restore)
}

// restoreSignalsLater calls restore a moment after ctx ends, to swallow a repeated signal. If stop comes first, it calls
// restore at once.
func restoreSignalsLater(ctx context.Context, restore func()) (stop func()) {
	disarm := context.AfterFunc(ctx, func() { time.AfterFunc(repeatedSignalWindow, restore) })
	return func() {
		if disarm() {
			restore()
		}
	}
}
