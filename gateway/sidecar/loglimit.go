package sidecar

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/stardustdb/stardust/mirror"
)

// Of warnings and errors with one message, logBurst are logged in each logWindow.
const (
	logBurst  = 3
	logWindow = time.Minute
)

// withRepeatLimit returns a logger that leaves out repeated warnings and errors, and says how many with
// the next that it logs. A logger at level Debug is wanted in full.
func withRepeatLimit(logger *slog.Logger, clock mirror.Clock) *slog.Logger {
	if logger.Enabled(context.Background(), slog.LevelDebug) {
		return logger
	}
	return slog.New(limitedHandler{logger.Handler(), &repeatCounter{clock: clock, messages: map[string]*repeatedMessage{}}})
}

type limitedHandler struct {
	slog.Handler
	repeats *repeatCounter
}

// Handle implements slog.Handler.
func (h limitedHandler) Handle(ctx context.Context, record slog.Record) error {
	if record.Level >= slog.LevelWarn {
		omitted, ok := h.repeats.admit(record.Message)
		if !ok {
			return nil
		}
		if omitted > 0 {
			record = record.Clone()
			record.AddAttrs(slog.Int("omitted", omitted))
		}
	}
	return h.Handler.Handle(ctx, record)
}

// WithAttrs implements slog.Handler.
func (h limitedHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return limitedHandler{h.Handler.WithAttrs(attrs), h.repeats}
}

// WithGroup implements slog.Handler.
func (h limitedHandler) WithGroup(name string) slog.Handler {
	return limitedHandler{h.Handler.WithGroup(name), h.repeats}
}

// repeatCounter counts records by their messages, which are constants.
type repeatCounter struct {
	clock mirror.Clock

	mu       sync.Mutex
	messages map[string]*repeatedMessage
}

type repeatedMessage struct {
	since time.Time
	count int
}

// admit reports whether a record is to be logged, and how many like it were not before it.
func (r *repeatCounter) admit(message string) (omitted int, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now, seen := r.clock.Now(), r.messages[message]
	if seen != nil && now.Sub(seen.since) < logWindow {
		seen.count++
		return 0, seen.count <= logBurst
	}
	if seen != nil {
		omitted = max(0, seen.count-logBurst)
	}
	r.messages[message] = &repeatedMessage{since: now, count: 1}
	return omitted, true
}
