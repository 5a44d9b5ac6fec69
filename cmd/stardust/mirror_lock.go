package main

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/stardustdb/stardust/gateway/sidecar"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/mirror/vfs"
)

const (
	// mirrorLockWait is how long a command waits for a process that has a mirror's directory and does not answer.
	mirrorLockWait = 10 * time.Second
	mirrorLockPoll = 50 * time.Millisecond
)

// awaitMirrorDir calls open again while dir is locked by a process that does not answer. That may be a
// server which is starting or stopping, or a short command such as status.
func awaitMirrorDir[T any](ctx context.Context, dir string, open func() (T, error)) (T, error) {
	waiting, cancel := context.WithTimeout(ctx, mirrorLockWait)
	defer cancel()
	for {
		opened, err := open()
		if !errors.Is(err, vfs.ErrLocked) || mirrorAnswers(waiting, dir) {
			return opened, err
		}
		if clock.Sleep(waiting, mirrorLockPoll) != nil {
			return opened, cmp.Or(ctx.Err(), err)
		}
	}
}

// mirrorAnswers reports whether a process serves dir. It asks, since a killed one leaves its address behind.
func mirrorAnswers(ctx context.Context, dir string) bool {
	running, err := sidecar.DialControl(dir)
	if err == nil {
		_, err = running.Usage(ctx)
	}
	return err == nil
}
