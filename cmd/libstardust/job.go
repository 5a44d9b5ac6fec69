//go:build cgo

package main

// #include "cgo.h"
import "C"

import (
	"bytes"
	"context"
	"math"
	"sync"
	"time"

	queue "github.com/stardustdb/stardust/internal/db/commit"
)

// job is a call that runs in the background. The C caller gets the job's handle in place of a
// result.
type job struct {
	handleEntry
	ended chan struct{}

	mu      sync.Mutex
	dropped bool // nobody will take the outcome
	outcome C.stardust_result
}

func (*job) kind() handleKind { return kindJob }

func (j *job) discard() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.dropped = true
	C.stardust_result_release(j.outcome)
}

func (j *job) end(outcome C.stardust_result) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.outcome = outcome
	close(j.ended)
	if j.dropped {
		C.stardust_result_release(outcome)
	}
}

// run runs the part of a call that may block: as a job if the handle is bound with STARDUST_BACKGROUND, and
// otherwise, or for a nil database, directly. That part must not use the caller's memory; see bytesForJob.
func (d *database) run(call func() C.stardust_result) C.stardust_result {
	if d == nil || !d.background {
		return call()
	}
	return startJob(call)
}

// startJob makes a call in the background, and returns the job's handle.
func startJob(call func() C.stardust_result) C.stardust_result {
	j := &job{ended: make(chan struct{})}
	var handle C.stardust_result
	if issueHandle(&handle, j) != 0 {
		return tableFullResult
	}
	go func() {
		j.end(call())
		table.jobsEnded.add(uint64(handle))
	}()
	return handle
}

// bytesForJob returns the caller's bytes, or a copy if they are for a background job, which outlives the call.
func (d *database) bytesForJob(data C.uintptr_t, length C.size_t) ([]byte, error) {
	source, err := callerBytes(data, length)
	if d != nil && d.background {
		source = bytes.Clone(source)
	}
	return source, err
}

// await reports whether the job has ended within some time.
func (j *job) await(limit time.Duration) bool {
	if limit > 0 {
		select {
		case <-j.ended:
		case <-time.After(limit):
		}
	}
	select {
	case <-j.ended:
		return true
	default:
		return false
	}
}

//export stardust_result_poll
func stardust_result_poll(handle *C.stardust_result) C.int { return stardust_result_wait(handle, 0) }

//export stardust_result_wait
func stardust_result_wait(handle *C.stardust_result, milliseconds C.int64_t) C.int {
	if handle == nil || kindOf(uint64(*handle)) != kindJob {
		return 1
	}
	j, err := lookUpHandle[*job](table, uint64(*handle))
	if err == nil {
		if !j.await(fromMilliseconds(max(milliseconds, 0))) {
			return 0
		}
		_, err = takeHandle[*job](table, uint64(*handle))
	}
	if err != nil {
		*handle = fail(err)
		return 1
	}
	*handle = j.outcome
	return 1
}

//export stardust_jobs_wait
func stardust_jobs_wait(seen C.uint64_t, milliseconds C.int64_t) C.uint64_t {
	count, changed := table.jobsEnded.watchCount()
	if count == uint64(seen) && milliseconds > 0 {
		select {
		case <-changed:
		case <-time.After(fromMilliseconds(milliseconds)):
		}
		count, _ = table.jobsEnded.watchCount()
	}
	return C.uint64_t(count)
}

func fromMilliseconds(milliseconds C.int64_t) time.Duration {
	return min(time.Duration(milliseconds), math.MaxInt64/time.Millisecond) * time.Millisecond
}

//export stardust_jobs_ended
func stardust_jobs_ended(number C.uint64_t) C.stardust_result {
	return C.stardust_result(table.jobsEnded.handleAt(uint64(number)))
}

// endedJobs counts the jobs that have ended, and remembers the last of them. The next end can be waited for.
type endedJobs struct {
	mu      sync.Mutex
	recent  [1024]uint64 // the handle of job number n is at n modulo the length
	count   uint64
	changed chan struct{} // closed when the next job ends; nil while nobody waits
}

func (c *endedJobs) add(job uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.count++
	c.recent[c.count%uint64(len(c.recent))] = job
	if c.changed != nil {
		close(c.changed)
		c.changed = nil
	}
}

// handleAt returns the handle of the job whose end made the count reach number, or 0 if that is not remembered.
func (c *endedJobs) handleAt(number uint64) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if number > c.count || c.count-number >= uint64(len(c.recent)) {
		return 0
	}
	return c.recent[number%uint64(len(c.recent))]
}

func (c *endedJobs) watchCount() (count uint64, changed <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.changed == nil {
		c.changed = make(chan struct{})
	}
	return c.count, c.changed
}

// cancelHandle is the object behind a stardust_cancel, which cancels the calls that it was passed to.
type cancelHandle struct {
	handleEntry
	ctx    context.Context //nolint:containedctx // the handle is C's name for this context
	cancel context.CancelFunc
}

func (*cancelHandle) kind() handleKind { return kindCancel }

// contextOf returns the context of a cancel handle, or for 0 a context that is never
// canceled.
func contextOf(handle C.stardust_cancel) (context.Context, error) {
	if handle == 0 {
		return context.Background(), nil
	}
	c, err := lookUpHandle[*cancelHandle](table, uint64(handle))
	if err != nil {
		return nil, err
	}
	return c.ctx, nil
}

// contextOf returns the context of a cancel handle, or for 0 the context that the database handle is bound to.
func (d *database) contextOf(handle C.stardust_cancel) (context.Context, error) {
	if handle == 0 {
		return d.ctx, nil
	}
	ctx, err := contextOf(handle)
	if err != nil {
		return nil, err
	}
	return queue.WithTracker(d.withDeadlockCheck(ctx), d.commits), nil
}

//export stardust_cancel_new
func stardust_cancel_new() C.stardust_cancel {
	ctx, cancel := context.WithCancel(context.Background())
	return C.stardust_cancel(table.put(&cancelHandle{ctx: ctx, cancel: cancel}))
}

//export stardust_cancel_now
func stardust_cancel_now(handle C.stardust_cancel) C.stardust_status {
	c, err := lookUpHandle[*cancelHandle](table, uint64(handle))
	if err == nil {
		c.cancel()
	}
	return statusOf(err)
}

//export stardust_cancel_release
func stardust_cancel_release(handle C.stardust_cancel) C.stardust_status {
	// Calls that use the handle's context go on, so the context is not canceled. It has no parent, so nothing leaks.
	_, err := takeHandle[*cancelHandle](table, uint64(handle))
	return statusOf(err)
}
