package stall

import (
	"bytes"
	"log/slog"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust/internal/faultfs"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/internal/testing/simfs"
)

func TestAQueuedFileReadsAsWrittenAndItsQueueIsBounded(t *testing.T) {
	for seed := range uint64(2) {
		synctest.Test(t, func(t *testing.T) {
			disk := simfs.New()
			f := New(faultfs.New(disk, func(op faultfs.Op, _ string) error {
				if op == faultfs.OpWrite {
					<-time.After(time.Millisecond)
				}
				return nil
			}), time.Second, 0, slog.New(slog.DiscardHandler))
			kit.Must(t, f.MkdirAll("/d"))
			w, err := f.Create("/d/file")
			kit.Must(t, err)
			want := noise.Bytes(seed, (maxQueuedPerFile+2)*bufferSize)
			_, err = w.WriteAt(want, 0)
			kit.Must(t, err)
			random := rand.New(rand.NewPCG(seed, 0))
			end := 0
			for step := range uint64(300) {
				size := 1 + random.IntN(1<<random.IntN(20))
				at := random.IntN(len(want) - size)
				if random.IntN(2) == 0 && end+size <= len(want) {
					at = end // it may join the last piece
				}
				end = at + size
				copy(want[at:], noise.Bytes(step, size))
				_, err := w.WriteAt(want[at:end], int64(at))
				from, to := max(0, at-bufferSize), min(len(want), end+bufferSize)
				got := make([]byte, to-from)
				_, readErr := w.ReadAt(got, int64(from))
				kit.Must(t, err, readErr)
				if !bytes.Equal(got, want[from:to]) || f.queuedBuffers.Load() > maxQueuedPerFile {
					t.Fatalf("seed %d, step %d: other bytes, or %d buffers", seed, step, f.queuedBuffers.Load())
				}
			}
			_, err = w.Finish()
			got, _ := disk.ReadFile("/d/file")
			if err != nil || !bytes.Equal(got, want) || f.queuedBuffers.Load() != 0 {
				t.Errorf("seed %d: other bytes in the end, or %d buffers: %v", seed, f.queuedBuffers.Load(), err)
			}
		})
	}
}
