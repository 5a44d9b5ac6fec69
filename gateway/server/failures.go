package server

import (
	"cmp"
	"sync"
	"time"
)

// The number of failed attempts allowed per address per minute.
const (
	maxFailures  = 20
	failureSpan  = time.Minute
	maxAddresses = 10_000
)

// failures counts wrong passwords and tokens by address.
type failures struct {
	mu    sync.Mutex
	since time.Time
	count map[string]int
	lines map[string]*line
}

// line is the passwords from one address that wait to be checked.
type line struct {
	first  sync.Mutex
	length int // guarded by failures.mu
}

func newFailures() *failures { return &failures{count: map[string]int{}, lines: map[string]*line{}} }

// turn waits until no other password from an address is being checked: guesses that are sent
// together would otherwise all be tried before the first is counted.
func (f *failures) turn(from string) (done func()) {
	f.mu.Lock()
	l := cmp.Or(f.lines[from], &line{})
	f.lines[from] = l
	l.length++
	f.mu.Unlock()
	l.first.Lock()
	return func() {
		l.first.Unlock()
		f.mu.Lock()
		defer f.mu.Unlock()
		if l.length--; l.length == 0 {
			delete(f.lines, from)
		}
	}
}

// judge counts an attempt that is wrong, and returns why it is. Once the address has had
// its attempts it returns errGuessing instead, also for one that is right.
func (f *failures) judge(from string, now time.Time, wrong error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if now.Sub(f.since) > failureSpan {
		f.since = now
		clear(f.count)
	}
	if f.count[from] >= maxFailures {
		return errGuessing
	}
	if wrong == nil {
		return nil
	}
	if f.count[from] == 0 && len(f.count) >= maxAddresses {
		for other := range f.count { // refusing newcomers instead would lock everybody out
			delete(f.count, other)
			break
		}
	}
	f.count[from]++
	return wrong
}
