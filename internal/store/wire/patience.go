package wire

import (
	"sync"
	"time"
)

// slowestRate is the speed, in bytes per second, below which no proxy is assumed to pass a body on.
const slowestRate = 10_000

// patience lengthens the limit on silence behind a buffering proxy. Such a proxy takes a body at once, and is silent
// until it has passed that body on. With one limit for all attempts, a large upload would be repeated without end.
//
// So each time a body was sent whole and met silence, later bodies get twice that time. A quick answer to a body of that
// size ends the extension. All methods may be called concurrently.
type patience struct {
	usual time.Duration

	mu       sync.Mutex
	extended time.Duration // zero unless a body has met silence
	size     int64         // of the largest such body, in bytes
}

// limitFor returns how long a request with a body of size bytes may meet silence. A small body needs little time on
// any line, so its limit doubles only once.
func (p *patience) limitFor(size int64) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	longest := max(2*p.usual, time.Duration(size/slowestRate)*time.Second)
	return max(p.usual, min(p.extended, longest))
}

// metSilence notes that a body of size bytes was sent whole, and got no answer within limit.
func (p *patience) metSilence(size int64, limit time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.extended = max(p.extended, 2*limit)
	p.size = max(p.size, size)
}

// wasAnswered notes that a body of size bytes got its answer after a silence of waited.
func (p *patience) wasAnswered(size int64, waited time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if size >= p.size && waited < p.usual/2 {
		p.extended, p.size = 0, 0
	}
}
