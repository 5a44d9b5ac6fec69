package catalog

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/ncruces/go-sqlite3"
)

// The first lookup of a file spends half of its time beginning a read transaction and rereading pages. So a catalog
// with many such lookups opens one extra connection for them, the lookup connection.
//
// Invariants:
//
//   - All memory of the lookup connection is borrowed from the MemoryBudget. The connection is closed when the
//     MemoryBudget needs the memory back.
//   - The connection keeps its snapshot open between two lookups only in the process that writes the file, and only
//     until the write connection is borrowed. So an open snapshot is always of the latest state, and never delays a
//     checkpoint.
//   - Nobody waits for the lookup connection. While it is in use, other lookups use a pooled connection.

const (
	// lookupsPerConnCheck is the number of lookups after which the lookup connection is opened, or may get more
	// memory.
	lookupsPerConnCheck = 128
	// The memory of the lookup connection, in bytes: its overhead beyond the page cache, the amount that it borrows
	// at a time, and the most that it borrows.
	lookupConnOverhead, lookupConnGrowthStep, lookupConnMaxBytes = 1 << 20, 4 << 20, 64 << 20
)

// lookupConn manages an extra read connection with a large page cache, for lookups that miss the row cache. It is
// safe for concurrent use.
type lookupConn struct {
	mu            sync.Mutex
	conn          *conn // nil if not open; owned by the borrower while inUse is set
	inUse         bool
	lookups       int   // since the last check of the page cache
	borrowedBytes int64 // bytes borrowed from the MemoryBudget
	writing       bool  // the write connection is borrowed
	// These actions are pending until the connection is not in use: ending its read transaction, and closing it.
	mustEndSnapshot, mustClose bool
}

// borrowLookupConn returns the lookup connection, which may already be in a read transaction. It returns nil if the
// connection is busy or not open. The caller must return the connection with lookupConn.giveBack.
func (c *Catalog) borrowLookupConn() *conn {
	x := &c.lookupConn
	x.mu.Lock()
	x.lookups++
	due := x.lookups >= lookupsPerConnCheck && c.cache.budget != nil
	if due {
		x.lookups = 0
	}
	if x.inUse || x.conn == nil && !due {
		x.mu.Unlock()
		return nil
	}
	x.inUse, x.mustEndSnapshot = true, x.writing || c.options.ReadOnly
	lent := x.borrowedBytes
	x.mu.Unlock()
	if due {
		c.growLookupConn(lent)
	}
	got := x.conn
	if got == nil {
		x.giveBack()
	}
	return got
}

// countMisses counts the rows that a lookup has read beyond its first as lookups too.
func (x *lookupConn) countMisses(rows int) {
	if rows > 0 {
		x.mu.Lock()
		x.lookups += rows
		x.mu.Unlock()
	}
}

// growLookupConn opens the lookup connection, or enlarges its page cache if the cache is nearly full. Failures are
// ignored, since lookups can use pooled connections.
func (c *Catalog) growLookupConn(lent int64) {
	x := &c.lookupConn
	used := int64(0)
	if x.conn != nil {
		used, _, _ = x.conn.sqlite.Status(sqlite3.DBSTATUS_CACHE_USED, false)
	}
	if used+2*lookupConnOverhead > lent {
		if lent >= lookupConnMaxBytes || !c.cache.budget.TryReserve(lent, lookupConnGrowthStep) {
			return
		}
		x.mu.Lock()
		x.borrowedBytes += lookupConnGrowthStep
		x.mu.Unlock()
		lent += lookupConnGrowthStep
	} else if x.conn != nil {
		return
	}
	if x.conn == nil {
		x.conn, _ = c.connect(true)
	}
	if x.conn != nil {
		_ = x.conn.execAll(fmt.Sprintf(`PRAGMA cache_size = -%d`, (lent-lookupConnOverhead)>>10))
	}
}

func (x *lookupConn) giveBack() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.inUse = false
	x.applyPending()
}

// applyPending ends the read transaction or closes the connection, if that was requested and the connection is not
// in use. x.mu is held.
func (x *lookupConn) applyPending() {
	if x.inUse {
		return
	}
	if x.conn != nil && x.mustEndSnapshot && (&View{x.conn, LatestRevision}).endSnapshot(nil) != nil {
		x.mustClose = true
	}
	if x.conn != nil && (x.mustClose || x.conn.failure != nil) {
		_ = x.conn.close() // the connection has only read
		x.conn = nil
	}
	x.mustEndSnapshot, x.mustClose = false, false
}

// drop closes the lookup connection as soon as it is not in use, and returns the bytes that it had borrowed.
func (x *lookupConn) drop() (lent int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	lent, x.borrowedBytes, x.mustClose = x.borrowedBytes, 0, true
	x.applyPending()
	return lent
}

// setWriting records whether the write connection is borrowed. It also ends the lookup connection's read
// transaction, as soon as that connection is not in use.
func (x *lookupConn) setWriting(writing bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.writing, x.mustEndSnapshot = writing, true
	x.applyPending()
}

// withWriter calls fn with the one connection that commits and makes checkpoints.
func (c *Catalog) withWriter(ctx context.Context, fn func(*conn) error) error {
	got, err := c.writer.borrow(ctx)
	if err != nil {
		return err
	}
	defer c.writer.giveBack(got)
	c.lookupConn.setWriting(true)
	defer c.lookupConn.setWriting(false)
	return fn(got)
}

// IsWriterBusy reports whether a write would now wait for the write connection.
func (c *Catalog) IsWriterBusy() bool { return len(c.writer.inUse) > 0 }

// SQLite empties a connection's page cache whenever another connection has committed. A program that alternates
// reads and writes would therefore reread all that it has just written, once for each connection.
//
// So the first few short reads after a commit share one connection. The process that writes the file uses its write
// connection if that is idle, since its page cache is still valid. Other processes use the first connection of
// their pool.

// maxWarmCacheReads is how many reads after a commit share the connection with a warm page cache. Later reads leave the
// write connection free for the next write.
const maxWarmCacheReads = 16

// borrowWarmCacheConn takes a connection for reading a few single rows, preferably one with a warm page cache. It also
// returns the pool to give the connection back to. It never waits for a write. early is true if the read is among
// the first after a commit.
func (c *Catalog) borrowWarmCacheConn(ctx context.Context) (got *conn, from *pool, early bool, err error) {
	early = c.warmCacheReadsLeft.Load() > 0 && c.warmCacheReadsLeft.Add(-1) >= 0
	if early && ctx.Err() == nil {
		got = c.writer.borrowIdle()
	}
	if got != nil && got.sqlite.GetAutocommit() {
		return got, c.writer, true, nil
	}
	if got != nil { // a failed rollback has left a transaction open
		c.writer.giveBack(got)
	}
	got, err = c.readers.borrow(ctx)
	return got, c.readers, early, err
}

// ReadFewRows is like [Catalog.ReadSingleQuery], for reading a few single rows. It may use the write connection. The
// next write may therefore wait for fn, so fn must not block.
func (c *Catalog) ReadFewRows(ctx context.Context, at int64, fn func(*View) error) error {
	got, from, _, err := c.borrowWarmCacheConn(ctx)
	if err != nil {
		return err
	}
	defer from.giveBack(got)
	v := &View{got, at}
	if at == LatestRevision {
		return fn(v)
	}
	return v.inSnapshot(fn)
}

// ReadConcurrently runs several long read jobs on one snapshot of the latest state. Each job has its own connection, so
// the jobs run concurrently. If a commit happens while the connections begin their reads, the jobs run one after
// the other instead.
func (c *Catalog) ReadConcurrently(ctx context.Context, jobs ...func(*View)) error {
	return c.readWithoutTransaction(ctx, LatestRevision, func(first *View) error {
		followers := c.openFollowers(len(jobs) - 1)
		defer func() {
			for _, f := range followers {
				_ = f.conn.close() // the connection has only read
			}
		}()
		return first.inSnapshot(func(first *View) error {
			if _, err := first.conn.version(); err != nil { // the first query takes the snapshot
				return err
			}
			var running sync.WaitGroup
			defer running.Wait()
			var left []func(*View)
			for i, job := range jobs {
				if i < len(followers) && followers[i].joinSnapshot() {
					running.Go(func() { job(&View{followers[i].conn, LatestRevision}) })
				} else {
					left = append(left, job)
				}
			}
			for _, job := range left {
				job(first)
			}
			return nil
		})
	})
}

// snapshotFollower is an extra connection that tries to read the same snapshot as a leading connection. SQLite's
// data_version reveals whether anything was committed between two reads of a connection. The follower reads once
// before and once after the leader takes its snapshot. If nothing was committed in between, both connections have
// the same snapshot.
type snapshotFollower struct {
	conn        *conn
	dataVersion int64 // read before the leading connection took its snapshot
}

// openFollowers opens up to n followers. They do not come from the pool, because long jobs would exhaust it.
func (c *Catalog) openFollowers(n int) (followers []snapshotFollower) {
	for range n {
		got, err := c.connect(true)
		if err != nil {
			break // the job runs on the first connection instead, and fails there if the error persists
		}
		seen, err := got.queryInt(`PRAGMA data_version`)
		if err != nil {
			_ = got.close()
			break
		}
		followers = append(followers, snapshotFollower{got, seen})
	}
	return followers
}

// joinSnapshot begins a read transaction, and reports whether its snapshot is the same as the leading connection's.
func (f snapshotFollower) joinSnapshot() bool {
	began := f.conn.exec(`BEGIN`)
	now, err := f.conn.queryInt(`PRAGMA data_version`)
	if errors.Join(began, err) == nil && now == f.dataVersion {
		return true
	}
	_ = f.conn.exec(`ROLLBACK`) // an open read transaction would keep SQLite from resetting its WAL
	return false
}
