package programs

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/plant"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// repeatModel asks the same queries after every kind of change, through handles that stay open, and so keep
// their cached rows.
type repeatModel struct {
	*findModel
	file       string
	queries    []modelQuery
	writer     *stardust.DB
	askers     map[string]*stardust.DB
	catchUp    func()      // brings the askers that have files of their own up to date
	failsFlush atomic.Bool // the next flush of SQLite's log fails
}

func newRepeatModel(t *testing.T, seed uint64) *repeatModel {
	return &repeatModel{findModel: newFindModel(t, seed), file: newPath(t), askers: make(map[string]*stardust.DB), catchUp: func() {}}
}

func (m *repeatModel) sharedOptions() *stardust.Options {
	options := &stardust.Options{Shared: true, LockTimeout: time.Minute, Now: m.now, Logger: slog.New(slog.DiscardHandler)}
	options.Plugins.Objects = new(stardust.ObjectsPlugin)
	access.SetHook(options, func(op container.Op, do func() error) error {
		if op.WAL && op.Kind == container.OpSync && m.failsFlush.Swap(false) {
			return syscall.EIO
		}
		return do()
	})
	return options
}

func (m *repeatModel) openShared(name string) *stardust.DB {
	m.askers[name], _ = openAt(m.t, m.file, m.sharedOptions())
	return m.askers[name]
}

// fill writes the first tree, and chooses the queries. The fixed ones have many matches, and notice a directory's move.
func (m *repeatModel) fill() {
	m.commit(m.writer.Tree(), 90)
	ok(m.t, errorOf(m.writer.Tree().Transact(func(b *stardust.Batch) (err error) {
		for i := 0; i < 6 && err == nil; i++ {
			err = b.WriteFile(fmt.Sprint("/", []string{"d", "d.e"}[i%2], "/box/inner/", i), nil, &stardust.PutOptions{Parents: true, Attributes: m.attributes()})
		}
		return err
	})))
	for _, o := range []stardust.FindOptions{{OrderBy: "-$modified", Limit: 4}, {Limit: 12}, {OrderBy: "a", Limit: 30}} {
		m.queries = append(m.queries, modelQuery{top: []string{"/", "/d", "/d"}[len(m.queries)], facet: "b", options: o})
	}
	for nodes := scan(m.t, m.writer.Tree(), "/"); len(m.queries) < 9; {
		m.queries = append(m.queries, m.query(nodes))
	}
	m.ask("at first")
}

// ask repeats the queries in the latest revision.
func (m *repeatModel) ask(what string) {
	m.catchUp()
	latest, err := m.writer.Snapshot()
	ok(m.t, err)
	m.askAt(what, latest.Revision(), m.queries)
}

// askAt leaves out some queries, so that cached rows of different ages meet the next change.
func (m *repeatModel) askAt(what string, revision int64, queries []modelQuery) {
	at := func(db *stardust.DB) stardust.Tree {
		snapshot, err := db.AsOf(revision)
		ok(m.t, err)
		return snapshot.Tree()
	}
	nodes := scan(m.t, at(m.writer), "/")
	for i, q := range queries {
		if q.top != "/" && !slices.ContainsFunc(nodes, func(n scanned) bool { return n.path == q.top }) {
			continue
		}
		want := expectedMatches(nodes, q.top, q.meant, &q.options)
		for _, name := range slices.Sorted(maps.Keys(m.askers)) {
			if i < 2 || m.IntN(3) == 0 {
				m.check(fmt.Sprintf("%s, %s at %d", what, name, revision), at(m.askers[name]), &q, want)
			}
		}
	}
}

func (m *repeatModel) put(at string) stardust.Record {
	m.seconds.Add(1)
	record, err := m.writer.Tree().WriteFile(at, fmt.Append(nil, m.Uint32()), &stardust.PutOptions{Parents: true, Attributes: m.attributes()})
	ok(m.t, err)
	return record
}

func (m *repeatModel) forget(o *stardust.ForgetOptions) {
	m.seconds.Add(3600) // beyond any grace period
	m.catchUp()         // or the replica would keep its revision from being forgotten
	ok(m.t, errorOf(m.writer.Forget(m.t.Context(), o)))
}

// move moves a directory of two files into the searched directory, and returns a function that moves it back.
func (m *repeatModel) move() (back func()) {
	outside, tree := fmt.Sprint("/box", m.Uint32()), m.writer.Tree()
	m.put(outside + "/one")
	m.put(outside + "/deep/two")
	m.put("/d/anchor")
	m.ask("before a move")
	kept, err := m.writer.Snapshot()
	ok(m.t, err, m.writer.SetTag(m.t.Context(), "kept", kept.Revision()), errorOf(tree.Rename(outside, "/d"+outside, nil)))
	m.ask("after a move")
	return func() {
		ok(m.t, errorOf(tree.Transact(func(b *stardust.Batch) error {
			ok(m.t, b.Rename("/d"+outside, outside, nil))
			return b.Patch(outside, m.attributes(), nil)
		})))
	}
}

// changes are the changes that any writer can make.
func (m *repeatModel) changes() map[string]func() {
	t := m.t
	return map[string]func(){
		"edits": func() { m.commit(m.writer.Tree(), 30) },
		"a page that empties": func() {
			newest, err := findAll(m.writer.Tree(), "/", nil, &stardust.FindOptions{Kind: "file", OrderBy: "-$modified", Limit: 10})
			for _, match := range newest {
				ok(t, err, m.writer.Tree().Delete(match.Path, nil))
			}
		},
		"an erase": func() { m.eraseSomething(m.writer) },
		"a file that is forgotten whole": func() {
			at := fmt.Sprint("/d/brief", m.Uint32())
			m.put(at)
			m.ask("before a removal")
			ok(t, m.writer.Tree().Delete(at, nil))
			m.put("/d/anchor")
			m.forget(&stardust.ForgetOptions{KeepLast: 1})
		},
		"a move that is undone and forgotten": func() {
			m.move()()
			m.forget(&stardust.ForgetOptions{KeepLast: 1})
		},
		"a forgotten version": func() {
			at := fmt.Sprint("/d/versions", m.Uint32())
			m.put(at)
			second := m.put(at)
			m.put(at)
			m.catchUp()
			ofThePast := []modelQuery{{top: "/d", facet: "a", options: stardust.FindOptions{Since: second.Revision - 1}}}
			m.askAt("before a version goes", second.Revision, ofThePast)
			ok(t, errorOf(access.ForgetVersions(t.Context(), m.writer, []stardust.Record{second})))
			m.catchUp()
			m.askAt("after a version has gone", second.Revision, ofThePast)
		},
		"a look at the past": func() {
			past, err := m.writer.Snapshot()
			ok(t, err)
			m.move()
			m.askAt("in the past", past.Revision(), m.queries)
		},
	}
}

// changesOfAFile are the changes that need a file without a bucket.
func (m *repeatModel) changesOfAFile(replica *stardust.DB) map[string]func() {
	t := m.t
	whileClosed := func(change func()) {
		ok(t, m.askers["the guest"].Close(), m.writer.Close())
		change()
		m.writer = m.openShared("the holder")
		m.openShared("the guest")
	}
	return map[string]func(){
		"a compaction": func() { ok(t, errorOf(m.writer.Compact(t.Context(), nil))) },
		"a failed commit": func() {
			m.failsFlush.Store(true)
			_, err := m.writer.Tree().WriteFile("/d/failed", nil, &stardust.PutOptions{Parents: true, Attributes: m.attributes()})
			if err == nil {
				t.Fatalf("seed %d: the commit has not failed", m.seed)
			}
			m.ask("after a failure")
			m.commit(m.writer.Tree(), 3)
		},
		"a takeover": func() {
			ok(t, m.writer.Close())
			m.writer, m.askers["the holder"] = m.askers["the guest"], m.askers["the guest"]
			m.commit(m.writer.Tree(), 3)
			m.openShared("the guest")
		},
		"a kill, while an index is built": func() {
			whileClosed(func() {
				runSQL(t, m.file, dropIndexes)
				m.editInAChildThatDies(m.file)
			})
		},
		"a pull that reloads the replica": func() {
			ok(t, errorOf(replica.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1, Detach: true})))
			m.commit(m.writer.Tree(), 3)
			ok(t, errorOf(m.writer.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 3})))
		},
	}
}

func (m *repeatModel) run(changes map[string]func()) {
	names := slices.Sorted(maps.Keys(changes))
	for _, i := range m.Perm(len(names)) {
		m.commit(m.writer.Tree(), pick(m.findModel, 1, 3))
		changes[names[i]]()
		m.ask("after " + names[i])
	}
	for _, db := range m.askers { // which compares the index with the tables
		wantSound(m.t, db)
	}
}

func TestARepeatedQueryFindsWhatAScanFinds(t *testing.T) {
	t.Parallel()
	need.NotOnWindows(t, need.NoGuests)
	kit.EachSeed(t, need.Seeds(t, 1, 100), func(t *testing.T, seed uint64) {
		m, store, replicaFile := newRepeatModel(t, seed), memory.New(nil), newPath(t)
		m.writer = m.openShared("the holder")
		m.openShared("the guest")
		m.askers["a reader"], _ = openAt(t, m.file, &stardust.Options{ReadOnly: true})
		write(t, m.writer.Tree(), "/first", "")
		ok(t, errorOf(bucketdb.Push(t.Context(), m.writer, store, nil)), errorOf(bucketdb.Clone(t.Context(), store, replicaFile, nil)))
		replica := m.open(replicaFile)
		m.askers["a replica"] = replica
		m.catchUp = func() {
			ok(t, errorOf(bucketdb.Push(t.Context(), m.writer, store, nil)), errorOf(bucketdb.Pull(t.Context(), replica, store, nil)))
		}
		m.fill()
		changes := m.changes()
		maps.Copy(changes, m.changesOfAFile(replica))
		m.run(changes)
	})
}

func TestARepeatedQueryOfALiveFileFindsWhatAScanFinds(t *testing.T) {
	t.Parallel()
	kit.EachSeed(t, need.Seeds(t, 1, 100), func(t *testing.T, seed uint64) {
		m, store := newRepeatModel(t, seed), memory.New(nil)
		open := func() *bucketdb.DB {
			options := &stardust.Options{Now: m.now, Plugins: stardust.Plugins{Objects: new(stardust.ObjectsPlugin)}}
			live, err := bucketdb.Open(t.Context(), store, newPath(t), &bucketdb.LiveOptions{Database: options, Now: m.now})
			ok(t, err)
			t.Cleanup(func() { _ = live.Close() })
			return live
		}
		one, other := open(), open()
		m.writer, m.askers["the writer"], m.askers["another machine"] = one.DB, one.DB, other.DB
		m.catchUp = func() { ok(t, other.Sync(t.Context())) }
		m.fill()
		changes := m.changes()
		changes["a write that comes too late, and is planned again"] = func() {
			write(t, other.Tree(), fmt.Sprint("/d/elsewhere", m.Uint32()), "")
			m.put("/d/anchor")
		}
		m.run(changes)
	})
}

func TestPlantedBugsOfRepeatedQueriesAreCaught(t *testing.T) {
	need.Long(t)
	const catalog, query = "../../internal/storage/catalog/", "../../internal/db/query/"
	for name, bug := range map[string]plant.Bug{
		"a time is never replaced":   {File: catalog + "term_times.go", Right: `if before != "" {`, Wrong: `if before != "" && after == "" {`},
		"a purge leaves its time":    {File: catalog + "term_times.go", Right: "err != nil || revision == 0", Wrong: "err != nil || revision >= 0"},
		"the past has today's times": {File: query + "time_order.go", Right: "values.unlisted.entities, false", Wrong: "nil, false"},
	} {
		t.Run(name, func(t *testing.T) { bug.Check(t, "TestARepeatedQueryFindsWhatAScanFinds") })
	}
}
