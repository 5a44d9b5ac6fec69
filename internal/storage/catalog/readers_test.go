package catalog

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/ncruces/go-sqlite3"
)

// countedBudget lends up to a limit.
type countedBudget struct{ lent, limit int64 }

func (b *countedBudget) TryReserve(_, more int64) bool {
	fits := b.lent+more <= b.limit
	if fits {
		b.lent += more
	}
	return fits
}

func (b *countedBudget) Release(bytes int64) { b.lent -= bytes }

// lookInTables calls fn within each of enough lookups to open the lookup connection.
func lookInTables(t *testing.T, c *Catalog, fn func(*View) error) {
	t.Helper()
	for range lookupsPerConnCheck {
		err := c.WithLookup(t.Context(), LatestRevision, func(l *Lookup) error {
			c.warmCacheReadsLeft.Store(0) // as when the last commit was many reads ago
			v, err := l.View()
			if err != nil {
				return err
			}
			return fn(v)
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestAKeptSnapshotIsTheLatestAndDelaysNoCheckpoint(t *testing.T) {
	c := openTest(t)
	c.SetBudget(&countedBudget{limit: 1 << 30})
	last := int64(0)
	commit := func() {
		last += 2
		apply(t, c, last, JSONFact(Root, "note", fmt.Append(nil, last)))
	}
	wantLatest := func(v *View) error {
		got, err := v.LastRevision()
		if got != last {
			t.Fatalf("it sees revision %d, not %d", got, last)
		}
		return err
	}
	lookInTables(t, c, wantLatest)
	if c.lookupConn.conn.sqlite.TxnState("main") != sqlite3.TXN_READ {
		t.Fatal("it keeps no snapshot")
	}
	commit()
	lookInTables(t, c, wantLatest)
	write(t, c, func(tx *Tx) error { // lookups within a write
		lookInTables(t, c, wantLatest)
		return tx.Apply(&Transaction{ID: last + 2})
	})
	last += 2
	lookInTables(t, c, wantLatest)
	lookInTables(t, c, func(v *View) error { // writes within lookups
		defer write(t, c, func(tx *Tx) error { return tx.SetSetting("filler", fmt.Sprint(c.lookupConn.lookups)) })
		return wantLatest(v)
	})
	if c.lookupConn.conn.sqlite.TxnState("main") != sqlite3.TXN_NONE {
		t.Error("it keeps a snapshot that a write has overtaken")
	}
	lookInTables(t, c, wantLatest)
	done, err := c.WithEmptyWAL(t.Context(), func() error { return nil })
	if !done || err != nil {
		t.Errorf("the log was not emptied: %v", err)
	}
}

func TestCachedPagesStayWithinTheirLoan(t *testing.T) {
	const rows = 4000 // of a page each
	c, budget := openTest(t), &countedBudget{limit: 3 * lookupConnGrowthStep}
	c.SetBudget(budget)
	write(t, c, func(tx *Tx) (err error) {
		for i := 0; i < rows && err == nil; i++ {
			err = tx.SetSetting(fmt.Sprint(i), strings.Repeat("x", 3000))
		}
		return err
	})
	next := 0
	readNext := func(v *View) error {
		next++
		_, err := v.Setting(fmt.Sprint(next))
		return err
	}
	for next < rows {
		lookInTables(t, c, readNext)
	}
	used, _, err := c.lookupConn.conn.sqlite.Status(sqlite3.DBSTATUS_CACHE_USED, false)
	if err != nil || used > budget.lent || used < 2*lookupConnGrowthStep {
		t.Errorf("pages take %d bytes of a loan of %d: %v", used, budget.lent, err)
	}
	budget.limit = 0
	lookInTables(t, c, func(v *View) error {
		c.DropCache() // while it is in use
		return readNext(v)
	})
	if budget.lent != 0 || c.lookupConn.conn != nil {
		t.Errorf("it keeps %d bytes, and the connection %p", budget.lent, c.lookupConn.conn)
	}
}

func TestAWriterFetchesNoPageThatItHasJustWritten(t *testing.T) {
	c := openTest(t)
	apply(t, c, 2, node(1, Root, "a")...)
	find := func(v *View) error {
		_, _, _ = v.conn.sqlite.Status(sqlite3.DBSTATUS_CACHE_MISS, true)
		_, found, err := v.Child(Root, "a")
		misses, _, _ := v.conn.sqlite.Status(sqlite3.DBSTATUS_CACHE_MISS, false)
		if !found || misses > 0 {
			t.Errorf("found: %v, with %d pages fetched", found, misses)
		}
		return err
	}
	if err := c.ReadFewRows(t.Context(), 2, find); err != nil {
		t.Fatal(err)
	}
	err := c.WithLookup(t.Context(), LatestRevision, func(l *Lookup) error {
		v, err := l.View()
		if err != nil {
			return err
		}
		return find(v)
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestAShortReadNeitherAwaitsNorSeesAWriteUnderWay(t *testing.T) {
	c := openTest(t)
	write(t, c, func(tx *Tx) error {
		if err := tx.Apply(&Transaction{ID: 2, Facts: node(1, Root, "a")}); err != nil {
			return err
		}
		return c.ReadFewRows(t.Context(), LatestRevision, func(v *View) error {
			_, found, err := v.Child(Root, "a")
			if found {
				t.Error("it sees what is not committed")
			}
			return err
		})
	})
}

func TestJobsThatReadTogetherRunAtOnce(t *testing.T) {
	c := openTest(t)
	apply(t, c, 2, node(1, 0, "a")...)
	var began sync.WaitGroup
	began.Add(3)
	committed := make(chan struct{})
	job := func(v *View) {
		began.Done()
		<-committed
		if last, err := v.LastRevision(); last != 2 || err != nil {
			t.Errorf("a job sees revision %d, %v", last, err)
		}
	}
	ended := make(chan error)
	go func() { ended <- c.ReadConcurrently(t.Context(), job, job, job) }()
	began.Wait()
	apply(t, c, 4, node(3, 0, "b")...)
	close(committed)
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
}

func TestAFollowerDoesNotJoinAfterACommit(t *testing.T) {
	c := openTest(t)
	f := c.openFollowers(1)[0]
	defer f.conn.close()
	apply(t, c, 2, node(1, 0, "a")...)
	if f.joinSnapshot() {
		t.Error("it takes a later snapshot for the same")
	}
}
