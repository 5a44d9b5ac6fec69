package download

import (
	"context"
	"io"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/mirror/internal/local"
)

const (
	// slowReadThreshold is the total time that a read must have waited for the remote to count as slow. After each
	// further wait of a slow read, downloads without waiters pause for this long, to leave the bandwidth to the
	// read.
	slowReadThreshold = time.Second
	// maxPriorityPause limits a download's pause between two reads of its body, so that its connection stays open.
	maxPriorityPause = 5 * time.Second
)

// readPriority pauses background downloads while a read of an uncached object is slow, since both share one network
// link. It may be used concurrently.
type readPriority struct {
	clock      local.Clock
	pauseUntil atomic.Pointer[time.Time] // nil before the first slow read
}

// pauseForSlowRead blocks while a slow read is in progress and no caller waits for the download, for at most
// maxPriorityPause.
func (p *readPriority) pauseForSlowRead(ctx context.Context, awaited func() bool) {
	for paused := time.Duration(0); paused < maxPriorityPause; paused += slowReadThreshold / 10 {
		until := p.pauseUntil.Load()
		if until == nil || !p.clock.Now().Before(*until) || awaited() || p.clock.Sleep(ctx, slowReadThreshold/10) != nil {
			return
		}
	}
}

// PrioritizeReader wraps the body of a cache miss. While reads of that body are slow, background downloads pause.
func (d *Queue) PrioritizeReader(r io.Reader) io.Reader {
	return &timedReader{Reader: r, priority: &d.priority}
}

// timedReader measures how long reads of a cache miss's body block, and pauses background downloads once the body
// counts as slow.
type timedReader struct {
	io.Reader
	priority *readPriority
	waited   time.Duration
}

func (b *timedReader) Read(p []byte) (int, error) {
	before := b.priority.clock.Now()
	n, err := b.Reader.Read(p)
	now := b.priority.clock.Now()
	if took := now.Sub(before); took >= time.Millisecond { // a shorter read was only copying, not waiting
		if b.waited += took; b.waited >= slowReadThreshold {
			b.priority.pauseUntil.Store(new(now.Add(slowReadThreshold)))
		}
	}
	return n, err
}
