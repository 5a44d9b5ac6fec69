package throttle

import (
	"cmp"
	"context"
	"io"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/store/intercept"
	"github.com/stardustdb/stardust/internal/store/pace"
	"github.com/stardustdb/stardust/objectstore"
)

// Options are the options of [New]. The zero value slows nothing.
type Options struct {
	// Latency is how long every call waits before it begins.
	Latency time.Duration
	// BytesPerSecond bounds the bytes read and written by all calls together;
	// zero means no bound.
	BytesPerSecond int64
	// Bandwidth, where it has a limit, bounds that direction by itself instead.
	Bandwidth objectstore.Bandwidth
	// Sleep waits; nil means a timer that ends with the context.
	Sleep func(ctx context.Context, d time.Duration) error
	// Now is the clock; nil means time.Now.
	Now func() time.Time
}

// New returns a store that is as slow as the options say. It has the optional
// interfaces that inner has. With a bandwidth no body is a FileBody, which
// could not be slowed. given may be nil, which slows nothing.
func New(inner objectstore.Store, given *Options) objectstore.Store {
	options := Options{}
	if given != nil {
		options = *given
	}
	if options.Now == nil {
		options.Now = time.Now //nolint:forbidigo // the default clock
	}
	if options.Sleep == nil {
		options.Sleep = clock.Sleep
	}
	hooks := intercept.Hooks{}
	if options.Latency > 0 {
		hooks.Around = func(ctx context.Context, call intercept.Call, run func(context.Context) error) error {
			if err := options.Sleep(ctx, options.Latency); err != nil {
				return &objectstore.Error{Op: call.Op, Store: inner.String(), Path: string(call.Path), Err: err}
			}
			return run(ctx)
		}
	}
	both := options.line(options.BytesPerSecond)
	if line := cmp.Or(options.line(options.Bandwidth.Up), both); line != nil {
		hooks.Send = func(ctx context.Context, _ intercept.Call, body objectstore.Body) objectstore.Body {
			if body.Validate() != nil {
				return body
			}
			reader := body.Open()
			if at, ok := reader.(io.ReaderAt); ok && body.Replayable() {
				return objectstore.ReaderAt(&slowReaderAt{ctx, at, line}, body.Size())
			}
			return objectstore.Stream(&slowReader{ctx, reader, line}, body.Size())
		}
	}
	if line := cmp.Or(options.line(options.Bandwidth.Down), both); line != nil {
		hooks.Receive = func(ctx context.Context, _ intercept.Call, result *objectstore.GetResult) {
			result.Body = &slowBody{slowReader{ctx, result.Body, line}, result.Body}
		}
	}
	return intercept.View(intercept.New(inner, hooks), inner)
}

// line returns nil for a rate without a bound.
func (o *Options) line(rate int64) *pace.Line {
	if rate <= 0 {
		return nil
	}
	return &pace.Line{Rate: rate, Now: o.Now, Sleep: o.Sleep}
}

type slowReader struct {
	ctx    context.Context //nolint:containedctx // that of the call whose body this is
	reader io.Reader
	line   *pace.Line
}

func (r *slowReader) Read(p []byte) (int, error) {
	n, err := r.reader.Read(r.line.Step(p))
	if slept := r.line.Pass(r.ctx, n); slept != nil {
		return n, slept
	}
	return n, err
}

type slowBody struct {
	slowReader
	io.Closer
}

type slowReaderAt struct {
	ctx    context.Context //nolint:containedctx // that of the call whose body this is
	reader io.ReaderAt
	line   *pace.Line
}

func (r *slowReaderAt) ReadAt(p []byte, off int64) (int, error) {
	n, err := r.reader.ReadAt(p, off)
	if slept := r.line.Pass(r.ctx, n); slept != nil {
		return n, slept
	}
	return n, err
}
