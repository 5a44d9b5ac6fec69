package catalog

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/base/status"
)

// SQLite's planner may look at the values that are bound, and then compiles the statement
// again for each call, which takes ten times as long as running it.
func TestLookupsAreCompiledOnce(t *testing.T) {
	err := openTest(t).Read(t.Context(), LatestRevision, func(v *View) error {
		for parent := range int64(4) {
			for _, at := range []int64{LatestRevision, 1} {
				if _, _, err := (&View{v.conn, at}).Child(parent, "name"); err != nil {
					return err
				}
			}
		}
		for query, s := range v.conn.stmts {
			if n := s.Status(sqlite3.STMTSTATUS_REPREPARE, false); n > 0 {
				t.Errorf("compiled %d more times: %s", n, query)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestAReadWaitsForAnIndexThatItCannotWrite(t *testing.T) {
	refusals := []error{sqlite3.READONLY_RECOVERY, sqlite3.READONLY_CANTINIT}
	refuse := func(ctx sqlite3.Context, args ...sqlite3.Value) {
		if len(refusals) == 0 {
			ctx.ResultValue(args[0])
			return
		}
		ctx.ResultError(refusals[0])
		refusals = refusals[1:]
	}
	read(t, openTest(t), LatestRevision, func(v *View) error {
		if err := v.conn.sqlite.CreateFunction("refuse", 1, 0, refuse); err != nil {
			return err
		}
		got, err := v.conn.queryInt(`SELECT refuse(?)`, int64(7))
		if got != 7 {
			t.Errorf("got %d", got)
		}
		return err
	})
}

// endsLater is a context that ends once it has been asked so many times.
type endsLater struct {
	context.Context //nolint:containedctx // it is one
	left            int
}

func (c *endsLater) Err() error {
	c.left--
	if c.left < 0 {
		return context.Canceled
	}
	return nil
}

// atEveryInterruption reads with contexts that end later and later, until one lasts.
func atEveryInterruption(t *testing.T, c *Catalog, read func(context.Context, *View) error) {
	t.Helper()
	for moment := 0; ; moment++ {
		ctx := &endsLater{t.Context(), moment}
		err := c.Read(t.Context(), LatestRevision, func(v *View) error { return read(ctx, v) })
		if ctx.left >= 0 {
			if err != nil {
				t.Error(err)
			}
			return
		}
	}
}

// withPayloads returns tables with so many payloads of one chunk each.
func withPayloads(t *testing.T, count int) *Catalog {
	t.Helper()
	c := openTest(t)
	err := c.Write(t.Context(), func(tx *Tx) error {
		for i := range int64(count) {
			chunk := Chunk{Digest: [32]byte{byte(i)}, Offset: 4096 * (i + 1), Size: 10, StoredSize: 10}
			err := tx.PutSingleChunkPayload(&chunk)
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestAnInterruptedCheckFindsNoDamage(t *testing.T) {
	atEveryInterruption(t, withPayloads(t, 5), func(ctx context.Context, v *View) error {
		_, err := v.Chunk(1) // a statement that is not yet prepared would notice the interruption
		if err != nil {
			t.Fatal(err)
		}
		counts, err := v.Check(ctx, func(problem error) { t.Error(problem) })
		if err == nil && counts.Payloads != 5 {
			t.Errorf("%d of 5 payloads, and no error", counts.Payloads)
		}
		return err
	})
}

// The caller takes the space of the chunks that it is not told of for free.
func TestAnInterruptedListOfChunksIsAnError(t *testing.T) {
	const chunks = 5
	c := withPayloads(t, chunks)
	atEveryInterruption(t, c, func(ctx context.Context, v *View) error {
		listed := 0
		err := v.AllChunksChecked(ctx, func(*Chunk) bool {
			listed++
			return true
		})
		if err == nil && listed != chunks {
			t.Errorf("%d of %d chunks, and no error", listed, chunks)
		}
		return err
	})
}

// writeConcurrently makes a commit of ten pages each millisecond, beside two readers whose reads overlap and
// last a while. It returns the most frames that the log had, and how many commits had to wait.
func writeConcurrently(t *testing.T, lasting time.Duration) (longest, waits int) {
	t.Helper()
	c := openTest(t)
	var readers sync.WaitGroup
	defer readers.Wait()
	done := make(chan struct{})
	defer close(done)
	for range 2 {
		readers.Go(func() {
			for more := true; more; {
				err := c.Read(t.Context(), LatestRevision, func(v *View) error {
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
		frames, _, err := c.writer.idle[0].sqlite.WALCheckpoint("main", sqlite3.CHECKPOINT_NOOP)
		if err != nil {
			t.Fatal(err)
		}
		longest = max(longest, frames)
	}
	return longest, waits
}

func TestOverlappingReadsLeaveTheLogShort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		longest, waits := writeConcurrently(t, 30*time.Millisecond)
		if longest > 2*autoCheckpointFrames || waits > 5 {
			t.Errorf("the log had %d frames, and %d commits waited", longest, waits)
		}
	})
}

func TestNoCommitWaitsForALongRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		longest, waits := writeConcurrently(t, time.Hour)
		if longest < 4*autoCheckpointFrames || waits > 0 {
			t.Errorf("the log had %d frames, and %d commits waited", longest, waits)
		}
	})
}

func TestALackOfMemoryIsAnErrorAndTheNextCallWorks(t *testing.T) {
	c := openUnclosed(t)
	var log string
	exhaust := func(v *View) error {
		log = v.conn.sqlite.Filename("main").WAL()
		_, err := v.conn.queryInt(`SELECT length(randomblob(900000000))`)
		return err
	}
	errRead := c.Read(t.Context(), LatestRevision, exhaust)
	errWrite := c.Write(t.Context(), func(tx *Tx) error {
		_, _ = tx.SetSetting("name", "lost"), exhaust(&tx.View) // a Tx that overlooks the error must fail too
		return nil
	})
	if !errors.Is(errRead, status.OutOfMemory) || !errors.Is(errWrite, status.OutOfMemory) {
		t.Fatalf("the read says %v, and the write %v", errRead, errWrite)
	}
	if err := c.Write(t.Context(), func(tx *Tx) error { return tx.SetSetting("other", "kept") }); err != nil {
		t.Fatal(err)
	}
	read(t, c, LatestRevision, func(v *View) error {
		lost, errLost := v.Setting("name")
		kept, errKept := v.Setting("other")
		if lost != "" || kept != "kept" {
			t.Errorf("the settings are %q and %q", lost, kept)
		}
		return errors.Join(errLost, errKept)
	})
	errClose := c.Close()
	_, err := os.Stat(log)
	if errClose != nil || !errors.Is(err, fs.ErrNotExist) { // SQLite removes its log with its last connection
		t.Errorf("a connection is still open: %v, %v", errClose, err)
	}
}
