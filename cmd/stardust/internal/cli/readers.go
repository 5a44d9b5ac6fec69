package cli

import (
	"context"
	"io"
)

// InterruptibleReader returns a reader that ends with ctx even while r waits for a keyboard
// or a pipe. Nothing can end such a read, so its goroutine stays until the process
// ends; use this only when the process is about to exit.
func InterruptibleReader(ctx context.Context, r io.Reader) io.Reader {
	from, to := io.Pipe()
	go func() {
		_, err := io.Copy(to, r)
		_ = to.CloseWithError(err)
	}()
	context.AfterFunc(ctx, func() {
		_ = to.CloseWithError(ctx.Err())
	})
	return from
}

// ContextReader ends a long copy between two reads.
func ContextReader(ctx context.Context, r io.Reader) io.Reader {
	return ReaderFunc(func(p []byte) (int, error) {
		if err := ctx.Err(); err != nil {
			return 0, err
		}
		return r.Read(p)
	})
}

// ReaderFunc makes an io.Reader of a function.
type ReaderFunc func(p []byte) (int, error)

func (f ReaderFunc) Read(p []byte) (int, error) { return f(p) }
