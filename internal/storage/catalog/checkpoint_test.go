package catalog

import (
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/base/clock"
)

// writeBeside makes a commit of ten pages each millisecond, beside two readers whose reads overlap and
// last a while. It returns the most frames that the log had, and how many commits had to wait.
func writeBeside(t *testing.T, lasting time.Duration) (longest, waits int) {
	t.Helper()
	c := openTest(t)
	var readers sync.WaitGroup
	defer readers.Wait()
	done := make(chan struct{})
	defer close(done)
	for range 2 {
		readers.Go(func() {
			for more := true; more; {
				err := c.Read(t.Context(), Live, func(v *View) error {
					_, err := v.LastRevision()
					select {
					case <-done:
						more = false
					case <-time.After(lasting):
					}
					return err
				})
				if err != nil {
					t.Error(err)
					return
				}
			}
		})
		_ = clock.Sleep(t.Context(), min(lasting/2, time.Second))
	}
	for i := range 500 {
		_ = clock.Sleep(t.Context(), time.Millisecond)
		began := time.Now() // of the bubble, in which only waits take time
		write(t, c, func(tx *Tx) error { return tx.SetSetting("filler", strings.Repeat(string(rune('a'+i%2)), 40_000+i)) })
		if time.Since(began) > 0 {
			waits++
		}
		frames, _, err := c.writer.idle[0].sq.WALCheckpoint("main", sqlite3.CHECKPOINT_NOOP)
		if err != nil {
			t.Fatal(err)
		}
		longest = max(longest, frames)
	}
	return longest, waits
}

func TestOverlappingReadsLeaveTheLogShort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		longest, waits := writeBeside(t, 30*time.Millisecond)
		if longest > 2*usualFrames || waits > 5 {
			t.Errorf("the log had %d frames, and %d commits waited", longest, waits)
		}
	})
}

func TestNoCommitWaitsForALongRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		longest, waits := writeBeside(t, time.Hour)
		if longest < 4*usualFrames || waits > 0 {
			t.Errorf("the log had %d frames, and %d commits waited", longest, waits)
		}
	})
}
