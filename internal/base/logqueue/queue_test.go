package logqueue_test

import (
	"fmt"
	"testing"

	"github.com/stardustdb/stardust/internal/base/logqueue"
)

func TestTheNewestEntriesWaitAndTheRestAreCounted(t *testing.T) {
	var q logqueue.Queue
	for i := range logqueue.Capacity + 3 {
		q.Logger().Debug("message", "number", i)
	}
	entries := q.Take()
	got := fmt.Sprint(len(entries), "; ", entries[0].Message, "; ", entries[1].Message, "; ", q.Take())
	if got != "257; 3 earlier messages were dropped, since nobody took them; message number=3; []" {
		t.Errorf("got %s", got)
	}
}

func TestAnEntryIsForwardedOnceAndOnOneLine(t *testing.T) {
	var q logqueue.Queue
	var got []string
	log := q.Logger().With("path", "a\nb\x00\xff")
	log.Info("before")
	q.Forward(func(e logqueue.Entry) { got = append(got, e.Message) })
	log.Warn("during", "n", 1)
	q.Forward(nil)
	log.Info("after")
	if fmt.Sprint(got, len(q.Take())) != `[before path="a\nb\x00\xff" during path="a\nb\x00\xff" n=1] 1` {
		t.Errorf("got %q", got)
	}
}
