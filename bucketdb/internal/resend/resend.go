// Package resend sends a request a second time if the store is silent, so that one lost request neither fails a
// call nor delays it for long. It is the only place that does so. Requests that fail are not its concern.
//
// A request is silent while it gets no answer and its driver moves no byte. The wait between two attempts is no
// silence. Sending again must not make a slow line slower, so:
//
//   - A request may be silent for [After], plus the time that our own bytes may need on the line.
//   - A small request is then copied, and the first answer counts.
//   - A large upload is ended instead, and repeated unless its object has arrived.
//
// The second request gets a new connection. There is no third, so the caller's own timeout still decides when to give up.
package resend

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/internal/base/silence"
	"github.com/stardustdb/stardust/internal/store/retry"
	"github.com/stardustdb/stardust/objectstore"
)

// After is how long a request may be silent on an idle line before it is sent again.
const After = silence.Suspicious

const (
	// maxCopiedSize is the size in bytes of the largest write that may be under way twice at once.
	maxCopiedSize = 64 << 10
	// maxUnwatchedSize is the size in bytes of the largest write that is resent if the driver reports no progress. A
	// larger one may only be slow.
	maxUnwatchedSize = 256 << 10
)

// New returns a store that resends the silent reads, listings and create-only writes of inner. Other writes are sent
// once, since a late copy could undo a later change. The store has none of inner's optional interfaces.
//
// timeout is the silence after which callers give up, or zero. Even on a busy line, a request is resent before that.
func New(inner objectstore.Store, timeout time.Duration) objectstore.Store {
	return &store{Store: inner, line: newLine(timeout)}
}

type store struct {
	objectstore.Store
	line            *line
	reportsProgress atomic.Bool // the driver has reported moving bytes, as those for S3, Google and Azure do
}

// putFunc sends a write once.
type putFunc = func(context.Context) (*objectstore.PutResult, error)

// Put implements objectstore.Store. The error of a resent write wraps retry.ErrAmbiguous.
func (s *store) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	send := func(ctx context.Context) (*objectstore.PutResult, error) {
		end := s.line.beginUpload(max(body.Size(), 0))
		result, err := s.Store.Put(ctx, path, body, options)
		end(err)
		return result, err
	}
	switch {
	case options == nil || options.Mode != objectstore.Create || !body.Replayable():
		return send(ctx)
	case body.Size() <= maxCopiedSize:
		return s.putOrCopy(ctx, send)
	}
	return s.putOrRepeat(ctx, path, body.Size(), send)
}

func (s *store) putOrCopy(ctx context.Context, send putFunc) (*objectstore.PutResult, error) {
	winner, loser := race(ctx, s.line, send)
	s.noteProgress(winner.timer)
	winner.end()
	if loser != nil {
		return winner.result, ambiguous(winner.err)
	}
	return winner.result, winner.err
}

func (s *store) putOrRepeat(ctx context.Context, path objectstore.Path, size int64, send putFunc) (*objectstore.PutResult, error) {
	began := now()
	first := start(ctx, s.line, send)
	defer first.end()
	isSilent := first.fallsSilent(ctx)
	s.noteProgress(first.timer)
	isStuck := isSilent && (s.reportsProgress.Load() || size <= maxUnwatchedSize)
	if isStuck {
		first.end()
	}
	<-first.done
	if !isStuck || first.err == nil {
		return first.result, first.err
	}

	// Perhaps only the answer was lost. The question also tells a lost request from an outage.
	_, err := objectstore.Head(silence.Resent(ctx), s, path)
	if ctx.Err() != nil || objectstore.IsTransient(err) {
		return nil, ambiguous(cmp.Or(err, ctx.Err()))
	}
	silence.Moved(ctx, began) // the store answers, so the lost request must not use up the caller's timeout
	if err == nil {
		return nil, ambiguous(objectstore.ErrAlreadyExists)
	}
	result, err := send(ctx)
	return result, ambiguous(err)
}

// ambiguous marks the error of a write whose other request may take effect. err may be nil.
func ambiguous(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", retry.ErrAmbiguous, err)
}

// Get implements objectstore.Store.
func (s *store) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	winner, loser := race(ctx, s.line, func(ctx context.Context) (*objectstore.GetResult, error) {
		return s.Store.Get(ctx, path, options)
	})
	s.noteProgress(winner.timer)
	if loser != nil && loser.err == nil && loser.result.Body != nil {
		_ = loser.result.Body.Close() // the body was not read
	}
	if winner.err != nil || winner.result.Body == nil {
		winner.end()
		return winner.result, winner.err
	}
	winner.result.Body = newBody(ctx, s, path, winner)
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
		limited := silence.ForRequest(ctx, s.line.grace)
		defer limited.Stop()
		for meta, err := range s.Store.List(limited, new(rest)) {
			if err != nil && limited.Err() != nil && ctx.Err() == nil {
				s.Store.List(silence.Resent(ctx), &rest)(yield)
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
