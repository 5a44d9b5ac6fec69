package payload

import (
	"runtime"
	"slices"
	"sync/atomic"
)

// yieldDurationBuffers is how long an upload gives small reads priority on the CPU, once it has noticed such a read.
// The unit is buffers of the upload's content. Processing that many buffers takes most of a second.
const yieldDurationBuffers = 64

// yieldStepBytes is how many bytes a yielding upload copies or hashes at a time. That takes about 0.1 ms.
const yieldStepBytes = 128 << 10

// cpuLimiter makes large uploads leave one processor free while small payloads are being read. Without an idle
// processor, Go's runtime polls the network only every 10 ms, and a request of 0.1 ms takes 20 ms
// (docs/design/decisions/memory-and-processors.md).
type cpuLimiter struct {
	smallReads atomic.Int64
	tokens     chan struct{} // holds a token for each goroutine that works for a yielding upload
}

func newCPULimiter() *cpuLimiter {
	return &cpuLimiter{tokens: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)-1))}
}

// uploadThrottle applies the cpuLimiter to one upload, for a while after each small read.
type uploadThrottle struct {
	limiter        *cpuLimiter
	lastSmallReads int64        // the value of limiter.smallReads at the previous buffer
	buffersToYield atomic.Int64 // if positive, the upload yields for this many more buffers
}

func (p *cpuLimiter) newThrottle() *uploadThrottle {
	return &uploadThrottle{limiter: p, lastSmallReads: p.smallReads.Load()}
}

// nextBuffer updates whether the upload must yield. The upload's goroutine calls it once for each buffer.
func (s *uploadThrottle) nextBuffer() {
	if reads := s.limiter.smallReads.Load(); reads != s.lastSmallReads {
		s.lastSmallReads = reads
		s.buffersToYield.Store(yieldDurationBuffers)
	} else {
		s.buffersToYield.Add(-1)
	}
}

// run calls work. While the upload is yielding, run first waits for one of the limiter's tokens. work must not wait
// for another call of run.
func (s *uploadThrottle) run(work func()) {
	if s.buffersToYield.Load() > 0 {
		s.limiter.tokens <- struct{}{}
		defer func() { <-s.limiter.tokens }()
		yieldThread()
	}
	work()
}

// runInSteps calls work, through run, on successive parts of data of at most yieldStepBytes.
func (s *uploadThrottle) runInSteps(data []byte, work func(part []byte)) {
	for part := range slices.Chunk(data, yieldStepBytes) {
		s.run(func() { work(part) })
	}
}
