//go:build cgo

package main

// #include "cgo.h"
import "C"

import (
	"context"
	"sync"
	"unsafe"

	"github.com/stardustdb/stardust"
)

// callbackRunner runs a long call on a goroutine of its own, and its callbacks on the
// thread that called: languages with one thread, or a lock around them, can
// then be called back.
type callbackRunner struct {
	of     *database
	calls  callbacks
	stop   context.CancelFunc
	mu     sync.Mutex // one callback at a time
	events chan func()
	done   chan struct{} // signals that a callback has returned
}

// callbacks holds the callbacks and the cancel handle of a caller's stardust_watch.
type callbacks struct {
	progress C.stardust_progress_fn
	problem  C.stardust_problem_fn
	context  C.uintptr_t
	cancel   C.stardust_cancel
}

// callbacksOf copies a caller's stardust_watch, which may be nil.
func callbacksOf(given *C.stardust_const_watch) callbacks {
	if given == nil {
		return callbacks{}
	}
	return callbacks{progress: given.progress, problem: given.problem, context: addressOf(given.context), cancel: given.cancel}
}

func (c callbacks) isEmpty() bool { return c.progress == nil && c.problem == nil }

// runWithCallbacks runs a call with a caller's callbacks and cancel handle.
func runWithCallbacks(d *database, calls callbacks, call func(context.Context, *callbackRunner) (*stardust.Document, error)) C.stardust_result {
	w := &callbackRunner{of: d, calls: calls, events: make(chan func()), done: make(chan struct{})}
	parent, err := d.contextOf(w.calls.cancel)
	if err != nil {
		return fail(err)
	}
	ctx, stop := context.WithCancel(parent)
	defer stop()
	w.stop = stop
	if calls.isEmpty() {
		return newResult(call(ctx, w))
	}
	var document *stardust.Document
	go func() {
		defer close(w.events)
		document, err = call(ctx, w)
	}()
	for event := range w.events {
		d.runCallback(event)
		w.done <- struct{}{}
	}
	return newResult(document, err)
}

// onCallerThread runs fn, which returns a callback's result, on the caller's thread.
func (w *callbackRunner) onCallerThread(fn func() C.int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.events <- func() {
		if fn() != 0 {
			w.stop()
		}
	}
	<-w.done
}

func (w *callbackRunner) progress(p C.stardust_progress) {
	if w.calls.progress != nil {
		w.onCallerThread(func() C.int { return C.stardust_run_progress(w.calls.progress, w.calls.context, &p) })
	}
}

func (w *callbackRunner) problem(path string, skipped bool, err error) {
	if w.calls.problem == nil {
		return
	}
	e := asError(err)
	texts := newErrorTexts(e)
	defer texts.free()
	name := C.CString(path)
	defer C.free(unsafe.Pointer(name))
	var left C.int
	if skipped {
		left = 1
	}
	w.onCallerThread(func() C.int {
		var told C.stardust_error
		texts.fill(&told, e.Status)
		return C.stardust_run_problem(w.calls.problem, w.calls.context, name, left, &told)
	})
}

// transferProgress returns the progress callback of an import or export.
func (w *callbackRunner) transferProgress() func(stardust.Progress) {
	if w.calls.progress == nil {
		return nil
	}
	return func(p stardust.Progress) {
		w.progress(C.stardust_progress{directories: C.int64_t(p.Directories), files: C.int64_t(p.Files), bytes: C.int64_t(p.Bytes)})
	}
}

// transferProblem returns the callback for what an import or export leaves out.
func (w *callbackRunner) transferProblem() func(stardust.Problem) {
	if w.calls.problem == nil {
		return nil
	}
	return func(p stardust.Problem) { w.problem(p.Path, p.Skipped, p.Err) }
}

// checkProgress returns the progress callback of a check.
func (w *callbackRunner) checkProgress() func(stardust.ScanProgress) {
	if w.calls.progress == nil {
		return nil
	}
	return func(p stardust.ScanProgress) {
		w.progress(chunkProgress(p.Chunks, p.TotalChunks, p.Bytes, p.TotalBytes))
	}
}

// backupProgress returns the progress callback of a backup.
func (w *callbackRunner) backupProgress() func(stardust.ScanProgress) {
	if w.calls.progress == nil {
		return nil
	}
	return func(p stardust.ScanProgress) {
		w.progress(chunkProgress(p.Chunks, p.TotalChunks, p.Bytes, p.TotalBytes))
	}
}

func chunkProgress(chunks, total, bytes, totalBytes int64) C.stardust_progress {
	return C.stardust_progress{
		chunks: C.int64_t(chunks), total_chunks: C.int64_t(total),
		bytes: C.int64_t(bytes), total_bytes: C.int64_t(totalBytes),
	}
}
