package payload

import (
	"runtime"
	"slices"
	"sync/atomic"
)

// yieldingBuffers is for how many buffers after a small read an upload yields: most of a
// second.
const yieldingBuffers = 64

// step is how many bytes a yielding upload copies or hashes at a time: about 0.1 ms.
const step = 128 << 10

// processors makes large uploads leave one processor free while small payloads are being
// read. With none idle, Go's runtime looks at the network only every 10 ms, and a request
// of 0.1 ms takes 20 (docs/design/decisions/memory-and-processors.md).
type processors struct {
	smallReads atomic.Int64
	busy       chan struct{} // holds a token for each goroutine that works for a yielding upload
}

func newProcessors() *processors {
	return &processors{busy: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)-1))}
}

// share is one upload's use of the processors.
type share struct {
	of       *processors
	seen     int64        // small reads, at the last buffer
	yielding atomic.Int64 // for so many more buffers, if positive
}

func (p *processors) newShare() *share { return &share{of: p, seen: p.smallReads.Load()} }

// nextBuffer is called by the upload's goroutine for each buffer.
func (s *share) nextBuffer() {
	if reads := s.of.smallReads.Load(); reads != s.seen {
		s.seen = reads
		s.yielding.Store(yieldingBuffers)
	} else {
		s.yielding.Add(-1)
	}
}

// run calls work when it may have a processor. work must not wait for other such work.
func (s *share) run(work func()) {
	if s.yielding.Load() > 0 {
		s.of.busy <- struct{}{}
		defer func() { <-s.of.busy }()
		yieldThread()
	}
	work()
}

// steps runs work on data, a step at a time.
func (s *share) steps(data []byte, work func(part []byte)) {
	for part := range slices.Chunk(data, step) {
		s.run(func() { work(part) })
	}
}
