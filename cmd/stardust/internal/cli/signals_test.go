package cli

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestARepeatedSignalIsStillCaught(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var restored atomic.Bool
		ctx, signal := context.WithCancel(t.Context())
		defer restoreSignalsLater(ctx, func() { restored.Store(true) })()
		signal()
		if <-time.After(100 * time.Millisecond); restored.Load() {
			t.Error("a repetition would end the process")
		}
		if <-time.After(time.Second); !restored.Load() {
			t.Error("a second signal would not end the process")
		}
	})
}
