package download

import (
	"context"
	"io"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/mirror/internal/local"
)

const (
	// A read is slow once it has waited for the remote for slowRead in all. For that long after
	// each further wait, downloads that nobody waits for leave the link to it.
	slowRead = time.Second
	// maxGiveWay bounds a download's pause between two pieces, so that its connection stays open.
	maxGiveWay = 5 * time.Second
)

// priority lets slow reads of objects that are not local go ahead of warming, with which they
// share a link. It may be used concurrently.
type priority struct {
	clock local.Waiter
	until atomic.Pointer[time.Time] // nil before the first slow read
}

// giveWay pauses while a slow read goes on and nobody waits for the download.
func (p *priority) giveWay(ctx context.Context, awaited func() bool) {
	for paused := time.Duration(0); paused < maxGiveWay; paused += slowRead / 10 {
		until := p.until.Load()
		if until == nil || !p.clock.Now().Before(*until) || awaited() || p.clock.Sleep(ctx, slowRead/10) != nil {
			return
		}
	}
}

// Prefer returns a reader of a miss's body, to which downloads give way while it is slow.
func (d *Queue) Prefer(r io.Reader) io.Reader { return &timedReader{Reader: r, priority: &d.priority} }

// timedReader reads the body of a miss, and tells a priority when it is slow.
type timedReader struct {
	io.Reader
	priority *priority
	waited   time.Duration
}

func (b *timedReader) Read(p []byte) (int, error) {
	before := b.priority.clock.Now()
	n, err := b.Reader.Read(p)
	now := b.priority.clock.Now()
	if took := now.Sub(before); took >= time.Millisecond { // less is the time of copying
		if b.waited += took; b.waited >= slowRead {
			b.priority.until.Store(new(now.Add(slowRead)))
		}
	}
	return n, err
}
