package catalog

import (
	"context"
	"sync"
)

// pool lends a bounded number of connections, which it opens on first use. It lends the one that
// came back last, whose cache most likely has the pages that the next read needs.
type pool struct {
	connect func() (*conn, error)
	lent    chan struct{} // has a token for each connection in use

	mu   sync.Mutex
	idle []*conn
}

func newPool(size int, connect func() (*conn, error)) *pool {
	return &pool{connect: connect, lent: make(chan struct{}, size)}
}

// borrow takes a connection, which the caller gives back.
func (p *pool) borrow(ctx context.Context) (*conn, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	select {
	case p.lent <- struct{}{}: // the usual case, which is cheaper alone
	default:
		select {
		case p.lent <- struct{}{}:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	if got := p.takeIdle(); got != nil {
		return got, nil
	}
	made, err := p.connect()
	if err != nil {
		<-p.lent
	}
	return made, err
}

// borrowIdle is borrow that returns nil rather than wait, or open a connection.
func (p *pool) borrowIdle() *conn {
	select {
	case p.lent <- struct{}{}:
	default:
		return nil
	}
	got := p.takeIdle()
	if got == nil {
		<-p.lent
	}
	return got
}

func (p *pool) takeIdle() *conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.idle) == 0 {
		return nil
	}
	got := p.idle[len(p.idle)-1]
	p.idle = p.idle[:len(p.idle)-1]
	return got
}

func (p *pool) giveBack(c *conn) {
	p.mu.Lock()
	p.idle = append(p.idle, c)
	p.mu.Unlock()
	<-p.lent
}

// drain waits until all connections are back and returns them. Nothing is lent afterwards.
func (p *pool) drain() []*conn {
	for range cap(p.lent) {
		p.lent <- struct{}{}
	}
	return p.idle
}
