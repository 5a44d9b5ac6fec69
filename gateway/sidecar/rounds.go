package sidecar

import (
	"context"
	"sync"
	"time"

	"github.com/stardustdb/stardust/objectstore"
)

// Concurrent reads of an object share a HEAD. But none may use a HEAD that is under way when it
// arrives: the bucket may have answered that before a write which the reader knows of.
//
// So reads gather in a round while the HEAD of the round before is under way. A round takes no more
// reads once its own HEAD begins. The read that has opened a round makes that HEAD.

// roundPatience is how long a round waits for the one before it, whose connection may be dead.
const roundPatience = 250 * time.Millisecond

// roundKey is what reads must have in common to share a HEAD.
type roundKey struct {
	path    objectstore.Path
	version string
	pays    bool // the reader accepts the charges of Requester Pays
}

// round is one HEAD.
type round struct {
	gathering bool // guarded by rounds.mu

	done      chan struct{} // closed when the fields below are set
	answer    *objectstore.GetResult
	err       error
	abandoned bool // the read that has opened it is canceled
}

// rounds has the newest round of each key, until that ends. The zero value is ready. It may be used
// concurrently.
type rounds struct {
	mu     sync.Mutex
	newest map[roundKey]*round
}

// share returns the result of a call of head that begins after share is called. That may be another
// caller's head, so the result must not be changed. head ends with ctx.
func (s *rounds) share(ctx context.Context, key roundKey, head func() (*objectstore.GetResult, error)) (*objectstore.GetResult, error) {
	for {
		r, before := s.join(key)
		if r != before {
			s.lead(ctx, key, r, before, head)
			return r.answer, r.err
		}
		select {
		case <-r.done:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if !r.abandoned {
			return r.answer, r.err
		}
	}
}

// join returns the round that is gathering, and the one that was the newest, which may be nil. If
// they differ, the caller has opened the round.
func (s *rounds) join(key roundKey) (r, before *round) {
	s.mu.Lock()
	defer s.mu.Unlock()
	before = s.newest[key]
	if before != nil && before.gathering {
		return before, before
	}
	if s.newest == nil {
		s.newest = map[roundKey]*round{}
	}
	r = &round{gathering: true, done: make(chan struct{})}
	s.newest[key] = r
	return r, before
}

// lead makes the HEAD of a round, after the round before it.
func (s *rounds) lead(ctx context.Context, key roundKey, r, before *round, head func() (*objectstore.GetResult, error)) {
	if before != nil {
		select {
		case <-before.done:
		case <-time.After(roundPatience):
		}
	}
	s.mu.Lock()
	r.gathering = false
	s.mu.Unlock()
	r.answer, r.err = head()
	r.abandoned = r.err != nil && ctx.Err() != nil
	s.mu.Lock()
	if s.newest[key] == r {
		delete(s.newest, key)
	}
	s.mu.Unlock()
	close(r.done)
}
