package logqueue

import (
	"context"
	"io"
	"log/slog"
	"sync"
	"time"
)

// WriterCapacity is how many writes wait in a [Writer] at most. A busy server's verbose log comes in bursts.
const WriterCapacity = 4096

// Writer passes lines on to a stream that may stall, and never waits for it. It may be used concurrently.
type Writer struct {
	out   io.Writer
	queue Queue

	mu      sync.Mutex
	drained chan struct{} // nil while no goroutine writes
}

// NewWriter returns a Writer in front of out, whose errors it ignores.
func NewWriter(out io.Writer) *Writer {
	return &Writer{out: out, queue: Queue{capacity: WriterCapacity}}
}

// Write queues whole lines. It never fails.
func (w *Writer) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.queue.add(Entry{Time: time.Now(), Message: string(p)}) //nolint:forbidigo // slog knows no other clock
	if w.drained == nil {
		w.drained = make(chan struct{})
		go w.drain()
	}
	return len(p), nil
}

// Flush waits until the queue is written, or ctx ends.
func (w *Writer) Flush(ctx context.Context) {
	w.mu.Lock()
	drained := w.drained
	w.mu.Unlock()
	if drained == nil {
		return
	}
	select {
	case <-drained:
	case <-ctx.Done():
	}
}

func (w *Writer) drain() {
	for entries := w.next(); len(entries) > 0; entries = w.next() {
		for _, entry := range entries {
			w.pass(entry)
		}
	}
}

// next takes what waits. If that is nothing, the caller must stop writing.
func (w *Writer) next() []Entry {
	w.mu.Lock()
	defer w.mu.Unlock()
	entries := w.queue.Take()
	if len(entries) == 0 {
		close(w.drained)
		w.drained = nil
	}
	return entries
}

// pass writes an entry. A failure has no other log to go to.
func (w *Writer) pass(entry Entry) {
	if entry.Level == slog.LevelWarn { // the queue's count of what it dropped
		_ = slog.NewTextHandler(w.out, nil).Handle(context.Background(), slog.NewRecord(entry.Time, entry.Level, entry.Message, 0))
		return
	}
	_, _ = io.WriteString(w.out, entry.Message)
}
