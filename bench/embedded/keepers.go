package main

import (
	"context"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
)

const day = 24 * time.Hour

// keeper is a store that keeps the past versions of its files, and needs upkeep.
type keeper interface {
	store
	// age puts versions, each as a revision, during one day of the store's clock.
	age(versions []*object)
	// expire removes the versions of the first part of that day.
	expire(part time.Duration)
	// forget removes all past versions.
	forget()
	// maintain removes versions that are a second old, until the context ends.
	maintain(ctx context.Context)
	// versions counts the past versions of a path.
	versions(path string) int
	// list reads the entries of a directory, and returns their number.
	list(dir string) int
	backup(to string)
	compact()
}

// openKeeper opens Stardust or SQLite. The store's clock goes on from a time.
func openKeeper(name, dir string, from time.Time) keeper {
	if name == "SQLite" {
		s := openSQLite(dir, soleWriter).(sqlite)
		s.writer.exec(`CREATE TABLE IF NOT EXISTS past(id INTEGER PRIMARY KEY, name TEXT, content BLOB)`)
		s.writer.exec(`CREATE INDEX IF NOT EXISTS past_name ON past(name)`)
		s.writer.exec(`CREATE TRIGGER IF NOT EXISTS keep BEFORE UPDATE ON file
			BEGIN INSERT INTO past(name, content) VALUES(old.name, old.content); END`)
		return s
	}
	k := new(ourKeeper)
	k.ahead.Store(int64(time.Until(from)))
	now := func() time.Time { return time.Now().Add(time.Duration(k.ahead.Load())) }
	db, tree, err := stardust.OpenTree(filepath.Join(dir, "db"), &stardust.Options{Now: now})
	check(err)
	k.ours = ours{db, tree}
	return k
}

type ourKeeper struct {
	ours
	ahead atomic.Int64 // of its clock, in nanoseconds
}

func (k *ourKeeper) age(versions []*object) {
	inCrowd(busyFiles, versions, func(o *object) {
		k.ahead.Add(int64(day) / int64(len(versions)))
		k.put(o)
	})
}

func (k *ourKeeper) expire(part time.Duration) {
	check(k.SetRetention(context.Background(), &stardust.ForgetOptions{KeepWithin: day}))
	k.ahead.Add(int64(part))
	check(k.Expire(context.Background(), nil))
}

func (k *ourKeeper) forget() {
	must(k.Forget(context.Background(), &stardust.ForgetOptions{KeepLast: 1}))
}

func (k *ourKeeper) maintain(ctx context.Context) {
	check(k.SetRetention(context.Background(), &stardust.ForgetOptions{KeepWithin: time.Second}))
	check(k.Maintain(ctx, nil))
}

func (k *ourKeeper) versions(path string) int {
	return len(must(history.Versions(context.Background(), k.DB, path, history.Scope{}))) - 1
}

func (k *ourKeeper) list(dir string) (n int) {
	for _, err := range k.tree.List(dir) {
		check(err)
		n++
	}
	return n
}

func (k *ourKeeper) backup(to string) { check(k.Backup(context.Background(), to, nil)) }
func (k *ourKeeper) compact()         { must(k.Compact(context.Background(), nil)) }

func (s sqlite) age(versions []*object) { s.put(versions...) }

func (s sqlite) expire(part time.Duration) {
	s.writer.exec(`DELETE FROM past WHERE id <= ?`, int64(dayVersions*part.Hours()/day.Hours()))
}

func (s sqlite) forget() { s.writer.exec(`DELETE FROM past`) }

func (s sqlite) maintain(ctx context.Context) {
	for {
		last := s.reader.value(`SELECT max(id) FROM past`)
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Second):
			s.writer.exec(`DELETE FROM past WHERE id <= ?`, last)
		}
	}
}

func (s sqlite) versions(path string) int {
	return s.reader.count(`SELECT id FROM past WHERE name = ?`, path)
}

func (s sqlite) list(dir string) int {
	return s.reader.count(`SELECT name, length(content) FROM file WHERE name > ? AND name < ? ORDER BY name`, dir+"/", dir+"0")
}

func (s sqlite) backup(to string) { s.reader.exec(`VACUUM INTO ?`, to) }

func (s sqlite) compact() {
	s.writer.exec(`VACUUM`)
	s.writer.count(`PRAGMA wal_checkpoint(TRUNCATE)`)
}
