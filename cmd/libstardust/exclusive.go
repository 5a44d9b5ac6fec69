//go:build cgo

package main

// #include "cgo.h"
import "C"

import (
	"context"

	"github.com/stardustdb/stardust"
	queue "github.com/stardustdb/stardust/internal/db/commit"
)

//export stardust_db_batch_exclusive
func stardust_db_batch_exclusive(handle C.stardust_db, cancel C.stardust_cancel, milliseconds C.int64_t, into *C.stardust_batch) C.stardust_result {
	d, err := openDatabase(handle)
	if err != nil {
		return fail(err)
	}
	if milliseconds < 0 {
		return fail(negativeMilliseconds())
	}
	ctx, err := d.contextOf(cancel)
	if err != nil {
		return fail(err)
	}
	tree := d.db.Tree().WithContext(ctx)
	var edits *stardust.Batch
	if d.skipsJobIfFree {
		edits = tree.ExclusiveBatchIfFree()
	}
	return d.handBatch(into, edits == nil, func() (*batch, error) {
		if edits == nil {
			edits = tree.NewBatch(&stardust.BatchOptions{Exclusive: true, Timeout: duration(milliseconds)})
		}
		if err := edits.Err(); err != nil {
			return nil, err
		}
		b := newBatch(ctx, d, edits)
		if !d.background {
			b.disown = d.own()
		}
		return b, nil
	})
}

// handBatch gives the handle of the batch that begin returns. With STARDUST_BACKGROUND the handle is the result's
// document, and begin runs as a job if needsJob is set.
func (d *database) handBatch(into *C.stardust_batch, needsJob bool, begin func() (*batch, error)) C.stardust_result {
	if d.background {
		into = new(C.stardust_batch)
	}
	if into == nil {
		return fail(isNull("batch"))
	}
	call := func() C.stardust_result {
		b, err := begin()
		if err != nil {
			return fail(err)
		}
		failed := hand(into, b)
		if failed != 0 || !d.background {
			return failed
		}
		return giveValue(uint64(*into), nil)
	}
	if !needsJob {
		return call()
	}
	return d.run(call)
}

// own has the calling thread's writes refused until disown is called, since they would wait for its batch.
func (o *opened) own() (disown func()) {
	thread := new(thisThread())
	o.owner.Store(thread)
	return func() { o.owner.CompareAndSwap(thread, nil) }
}

// knowingOwner returns the context for the calls of a handle. Those of a job belong to no thread.
func (d *database) knowingOwner(ctx context.Context) context.Context {
	if d.background {
		return ctx
	}
	return queue.WithTurnOwnerCheck(ctx, func() bool {
		thread := d.owner.Load()
		return thread != nil && *thread == thisThread()
	})
}
