package stall

import (
	"context"
	"sync"
	"time"
)

// IsAsync reports whether disk work may continue after the request that caused it has returned. This is the case if
// maxCopyDelay is set. f may be nil.
func (f *FS) IsAsync() bool { return f != nil && f.maxCopyDelay > 0 }

// StartCopyTimer limits how long a finished transfer waits for the disk to store its local copy. It calls
// stopWaiting after f.maxCopyDelay, when the copy becomes overdue, or at once if another copy is already overdue.
// The caller calls end once the copy is stored. stopWaiting does not run after end has returned. f may be nil.
func (f *FS) StartCopyTimer(stopWaiting func()) (end func()) {
	if !f.IsAsync() {
		return func() {}
	}
	stopWaiting = sync.OnceFunc(stopWaiting)
	if f.overdueCopies.Load() > 0 {
		stopWaiting()
	}
	timerDone := make(chan struct{})
	timer := time.AfterFunc(f.maxCopyDelay, func() {
		f.overdueCopies.Add(1)
		stopWaiting()
		close(timerDone)
	})
	return func() {
		if !timer.Stop() {
			<-timerDone
			f.overdueCopies.Add(-1)
		}
	}
}

// HasTooManyOverdue reports whether so many local copies are overdue that no new copy should be started. f may be
// nil.
func (f *FS) HasTooManyOverdue() bool {
	return f != nil && f.overdueCopies.Load() >= maxConcurrentCalls
}

// RunInBackground runs work on another goroutine if [FS.IsAsync] is true, and synchronously otherwise. The caller
// may call wait, which returns when work is done or the timer of [FS.StartCopyTimer] has expired. f may be nil.
func (f *FS) RunInBackground(work func()) (wait func()) {
	if !f.IsAsync() {
		work()
		return func() {}
	}
	waitCtx, stopWaiting := context.WithCancel(context.Background())
	end := f.StartCopyTimer(stopWaiting)
	done := make(chan struct{})
	f.backgroundJobs.Store(done, nil)
	go func() {
		work()
		end()
		stopWaiting()
		f.backgroundJobs.Delete(done)
		close(done)
	}()
	return func() { <-waitCtx.Done() }
}

// AwaitBackground waits for the jobs that RunInBackground has started. f may be nil.
func (f *FS) AwaitBackground() {
	if f == nil {
		return
	}
	for done := range f.backgroundJobs.Range {
		<-done.(chan struct{})
	}
}

// IsSlow reports whether a local copy is overdue, or disk writes have recently been slow. f may be nil.
func (f *FS) IsSlow() bool {
	if !f.IsAsync() {
		return false
	}
	at := f.lastSlowAt.Load()
	return f.overdueCopies.Load() > 0 || (at != nil && time.Since(*at) < f.timeout)
}

// recordWriteTime updates the measurement behind IsSlow with the duration of one disk write. Each write has an
// allowance of maxCopyDelay divided by the length of a full queue. Slower writes add to excessWriteTime, and faster
// writes reduce it. The disk counts as slow once excessWriteTime reaches maxCopyDelay.
func (f *FS) recordWriteTime(began time.Time, took time.Duration) {
	excess := time.Duration(f.excessWriteTime.Load()) + took - f.maxCopyDelay/maxQueuedPerFile
	// The load and the store are not one atomic step. A lost update only delays the detection of a slow disk.
	f.excessWriteTime.Store(int64(min(max(excess, 0), f.maxCopyDelay)))
	if excess >= f.maxCopyDelay {
		f.lastSlowAt.Store(new(began.Add(took)))
	}
}
