package batchlog

import (
	"context"
	"iter"
	"sync"
)

// A batch of more than maxPrefetchSize bytes is read only once it is among the next urgentBatches batches, which
// bounds memory use. A batch's size is not known in advance, so a large one may take a second request.
const maxPrefetchSize, urgentBatches = 1 << 20, 2

// ReadAhead is how many batches are read concurrently, since they are small and each request has latency. A bundle
// of more than shortBundleBatches counts as bundleWeight batches.
const (
	ReadAhead                        = 16
	bundleWeight, shortBundleBatches = 8, 32
)

// segment is a part of the log that is read at once: one batch, or a bundle.
type segment struct {
	First, Last int64
	bundle      *Span // nil if the segment is a single batch
}

// weight returns how much the segment counts against the ReadAhead limit.
func (s *segment) weight() int {
	if s.bundle != nil && s.bundle.Last-s.bundle.First >= shortBundleBatches {
		return bundleWeight
	}
	return 1
}

// Range yields the batches from first to last. It reads ahead, and uses bundles where they exist. It yields
// damage.Err for a missing batch, and an [ExpiredError] for a tombstone. A yielded error ends the iteration.
func (l *Log) Range(ctx context.Context, first, last int64) iter.Seq2[*Batch, error] {
	return func(yield func(*Batch, error) bool) {
		spans, err := l.listBundleSpans(ctx, first, last)
		if err != nil {
			yield(nil, err)
			return
		}
		l.readSegments(ctx, first, last, spans)(yield)
	}
}

// RangeThrough is like Range up to a batch that the caller has read, and does not download that one again.
func (l *Log) RangeThrough(ctx context.Context, first int64, last *Batch) iter.Seq2[*Batch, error] {
	if last.Data == nil || last.Number < first || last.Number%l.smallestBundle() == 0 { // a bundle may end with it
		return l.Range(ctx, first, last.Number)
	}
	return func(yield func(*Batch, error) bool) {
		for got, err := range l.Range(ctx, first, last.Number-1) {
			if !yield(got, err) || err != nil {
				return
			}
		}
		yield(last, nil)
	}
}

// Scan yields each batch from first to last, or the error of reading it. Unlike Range, it uses no bundles and
// continues after an error.
func (l *Log) Scan(ctx context.Context, first, last int64) iter.Seq2[*Batch, error] {
	return func(yield func(*Batch, error) bool) {
		for next := first; next <= last; {
			for got, err := range l.readSegments(ctx, next, last, nil) {
				if next++; !yield(got, err) {
					return
				}
			}
		}
	}
}

// readSegments implements Range, using the bundles in spans.
func (l *Log) readSegments(ctx context.Context, first, last int64, spans []Span) iter.Seq2[*Batch, error] {
	type result struct {
		batches []*Batch
		err     error
	}
	type reading struct {
		segment
		done   chan result
		urgent chan struct{} // closed once the segment is among the next urgentBatches
	}
	return func(yield func(*Batch, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		var work sync.WaitGroup
		defer work.Wait()
		defer cancel()
		var pending []reading // reads in progress, in log order
		weight := 0
		next := first
		for len(pending) > 0 || next <= last {
			for next <= last {
				r := reading{nextSegment(next, last, spans), make(chan result, 1), make(chan struct{})}
				if len(pending) > 0 && weight+r.weight() > ReadAhead {
					break
				}
				if len(pending) < urgentBatches {
					close(r.urgent)
				}
				work.Go(func() {
					batches, err := l.readSegment(ctx, &r.segment, r.urgent)
					r.done <- result{batches, err}
				})
				pending = append(pending, r)
				weight += r.weight()
				next = r.Last + 1
			}
			r := <-pending[0].done
			weight -= pending[0].weight()
			pending = pending[1:]
			if len(pending) >= urgentBatches {
				close(pending[urgentBatches-1].urgent)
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

// readSegment reads a single batch, or the batches of a bundle. It reports a missing or damaged bundle to
// l.onProblem, and then reads the bundle's batches singly.
func (l *Log) readSegment(ctx context.Context, s *segment, urgent <-chan struct{}) ([]*Batch, error) {
	if s.bundle == nil {
		got, err := l.getRequired(ctx, s.First, urgent)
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
	l.onProblem(err)
	batches = nil
	for got, err := range l.readSegments(ctx, s.First, s.Last, nil) {
		if err != nil {
			return nil, err
		}
		batches = append(batches, got)
	}
	return batches, nil
}
