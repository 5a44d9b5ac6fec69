package main

import (
	"context"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/db/core"
)

const day = 24 * time.Hour

// keeper is a store that keeps the past versions of its files, and needs upkeep.
type keeper interface {
	store
	// age puts versions, each as a revision, during one day of the store's clock.
	age(versions []*object)
	// expire removes the versions of the next part of that day.
	expire(part time.Duration)
	// expireAll lets all past versions expire within minutes of the store's clock, so that no daily check falls due.
	expireAll()
	// forget removes all past versions.
	forget()
	// maintain removes versions that are a second old, until the context ends.
	maintain(ctx context.Context)
	// versions counts the past versions of a path.
	versions(path string) int
	// list reads the entries of a directory, and returns their number.
	list(dir string) int
	// erase removes a file with its past versions, and with compact also their bytes.
	erase(path string, compact bool)
	removeAll(dir string)
	// guest returns the store as another process would open it.
	guest(dir string) (k keeper, leave func())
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
	k := &ourKeeper{ahead: new(atomic.Int64)}
	k.ahead.Store(int64(time.Until(from)))
	return k.open(dir)
}

func (k *ourKeeper) open(dir string) *ourKeeper {
	now := func() time.Time { return time.Now().Add(time.Duration(k.ahead.Load())) }
	db, tree, err := stardust.OpenTree(filepath.Join(dir, "db"), &stardust.Options{Now: now, Shared: true})
	check(err)
	k.ours = ours{db, tree}
	return k
}

func (k *ourKeeper) guest(dir string) (keeper, func()) {
	g := (&ourKeeper{ahead: k.ahead}).open(dir)
	return g, func() { check(g.Close()) }
}

type ourKeeper struct {
	ours
	ahead *atomic.Int64 // of its clock, in nanoseconds
}

func (k *ourKeeper) age(versions []*object) {
	put := func(o *object) {
		k.ahead.Add(int64(day) / int64(len(versions)))
		k.put(o)
	}
	const alone = 1000 // a crowd's commits share their times, and each of the first minutes must have some
	inCrowd(1, versions[:alone], put)
	inCrowd(busyFiles, versions[alone:], put)
}

func (k *ourKeeper) expire(part time.Duration) { k.applyPolicy(day, part) }
func (k *ourKeeper) expireAll()                { k.applyPolicy(time.Minute, 2*time.Minute) }

// applyPolicy advances the clock, and then runs one pass of a policy.
func (k *ourKeeper) applyPolicy(keepWithin, advance time.Duration) {
	check(k.SetRetention(context.Background(), &stardust.ForgetOptions{KeepWithin: keepWithin}))
	k.ahead.Add(int64(advance))
	check((*core.DB)(k.DB).Expire(context.Background(), nil))
}

func (k *ourKeeper) forget() {
	must(k.Forget(context.Background(), &stardust.ForgetOptions{KeepLast: 1}))
}

func (k *ourKeeper) maintain(ctx context.Context) {
	check(k.SetRetention(context.Background(), &stardust.ForgetOptions{KeepWithin: time.Second}))
	check((*core.DB)(k.DB).Maintain(ctx, nil))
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

func (k *ourKeeper) erase(path string, compact bool) {
	must(k.Erase(context.Background(), path, &stardust.EraseOptions{NoCompact: !compact}))
}

func (k *ourKeeper) removeAll(dir string) {
	check(k.tree.Delete(dir, &stardust.DeleteOptions{Recursive: true}))
}

func (k *ourKeeper) backup(to string) { check(k.Backup(context.Background(), to, nil)) }
func (k *ourKeeper) compact()         { must(k.Compact(context.Background(), nil)) }

func (s sqlite) age(versions []*object) { s.put(versions...) }

func (s sqlite) expire(part time.Duration) {
	s.writer.exec(`DELETE FROM past WHERE id < (SELECT min(id) FROM past) + ?`, int64(dayVersions*part.Hours()/day.Hours()))
}

func (s sqlite) erase(path string, compact bool) {
	s.writer.exec(`DELETE FROM file WHERE name = ?`, path)
	s.writer.exec(`DELETE FROM past WHERE name = ?`, path)
	if compact {
		s.compact()
	}
}

func (s sqlite) removeAll(dir string) {
	s.writer.exec(`INSERT INTO past(name, content) SELECT name, content FROM file WHERE name > ? AND name < ?`, dir+"/", dir+"0")
	s.writer.exec(`DELETE FROM file WHERE name > ? AND name < ?`, dir+"/", dir+"0")
}

// guest returns the same connection, since SQLite has no holder.
func (s sqlite) guest(string) (keeper, func()) { return s, func() {} }

func (s sqlite) expireAll() { s.forget() }
func (s sqlite) forget()    { s.writer.exec(`DELETE FROM past`) }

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
