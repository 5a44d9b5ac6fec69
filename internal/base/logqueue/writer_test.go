package logqueue_test

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/base/logqueue"
)

func TestAStalledStreamGetsTheNewestLinesAndACountOfTheRest(t *testing.T) {
	r, stream := io.Pipe()
	w := logqueue.NewWriter(stream)
	fmt.Fprintln(w, "first")
	_, _ = r.Read(make([]byte, 1)) // the stream stalls within that line
	for i := range logqueue.WriterCapacity + 3 {
		fmt.Fprintln(w, i)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	w.Flush(ended)
	go func() {
		w.Flush(t.Context())
		_ = stream.Close()
	}()
	text, _ := io.ReadAll(r)
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	if len(lines) != logqueue.WriterCapacity+2 || !strings.Contains(lines[1], `level=WARN msg="3 earlier messages were dropped`) || lines[2] != "3" {
		t.Errorf("%d lines: %.200s", len(lines), text)
	}
}
