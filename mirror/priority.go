package mirror

import (
	"context"
	"io"
	"sync/atomic"
	"time"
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
	clock Clock
	until atomic.Pointer[time.Time] // nil before the first slow read
}

// giveWay pauses while a slow read goes on and nobody waits for f.
func (p *priority) giveWay(ctx context.Context, f *flight) {
	for paused := time.Duration(0); paused < maxGiveWay; paused += slowRead / 10 {
		until := p.until.Load()
		if until == nil || !p.clock.Now().Before(*until) || f.awaited() || p.clock.Sleep(ctx, slowRead/10) != nil {
			return
		}
	}
}

// timedBody is the body of a miss, which tells a priority when it is slow.
type timedBody struct {
	io.ReadCloser
	priority *priority
	waited   time.Duration
}

func (b *timedBody) Read(p []byte) (int, error) {
	before := b.priority.clock.Now()
	n, err := b.ReadCloser.Read(p)
	now := b.priority.clock.Now()
	if took := now.Sub(before); took >= time.Millisecond { // less is the time of copying
		if b.waited += took; b.waited >= slowRead {
			b.priority.until.Store(new(now.Add(slowRead)))
		}
	}
	return n, err
}
