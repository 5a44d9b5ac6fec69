package catalog

import (
	"context"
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
