// Package memorywait repeats calls that the memory budget refused. The budget itself never
// waits for its callers, since it cannot know whether they will give anything back.
package memorywait

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/stardustdb/stardust/internal/clock"
	"github.com/stardustdb/stardust/internal/status"
)

// Longest bounds how long one call waits.
const Longest = 30 * time.Second

// Retry calls try until its error is not out_of_memory. When ctx ends or Longest has passed,
// it returns the last such error. It calls try at least once.
func Retry(ctx context.Context, try func() error) error {
	err := try()
	if !errors.Is(err, status.OutOfMemory) {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, Longest)
	defer cancel()
	backoff := clock.Backoff{Init: 2 * time.Millisecond, Max: 50 * time.Millisecond}
	for tries := 0; clock.Sleep(ctx, backoff.Wait(tries)) == nil; tries++ {
		if err = try(); !errors.Is(err, status.OutOfMemory) {
			return err
		}
	}
	return err
}

// ReadAt is from.ReadAt under [Retry]. Each try goes on where the last one stopped.
func ReadAt(ctx context.Context, from io.ReaderAt, p []byte, offset int64) (n int, err error) {
	err = Retry(ctx, func() error {
		some, err := from.ReadAt(p[n:], offset+int64(n))
		n += some
		return err
	})
	return n, err
}

// Write is to.Write under [Retry]. Each try goes on where the last one stopped.
func Write(ctx context.Context, to io.Writer, p []byte) (n int, err error) {
	err = Retry(ctx, func() error {
		some, err := to.Write(p[n:])
		n += some
		return err
	})
	return n, err
}
