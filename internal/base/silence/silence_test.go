package silence

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyTimeInWhichNothingMovesCounts(t *testing.T) {
	for name, c := range map[string]struct {
		work func(*Timer)
		want time.Duration
	}{
		"nothing": {func(*Timer) {}, time.Minute},
		"two slow transfers": {func(ctx *Timer) {
			for range 60 {
				since := time.Now()
				time.Sleep(10 * time.Second) //nolint:forbidigo // synctest's clock
				Moved(ctx, since)
				Moved(ctx, since)
			}
		}, 11 * time.Minute},
		"attempts that fail": {func(ctx *Timer) {
			for range 3 {
				since := time.Now()
				time.Sleep(5 * time.Second) //nolint:forbidigo // synctest's clock
				Moved(ctx, since)
				time.Sleep(10 * time.Second) //nolint:forbidigo // synctest's clock
			}
		}, 75 * time.Second},
		"a pause": {func(ctx *Timer) {
			ctx.Pause()
			time.Sleep(10*time.Minute + time.Second) //nolint:forbidigo // synctest's clock
			ctx.Reset()
		}, 11*time.Minute + time.Second},
		"a step": {func(ctx *Timer) { time.Sleep(50 * time.Second); ctx.Reset() }, 110 * time.Second}, //nolint:forbidigo // synctest's clock
	} {
		synctest.Test(t, func(t *testing.T) {
			began, timer := time.Now(), WithLimit(t.Context(), time.Minute)
			defer timer.Stop()
			child, cancel := context.WithCancel(timer)
			defer cancel()
			c.work(timer)
			<-child.Done()
			if took := time.Since(began); took != c.want || !errors.Is(child.Err(), context.DeadlineExceeded) {
				t.Errorf("%s: %v after %v, want %v", name, child.Err(), took, c.want)
			}
		})
	}
}

func TestATimerEndsWithItsParent(t *testing.T) {
	parent, cancel := context.WithCancel(t.Context())
	timer := WithLimit(parent, time.Hour)
	cancel()
	if <-timer.Done(); !errors.Is(timer.Err(), context.Canceled) {
		t.Error(timer.Err())
	}
}
