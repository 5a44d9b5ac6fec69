// Package resend sends a request a second time if the store is silent, so that one lost request neither fails a
// call nor delays it for long. It is the only place that does so. Requests that fail are not its concern.
//
// A request is silent while it gets no answer and its driver moves no byte. A request is sent at most twice, so the
// caller's own timeout still decides when to give up.
package resend

import (
	"context"
	"fmt"
	"iter"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/internal/base/silence"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/retry"
)

// After is how long a request may be silent before it is sent again.
const After = 2 * time.Second

// New returns a store that resends the silent reads, listings and create-only writes of inner. Other writes are sent
// once, since a late copy could undo a later change. The store has none of inner's optional interfaces.
func New(inner objectstore.Store) objectstore.Store { return &store{Store: inner} }

type store struct {
	objectstore.Store
	reportsProgress atomic.Bool // the driver has reported moving bytes, as those for S3, Google and Azure do
}

// maxUnwatchedSize is the size in bytes of the largest write that is resent if the driver reports no progress. A larger
// one may only be slow.
const maxUnwatchedSize = 256 << 10

// Put implements objectstore.Store. The error of a resent write wraps retry.ErrAmbiguous.
func (s *store) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	canTellSilence := s.reportsProgress.Load() || body.Size() <= maxUnwatchedSize
	if options == nil || options.Mode != objectstore.Create || !body.Replayable() || !canTellSilence {
		return s.Store.Put(ctx, path, body, options)
	}
	winner, loser := race(ctx, func(ctx context.Context) (*objectstore.PutResult, error) {
		return s.Store.Put(ctx, path, body, options)
	})
	s.noteProgress(winner.timer)
	winner.timer.Stop()
	winner.cancel()
	if loser != nil && winner.err != nil {
		return nil, fmt.Errorf("%w: %w", retry.ErrAmbiguous, winner.err)
	}
	return winner.result, winner.err
}

// Get implements objectstore.Store.
func (s *store) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	winner, loser := race(ctx, func(ctx context.Context) (*objectstore.GetResult, error) {
		return s.Store.Get(ctx, path, options)
	})
	s.noteProgress(winner.timer)
	if loser != nil && loser.err == nil && loser.result.Body != nil {
		_ = loser.result.Body.Close() // the body was not read
	}
	if winner.err != nil || winner.result.Body == nil {
		winner.timer.Stop()
		winner.cancel()
		return winner.result, winner.err
	}
	winner.result.Body = newBody(ctx, s.Store, path, winner)
	return winner.result, nil
}

func (s *store) noteProgress(timer *silence.Timer) {
	if timer.HasMoved() {
		s.reportsProgress.Store(true)
	}
}

// List implements objectstore.Store. A silent listing is ended, and continues after the last object that it yielded.
func (s *store) List(ctx context.Context, options *objectstore.ListOptions) iter.Seq2[objectstore.ObjectMeta, error] {
	return func(yield func(objectstore.ObjectMeta, error) bool) {
		var rest objectstore.ListOptions
		if options != nil {
			rest = *options
		}
		limited := silence.WithLimit(ctx, After)
		defer limited.Stop()
		for meta, err := range s.Store.List(limited, new(rest)) {
			if err != nil && limited.Err() != nil && ctx.Err() == nil {
				s.Store.List(ctx, &rest)(yield)
				return
			}
			limited.Pause()
			if !yield(meta, err) {
				return
			}
			rest.Offset = string(meta.Path)
			limited.Reset()
		}
	}
}
