package batchlog

import (
	"context"
	"iter"
	"sync"
)

// A batch of more than largeBatch bytes is read only once it is among the next nearBatches, which
// bounds the memory. Its size is not known before, so that may take a second request.
const largeBatch, nearBatches = 1 << 20, 2

// ReadAhead is how many batches are read at a time: they are small, and each request
// has latency. A bundle counts as bundleWeight.
const (
	ReadAhead    = 16
	bundleWeight = 8
)

// segment is a part of the log that is read at once: one batch, or a bundle.
type segment struct {
	First, Last int64
	bundle      *Span // nil for one batch
}

func (s *segment) weight() int {
	if s.bundle != nil {
		return bundleWeight
	}
	return 1
}

// Range yields the batches from first to last. They are read ahead, from bundles
// where there are any. A missing one is damage.Err, and a tombstone an [ExpiredError]. A yielded
// error ends the iteration.
func (l *Log) Range(ctx context.Context, first, last int64) iter.Seq2[*Batch, error] {
	return func(yield func(*Batch, error) bool) {
		spans, err := l.spans(ctx, first, last)
		if err != nil {
			yield(nil, err)
			return
		}
		l.segments(ctx, first, last, spans)(yield)
	}
}

// Scan yields each batch from first to last, or the error of reading it, from the log itself.
func (l *Log) Scan(ctx context.Context, first, last int64) iter.Seq2[*Batch, error] {
	return func(yield func(*Batch, error) bool) {
		for next := first; next <= last; {
			for got, err := range l.segments(ctx, next, last, nil) {
				if next++; !yield(got, err) {
					return
				}
			}
		}
	}
}

// segments is Range, given the bundles.
func (l *Log) segments(ctx context.Context, first, last int64, spans []Span) iter.Seq2[*Batch, error] {
	type result struct {
		batches []*Batch
		err     error
	}
	type reading struct {
		segment
		done chan result
		near chan struct{} // is closed then
	}
	return func(yield func(*Batch, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		var work sync.WaitGroup
		defer work.Wait()
		defer cancel()
		var pending []reading // in order
		weight := 0
		next := first
		for len(pending) > 0 || next <= last {
			for next <= last {
				r := reading{nextSegment(next, last, spans), make(chan result, 1), make(chan struct{})}
				if len(pending) > 0 && weight+r.weight() > ReadAhead {
					break
				}
				if len(pending) < nearBatches {
					close(r.near)
				}
				work.Go(func() {
					batches, err := l.readSegment(ctx, &r.segment, r.near)
					r.done <- result{batches, err}
				})
				pending = append(pending, r)
				weight += r.weight()
				next = r.Last + 1
			}
			r := <-pending[0].done
			weight -= pending[0].weight()
			pending = pending[1:]
			if len(pending) >= nearBatches {
				close(pending[nearBatches-1].near)
			}
			if r.err != nil {
				yield(nil, r.err)
				return
			}
			for _, got := range r.batches {
				if !yield(got, nil) {
					return
				}
			}
		}
	}
}

// readSegment reads one batch, or those of a bundle. A missing or damaged
// bundle is reported as a problem, and the log is read instead.
func (l *Log) readSegment(ctx context.Context, s *segment, near <-chan struct{}) ([]*Batch, error) {
	if s.bundle == nil {
		got, err := l.mustGet(ctx, s.First, near)
		if err == nil && got.Expired != nil {
			err = &ExpiredError{s.First}
		}
		return []*Batch{got}, err
	}
	batches, err := l.readBundle(ctx, s.bundle)
	if err == nil {
		return batches[s.First-s.bundle.First : s.Last-s.bundle.First+1], nil
	}
	if !CanFallBack(err) {
		return nil, err
	}
	l.problem(err)
	batches = nil
	for got, err := range l.segments(ctx, s.First, s.Last, nil) {
		if err != nil {
			return nil, err
		}
		batches = append(batches, got)
	}
	return batches, nil
}
