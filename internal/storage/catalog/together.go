package catalog

import (
	"context"
	"errors"
	"sync"
)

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
