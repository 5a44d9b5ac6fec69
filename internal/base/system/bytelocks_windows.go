package system

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"
)

// Windows can neither ask for a lock nor change its kind. So a question is a probe, which is a lock
// that is given back at once, and a change unlocks and locks again. Others must notice neither.
// One more lock, the gate, sees to that:
//
//   - Probes, changes and new exclusive locks happen within the gate. So a shared lock can be put down
//     there for a moment: nobody can see that it is gone, or take its place.
//   - A new shared lock is first tried without the gate. Only a refusal, which a probe may have
//     caused, is tried again within it.
const (
	gateByte = wholeFileByte - 1
	// gateTimeout bounds the wait for a process that was suspended within the gate.
	gateTimeout = time.Minute
)

type byteLocks struct {
	file *os.File
	mu   sync.Mutex
	held map[int64]bool // whether each is exclusive
}

// gated runs a step within the gate. l.mu is held.
func (l *byteLocks) gated(step func() error) error {
	taken := func(err error) bool { return errors.Is(err, ErrLocked) }
	err := repeat(gateTimeout, taken, func() error { return tryRange(l.file, gateByte, 1, true) })
	if taken(err) {
		return fmt.Errorf("a suspended process blocks the locks of %s: %w", l.file.Name(), os.ErrDeadlineExceeded)
	}
	if err != nil {
		return err
	}
	return errors.Join(step(), unlockRange(l.file, gateByte, 1))
}

func (l *byteLocks) set(at int64, exclusive bool) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	was, held := l.held[at]
	if held && was == exclusive {
		return nil
	}
	if !held && !exclusive && l.take(at, false) == nil {
		return nil
	}
	return l.gated(func() error {
		l.drop(at)
		err := l.take(at, exclusive)
		if err != nil && held {
			return cmp.Or(l.take(at, was), err)
		}
		return err
	})
}

func (l *byteLocks) take(at int64, exclusive bool) error {
	if err := tryRange(l.file, at, 1, exclusive); err != nil {
		return err
	}
	if l.held == nil {
		l.held = make(map[int64]bool)
	}
	l.held[at] = exclusive
	return nil
}

func (l *byteLocks) drop(at int64) {
	_, held := l.held[at]
	if held && unlockRange(l.file, at, 1) == nil {
		delete(l.held, at)
	}
}

func (l *byteLocks) conflict(in Range, exclusive bool) (locked Range, found bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	err = l.gated(func() (err error) {
		locked, found, err = l.search(in, exclusive)
		return err
	})
	return locked, found, err
}

// search halves a range until it has the first byte that another's lock blocks.
func (l *byteLocks) search(in Range, exclusive bool) (Range, bool, error) {
	if in.First == in.Last {
		blocked, err := l.probeByte(in.First, exclusive)
		return in, blocked, err
	}
	blocked, err := l.probe(in, exclusive)
	if !blocked || err != nil {
		return Range{}, false, err
	}
	middle := in.First + (in.Last-in.First)/2
	locked, found, err := l.search(Range{in.First, middle}, exclusive)
	if found || err != nil {
		return locked, found, err
	}
	return l.search(Range{middle + 1, in.Last}, exclusive)
}

// probe reports whether a lock is in the way, which may be our own.
func (l *byteLocks) probe(in Range, exclusive bool) (blocked bool, err error) {
	n := in.Last - in.First + 1
	err = tryRange(l.file, in.First, n, exclusive)
	if errors.Is(err, ErrLocked) {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	return false, unlockRange(l.file, in.First, n)
}

// probeByte reports whether another's lock is in the way.
func (l *byteLocks) probeByte(at int64, exclusive bool) (blocked bool, err error) {
	alone, held := l.held[at]
	if alone {
		return false, nil
	}
	l.drop(at)
	blocked, err = l.probe(Range{at, at}, exclusive)
	if held {
		err = errors.Join(err, l.take(at, false))
	}
	return blocked, err
}

func (l *byteLocks) release(at int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.drop(at)
}

func (l *byteLocks) releaseAll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for at := range l.held {
		l.drop(at)
	}
}

// ReleaseByte does nothing here: a part of a lock cannot be ended.
func ReleaseByte(any, int64) {}
