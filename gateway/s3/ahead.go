package s3

import (
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/stardustdb/stardust/objectstore"
)

const (
	// aheadLeast is the minimum size of a body that is read and sent concurrently.
	// Verifying the data as it is read takes as long as sending it.
	aheadLeast = 4 << 20
	// Such a body goes through aheadDepth buffers of aheadBuffer bytes. With less, the
	// reader and the sender spend their time waking each other (docs/design/decisions/sidecar.md).
	aheadDepth, aheadBuffer = 4, 512 << 10
	// aheadBodies is how many bodies are read ahead at a time. Further ones take turns at
	// reading and sending: so many keep the cores busy anyway.
	aheadBodies = 16
)

// aheadMemory has the buffers of the bodies that are read ahead. Its zero value is ready.
type aheadMemory struct {
	taken atomic.Int32
	pool  sync.Pool // of *aheadBuffers
}

type aheadBuffers [aheadDepth][aheadBuffer]byte

// take returns the buffers for one body, or nil if all are in use.
func (m *aheadMemory) take() *aheadBuffers {
	if m.taken.Add(1) > aheadBodies {
		m.taken.Add(-1)
		return nil
	}
	if b, ok := m.pool.Get().(*aheadBuffers); ok {
		return b
	}
	return new(aheadBuffers)
}

func (m *aheadMemory) release(b *aheadBuffers) {
	m.pool.Put(b)
	m.taken.Add(-1)
}

// piece is what was read of a body, or why nothing was.
type piece struct {
	data []byte
	err  error
}

// copyAhead is a copyBody that reads the next pieces while it sends one. It
// returns once it no longer reads the body.
func (w *response) copyAhead(body io.Reader, n int64) error {
	buffers := w.ahead.take()
	if buffers == nil {
		return w.copyBody(body, n)
	}
	defer w.ahead.release(buffers)
	free, full := make(chan []byte, aheadDepth), make(chan piece, aheadDepth)
	for i := range buffers {
		free <- buffers[i][:]
	}
	go readAhead(body, n, free, full)
	defer func() {
		close(free)
		for range free { // so that it begins no other read
		}
		for range full { // until it ends
		}
	}()
	for n > 0 {
		next := <-full
		if next.err != nil {
			return fmt.Errorf("reading the body, %d bytes before its end: %w", n, next.err)
		}
		if err := w.write(next.data); err != nil {
			return err
		}
		n -= int64(len(next.data))
		free <- next.data[:cap(next.data)]
	}
	return nil
}

// readAhead fills the buffers that become free, until n bytes are read, a read
// fails, or free is closed. It closes full.
func readAhead(body io.Reader, n int64, free <-chan []byte, full chan<- piece) {
	defer close(full)
	for buffer := range free {
		if n == 0 {
			return
		}
		data := buffer[:min(n, int64(len(buffer)))]
		err := objectstore.ReadFull(body, data)
		full <- piece{data, err} // there is room for every buffer
		if err != nil {
			return
		}
		n -= int64(len(data))
	}
}
