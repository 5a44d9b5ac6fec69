package batchlog

import (
	"context"
	"errors"
	"sync"

	"github.com/stardustdb/stardust/objectstore"
)

const (
	// maxWindow is the most batch numbers that ReadAfter requests concurrently.
	maxWindow = 32
	// maxWindows is how many windows of batches ReadToEnd reads. Beyond that, searching for the head is faster.
	maxWindows = 12
)

// ReadAfter concurrently requests the next window batches after last, and returns the consecutive ones that it
// could read. last is nil to start at batch 1. atEnd is true if a batch was missing, so the log ended there at some
// moment during the call. A tombstone or a trimmed number is an [ExpiredError].
func (l *Log) ReadAfter(ctx context.Context, last *Batch, window int) (batches []*Batch, atEnd bool, err error) {
	first := NumberOf(last) + 1
	window = min(max(window, 1), maxWindow)
	found, errs := make([]*Batch, window), make([]error, window)
	var reads sync.WaitGroup
	for i := range window {
		reads.Go(func() { found[i], errs[i] = l.get(ctx, first+int64(i), i >= urgentBatches) })
	}
	reads.Wait()
	count := 0
	for ; count < window && errs[count] == nil; count++ {
		last = found[count]
		if last.Expired != nil {
			return nil, false, &ExpiredError{last.Number}
		}
	}
	atEnd = count < window && errors.Is(errs[count], objectstore.ErrNotFound)
	if count == 0 && !atEnd {
		return nil, false, errs[0]
	}
	next := first + int64(count)
	trimmed, err := l.IsTrimmed(ctx, next, last)
	if trimmed || l.CachedTrim().Covers(next-1) {
		return nil, false, &ExpiredError{next}
	}
	return found[:count], atEnd, err
}

// ReadToEnd calls read with growing windows, until read reports the end of the log as [Log.ReadAfter] does. It
// returns false if the end is far away, or the log grows as fast as it is read.
func ReadToEnd(window int, read func(window int) (atEnd bool, err error)) (atEnd bool, err error) {
	for i := 0; i < maxWindows && !atEnd && err == nil; i++ {
		atEnd, err = read(window)
		window = min(4*window, maxWindow)
	}
	return atEnd, err
}

// NumberOf returns a batch's number, or zero for nil.
func NumberOf(b *Batch) int64 {
	if b == nil {
		return 0
	}
	return b.Number
}
