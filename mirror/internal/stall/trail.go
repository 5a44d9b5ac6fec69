package stall

import (
	"context"
	"sync"
	"time"
)

// Trails reports whether work on the disk may outlast the call that has caused it. f may be nil.
func (f *FS) Trails() bool { return f != nil && f.patience > 0 }

// Trail limits how long a finished transfer waits for the disk to store its copy. It calls leave when the wait
// should end. That is after f.patience, when the copy becomes overdue, or at once while another copy is overdue.
// The caller calls end once the copy is stored; leave does not run after that. f may be nil.
func (f *FS) Trail(leave func()) (end func()) {
	if !f.Trails() {
		return func() {}
	}
	leave = sync.OnceFunc(leave)
	if f.overdue.Load() > 0 {
		leave()
	}
	left := make(chan struct{})
	timer := time.AfterFunc(f.patience, func() {
		f.overdue.Add(1)
		leave()
		close(left)
	})
	return func() {
		if !timer.Stop() {
			<-left
			f.overdue.Add(-1)
		}
	}
}

// IsCrowded reports whether so many copies are overdue that no other should begin. f may be nil.
func (f *FS) IsCrowded() bool { return f != nil && f.overdue.Load() >= maxCalls }

// Background does work on another goroutine if f trails, and else at once. A caller that would rather
// see it done calls wait, which returns no later than [FS.Trail] allows. f may be nil.
func (f *FS) Background(work func()) (wait func()) {
	if !f.Trails() {
		work()
		return func() {}
	}
	over, leave := context.WithCancel(context.Background())
	end := f.Trail(leave)
	done := make(chan struct{})
	f.working.Store(done, nil)
	go func() {
		work()
		end()
		leave()
		f.working.Delete(done)
		close(done)
	}()
	return func() { <-over.Done() }
}

// AwaitBackground waits for the work that Background has begun. f may be nil.
func (f *FS) AwaitBackground() {
	if f == nil {
		return
	}
	for done := range f.working.Range {
		<-done.(chan struct{})
	}
}

// IsSlow reports whether a copy is overdue, or is being written slowly. f may be nil.
func (f *FS) IsSlow() bool {
	if !f.Trails() {
		return false
	}
	at := f.slowAt.Load()
	return f.overdue.Load() > 0 || (at != nil && time.Since(*at) < f.limit)
}

// noteWrite finds out whether the disk is slow. Each write is allowed the patience divided by the length of
// a full queue. Slower writes add to the excess, and faster ones reduce it. The disk is slow once the
// excess reaches the patience.
func (f *FS) noteWrite(began time.Time, took time.Duration) {
	excess := time.Duration(f.excess.Load()) + took - f.patience/maxQueuedEach
	f.excess.Store(int64(min(max(excess, 0), f.patience))) // a lost update only delays the verdict
	if excess >= f.patience {
		f.slowAt.Store(new(began.Add(took)))
	}
}
