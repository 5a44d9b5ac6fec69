package catalog

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/ncruces/go-sqlite3"
)

// The first lookup of a file spends half of its time on beginning a snapshot, and on pages that were read
// before. So a catalog with many such lookups opens one more connection for them, the express.
//
// Invariants:
//
//   - The budget lends all of its memory. It is closed when the budget wants that back.
//   - It keeps its snapshot between two lookups only in the file's writer, and only until the writer's
//     connection is borrowed. So that snapshot is of the latest state, and delays no checkpoint.
//   - Nobody waits for it. While it is in use, other lookups read by a connection of the pool.

const (
	// expressPeriod is after how many lookups the express is opened, or may get more memory.
	expressPeriod = 128
	// In bytes: what it takes besides pages, what it asks for at a time, and the most that it asks for.
	expressOverhead, expressStep, expressLimit = 1 << 20, 4 << 20, 64 << 20
)

// express is that connection. It may be used concurrently.
type express struct {
	mu      sync.Mutex
	conn    *conn // or nil; while inUse it belongs to that user
	inUse   bool
	lookups int64
	lent    int64 // bytes
	writing bool  // the writer's connection is borrowed
	// What is to be done as soon as it is not in use.
	endsSnapshot, closes bool
}

// borrowExpress returns the express, perhaps within a snapshot, or nil. The caller gives it back.
func (c *Catalog) borrowExpress() *conn {
	x := &c.express
	x.mu.Lock()
	x.lookups++
	due := x.lookups%expressPeriod == 0 && c.cache.budget != nil
	if x.inUse || x.conn == nil && !due {
		x.mu.Unlock()
		return nil
	}
	x.inUse, x.endsSnapshot = true, x.writing || c.options.ReadOnly
	lent := x.lent
	x.mu.Unlock()
	if due {
		c.growExpress(lent)
	}
	got := x.conn
	if got == nil {
		x.giveBack()
	}
	return got
}

// growExpress opens the express, or enlarges its cache if that is nearly full. Lookups do without what fails.
func (c *Catalog) growExpress(lent int64) {
	x := &c.express
	used := int64(0)
	if x.conn != nil {
		used, _, _ = x.conn.sq.Status(sqlite3.DBSTATUS_CACHE_USED, false)
	}
	if used+2*expressOverhead > lent {
		if lent >= expressLimit || !c.cache.budget.Lend(lent, expressStep) {
			return
		}
		x.mu.Lock()
		x.lent += expressStep
		x.mu.Unlock()
		lent += expressStep
	} else if x.conn != nil {
		return
	}
	if x.conn == nil {
		x.conn, _ = c.connect(true)
	}
	if x.conn != nil {
		_ = x.conn.execAll(fmt.Sprintf(`PRAGMA cache_size = -%d`, (lent-expressOverhead)>>10))
	}
}

func (x *express) giveBack() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.inUse = false
	x.applyPending()
}

// applyPending ends the snapshot or closes the connection, if that was requested and the express is not in use.
// x.mu is held.
func (x *express) applyPending() {
	if x.inUse {
		return
	}
	if x.conn != nil && x.endsSnapshot && (&View{x.conn, Live}).endSnapshot(nil) != nil {
		x.closes = true
	}
	if x.conn != nil && x.closes {
		_ = x.conn.close() // it has only read
		x.conn = nil
	}
	x.endsSnapshot, x.closes = false, false
}

// drop closes the express, and returns the bytes that it had been lent.
func (x *express) drop() (lent int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	lent, x.lent, x.closes = x.lent, 0, true
	x.applyPending()
	return lent
}

func (x *express) setWriting(writing bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.writing, x.endsSnapshot = writing, true
	x.applyPending()
}

// withWriter calls fn with the one connection that commits and makes checkpoints.
func (c *Catalog) withWriter(ctx context.Context, fn func(*conn) error) error {
	got, err := c.writer.borrow(ctx)
	if err != nil {
		return err
	}
	defer c.writer.giveBack(got)
	c.express.setWriting(true)
	defer c.express.setWriting(false)
	return fn(got)
}

// SQLite empties a connection's cache of pages whenever another connection has committed. A program that
// reads and writes in turns would then fetch all that it has just written, once for each connection.
//
// So the first few short reads after a commit share one connection. The process that writes the file uses its
// write connection if that is idle, since its cache is still valid. Other processes use the first of their pool.

// warmReads is how many reads after a commit do so. Later reads leave the write connection free for the next write.
const warmReads = 16

// borrowWarm takes a connection for a few single rows, and returns the pool to give it back to.
// It never waits for a write. early says that the read is among the first after a commit.
func (c *Catalog) borrowWarm(ctx context.Context) (got *conn, from *pool, early bool, err error) {
	early = c.warmLeft.Load() > 0 && c.warmLeft.Add(-1) >= 0
	if early && ctx.Err() == nil {
		got = c.writer.borrowIdle()
	}
	if got != nil && got.sq.GetAutocommit() {
		return got, c.writer, true, nil
	}
	if got != nil { // a rollback has failed
		c.writer.giveBack(got)
	}
	got, err = c.readers.borrow(ctx)
	return got, c.readers, early, err
}

// ReadFew is [Catalog.ReadOne] for a few single rows. The next write may wait for fn, so fn must wait for nothing.
func (c *Catalog) ReadFew(ctx context.Context, at int64, fn func(*View) error) error {
	got, from, _, err := c.borrowWarm(ctx)
	if err != nil {
		return err
	}
	defer from.giveBack(got)
	v := &View{got, at}
	if at == Live {
		return fn(v)
	}
	return v.inSnapshot(fn)
}

// ReadTogether is Read of the latest state for several long jobs. All see the same snapshot, each
// through a connection of its own, so they run at the same time. If a commit comes between the
// beginnings of their reads, they run one after the other instead.
func (c *Catalog) ReadTogether(ctx context.Context, jobs ...func(*View)) error {
	return c.readOne(ctx, Live, func(first *View) error {
		followers := c.follow(len(jobs) - 1)
		defer func() {
			for _, f := range followers {
				_ = f.conn.close() // it only read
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
				if i < len(followers) && followers[i].join() {
					running.Go(func() { job(&View{followers[i].conn, Live}) })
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

// follower is a connection that is to share another's snapshot. SQLite tells a connection whether
// anything was committed between two of its reads. If nothing was, a snapshot that was taken
// between them is the same as theirs.
type follower struct {
	conn *conn
	seen int64 // its data_version before the other's snapshot
}

// follow opens up to n followers. They are not from the pool, which they would drain for long.
func (c *Catalog) follow(n int) (followers []follower) {
	for range n {
		got, err := c.connect(true)
		if err != nil {
			break // the job runs on the first connection, and meets the error if it lasts
		}
		seen, err := got.number(`PRAGMA data_version`)
		if err != nil {
			_ = got.close()
			break
		}
		followers = append(followers, follower{got, seen})
	}
	return followers
}

// join takes a snapshot, and reports whether it is the same as the other's.
func (f follower) join() bool {
	began := f.conn.exec(`BEGIN`)
	now, err := f.conn.number(`PRAGMA data_version`)
	if errors.Join(began, err) == nil && now == f.seen {
		return true
	}
	_ = f.conn.exec(`ROLLBACK`) // so that it does not keep the log
	return false
}
