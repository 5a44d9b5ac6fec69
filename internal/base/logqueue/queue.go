// Package logqueue keeps a log until its reader takes it.
//
// A database's messages arise on any thread, and within commits. Python and Node cannot be called there, so they
// take the messages from a queue. A C program can have them passed on at once.
// A server logs through a [Writer].
package logqueue

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode"
)

// Capacity is how many entries wait at most. The oldest then give way.
const Capacity = 256

// Entry is one message, on one line with its attributes.
type Entry struct {
	Time    time.Time
	Level   slog.Level
	Message string
}

// Queue has the entries that nobody has taken. The zero value is empty. It may be used concurrently.
type Queue struct {
	capacity int // 0 means Capacity

	mu      sync.Mutex
	entries []Entry
	dropped int
	receive func(Entry) // nil while entries wait
}

// Logger returns a logger of all levels that adds to the queue.
func (q *Queue) Logger() *slog.Logger { return slog.New(handler{queue: q}) }

// Take empties the queue. If entries have given way, a warning that counts them comes first.
func (q *Queue) Take() []Entry {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.take()
}

func (q *Queue) take() []Entry {
	entries := q.entries
	if q.dropped > 0 {
		warning := Entry{entries[0].Time, slog.LevelWarn, fmt.Sprintf("%d earlier messages were dropped, since nobody took them", q.dropped)}
		entries = slices.Insert(entries, 0, warning)
	}
	q.entries, q.dropped = nil, 0
	return entries
}

// Forward calls a function with the entries that wait, and then with each new one, one call at a time. That must
// not use the queue. Nil ends that, and lets entries wait again.
func (q *Queue) Forward(receive func(Entry)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.receive = receive
	if receive == nil {
		return
	}
	for _, entry := range q.take() {
		receive(entry)
	}
}

func (q *Queue) add(entry Entry) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.receive != nil {
		q.receive(entry)
		return
	}
	if len(q.entries) == cmp.Or(q.capacity, Capacity) {
		q.entries = q.entries[1:]
		q.dropped++
	}
	q.entries = append(q.entries, entry)
}

// handler implements slog.Handler.
type handler struct {
	queue      *Queue
	attributes string // each with a space in front
}

func (handler) Enabled(context.Context, slog.Level) bool { return true }

func (h handler) Handle(_ context.Context, r slog.Record) error {
	r.Attrs(func(a slog.Attr) bool {
		h.attributes += format(a)
		return true
	})
	h.queue.add(Entry{r.Time, r.Level, r.Message + h.attributes})
	return nil
}

func (h handler) WithAttrs(attributes []slog.Attr) slog.Handler {
	for _, a := range attributes {
		h.attributes += format(a)
	}
	return h
}

// WithGroup ignores the name, since a database has no groups.
func (h handler) WithGroup(string) slog.Handler { return h }

// format returns " key=value". It quotes a value that could pass for more than one, or for another line.
func format(a slog.Attr) string {
	value := a.Value.Resolve().String()
	isOdd := func(r rune) bool { return !unicode.IsPrint(r) || strings.ContainsRune(" \"=\ufffd", r) }
	if value == "" || strings.ContainsFunc(value, isOdd) {
		value = strconv.Quote(value)
	}
	return " " + a.Key + "=" + value
}
