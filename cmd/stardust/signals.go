package main

import (
	"context"
	"os"
	"os/signal"
	"time"
)

// sameSignal is how long after a signal another is taken for its repetition: timeout(1) signals
// a command and then its process group.
const sameSignal = 250 * time.Millisecond

// stopOnSignal returns a context that ends at the first of the signals. A later one has its usual
// effect, unless it only repeats the first. The caller calls stop.
func stopOnSignal(ctx context.Context, signals ...os.Signal) (_ context.Context, stop func()) {
	ctx, restore := signal.NotifyContext(ctx, signals...)
	return ctx, restoreLater(ctx, restore)
}

// restoreLater calls restore sameSignal after ctx ends, or at stop if that comes before ctx's end.
func restoreLater(ctx context.Context, restore func()) (stop func()) {
	disarm := context.AfterFunc(ctx, func() { time.AfterFunc(sameSignal, restore) })
	return func() {
		if disarm() {
			restore()
		}
	}
}
