package main

import (
	"io"
	"net/http"
	"sync"
	"time"
)

// The bytes per second that one connection to S3 carries, and a line of 1 Gbit/s.
const connectionRate, gigabitRate = 85e6, 125e6

// line limits the bandwidth of each request, and of all together.
type line struct{ up, down pace }

// newLine returns a line with a rate in bytes per second for each direction. Zero limits only each connection.
func newLine(rate float64) *line { return &line{pace{rate: rate}, pace{rate: rate}} }

// pace spaces transfers out. It may be used concurrently.
type pace struct {
	rate float64
	mu   sync.Mutex
	free time.Time // when the earlier transfers have ended
}

// reserve returns when a transfer that begins now will end.
func (p *pace) reserve(bytes int) time.Time {
	const slack = 5 * time.Millisecond // makes up for a late wake
	if p.rate == 0 {
		return time.Time{}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if earliest := time.Now().Add(-slack); p.free.Before(earliest) {
		p.free = earliest
	}
	p.free = p.free.Add(time.Duration(float64(bytes) / p.rate * float64(time.Second)))
	return p.free
}

func (l *line) limit(w http.ResponseWriter, body io.ReadCloser) (http.ResponseWriter, io.ReadCloser) {
	connection := &pace{rate: connectionRate}
	through := func(shared *pace) func(int) {
		return func(bytes int) {
			<-time.After(max(time.Until(connection.reserve(bytes)), time.Until(shared.reserve(bytes))))
		}
	}
	return pacedWriter{w, through(&l.down)}, pacedBody{body, through(&l.up)}
}

type pacedWriter struct {
	http.ResponseWriter
	wait func(bytes int)
}

func (w pacedWriter) Write(p []byte) (int, error) {
	w.wait(len(p))
	return w.ResponseWriter.Write(p)
}

type pacedBody struct {
	io.ReadCloser
	wait func(bytes int)
}

func (b pacedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.wait(n)
	return n, err
}
