package admission

import (
	"context"
	"time"
)

const (
	// queueTimeout is how long a queue may stand still before its uploads are refused. S3's clients
	// wait for 30 seconds or more.
	queueTimeout = 15 * time.Second
	// queuePoll is how often the head of a queue looks for room.
	queuePoll = 5 * time.Millisecond
)

// uploadQueue lines up the uploads that wait for descriptors. It may be used concurrently.
type uploadQueue struct {
	head  chan struct{} // has an element while an upload is at the head, which alone uses still
	still time.Duration // how long the queue has not moved
}

// wait waits for the caller's turn, and then repeats try while try reports that the descriptors are
// used up. It returns try's last result.
func (q *uploadQueue) wait(ctx context.Context, try func() Limit) Limit {
	q.head <- struct{}{}
	defer func() { <-q.head }()
	for {
		reached := try()
		if reached == None {
			q.still = 0
		}
		if reached != Descriptors || q.still >= queueTimeout || ctx.Err() != nil {
			return reached
		}
		<-time.After(queuePoll)
		q.still += queuePoll
	}
}

// queueInLobby waits until a connection in the lobby is admitted. A quarter of the lobby stays free of such
// connections, so that others, and checks of health among them, still get their answers at once.
func (g *Gate) queueInLobby(ctx context.Context, c *conn) Limit {
	g.mu.Lock()
	defer g.mu.Unlock()
	if c.list != &g.waiting || g.queued.Len() >= g.lobbySize*3/4 {
		return Descriptors
	}
	g.moveToList(c, &g.queued)
	g.mu.Unlock()
	reached := g.forConnection.wait(ctx, func() Limit { return g.admit(c) })
	g.mu.Lock()
	if c.list == &g.queued {
		g.moveToList(c, &g.waiting)
	}
	return reached
}
