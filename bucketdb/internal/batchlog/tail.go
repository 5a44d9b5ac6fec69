package batchlog

import (
	"context"
	"errors"
	"sync"

	"github.com/stardustdb/stardust/objectstore"
)

const (
	// maxWindow is how many numbers are asked for at a time.
	maxWindow = 32
	// maxWindows is how many of those ReadToEnd reads. Beyond that, searching for the head takes less time.
	maxWindows = 12
)

// ReadAfter asks for the next few numbers at once, and returns the batches that follow last, which is nil before the first.
// atEnd says that a number was missing, so the log has ended there at some moment during the call.
// A tombstone or a trimmed number is an [ExpiredError].
func (l *Log) ReadAfter(ctx context.Context, last *Batch, window int) (batches []*Batch, atEnd bool, err error) {
	first := NumberOf(last) + 1
	window = min(max(window, 1), maxWindow)
	found, errs := make([]*Batch, window), make([]error, window)
	var reads sync.WaitGroup
	for i := range window {
		reads.Go(func() { found[i], errs[i] = l.get(ctx, first+int64(i), i >= nearBatches) })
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
	if trimmed || l.SeenTrim().Covers(next-1) {
		return nil, false, &ExpiredError{next}
	}
	return found[:count], atEnd, err
}

// ReadToEnd calls read with growing windows, until that reports the end of the log as [Log.ReadAfter] does.
// It returns false if the end is far away, or moves as fast as the reader.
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
