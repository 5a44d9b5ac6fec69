package programs

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/plant"
)

// modelScalars has equal numbers in several spellings, neighbors that a float cannot tell apart, and the texts that
// the index does not key: long ones, and those with an escape.
var modelScalars = []string{
	"0", "-0", "0.0", "1", "1.0", "10e-1", "2", "10", "1E1", "-1", "-1.5", "-10", "-0.001", "-1e-3", "0.25", "2.5e-1", "1e60", "-1e60", "1e-60",
	"9007199254740992", "9007199254740993", "123456789012345678901234567890123456789012345", "true", "false", "null",
	`""`, `"1"`, `"a"`, `"a b"`, `"a\"b"`, `"a\u0000"`, `"ab"`, `"b"`, `"é"`, `"true"`, `"a` + strings.Repeat("z", 300) + `"`,
}

// The attributes of the model. Of the last two the index has nothing, and one has a dot that means nothing.
var modelNames = []string{"a", "b", "rare", "x.y", "stardust/tags", "object-store/note"}

// findModel makes random edits and queries.
type findModel struct {
	*rand.Rand
	t    *testing.T
	seed uint64
}

func pick[T any](m *findModel, from ...T) T { return from[m.IntN(len(from))] }

func (m *findModel) list(most int, item func(i int) string) string {
	items := make([]string, m.IntN(most+1))
	for i := range items {
		items[i] = item(i)
	}
	return strings.Join(items, ",")
}

// value returns JSON.
func (m *findModel) value(depth int) string {
	switch kind := m.IntN(8); {
	case depth > 0 && kind == 0:
		return "[" + m.list(3, func(int) string { return m.value(depth - 1) }) + "]"
	case depth > 0 && kind == 1:
		return "{" + m.list(2, func(i int) string { return fmt.Sprintf(`"m%d":%s`, i, m.value(depth-1)) }) + "}"
	}
	return pick(m, modelScalars...)
}

func (m *findModel) attributes() *stardust.Document {
	var members []string
	for _, name := range modelNames {
		if m.IntN(3) > 0 && (name != "rare" || m.IntN(10) == 0) {
			members = append(members, fmt.Sprintf("%q:%s", name, m.value(2)))
		}
	}
	document, err := stardust.Parse([]byte("{"+strings.Join(members, ",")+"}"), stardust.JSON)
	ok(m.t, err)
	return document
}

// condition returns what a filter gives for one name, as JSON.
func (m *findModel) condition(depth int) string {
	bound := func() string {
		return pick(m, slices.DeleteFunc(slices.Clone(modelScalars), func(s string) bool { return s == "true" || s == "false" || s == "null" })...)
	}
	switch m.IntN(7) {
	case 0:
		return fmt.Sprintf(`{%q:%s}`, pick(m, "$gt", "$gte", "$lt", "$lte"), bound())
	case 1:
		return fmt.Sprintf(`{%q:%s,%q:%s}`, pick(m, "$gt", "$gte"), bound(), pick(m, "$lt", "$lte"), bound())
	case 2:
		return `{"$in":[` + m.list(8, func(int) string { return m.value(1) }) + `]}`
	case 3:
		return fmt.Sprintf(`{"$exists":%t}`, m.IntN(2) == 0)
	case 4:
		if depth > 0 {
			return `{"m0":` + m.condition(depth-1) + `}`
		}
	}
	return m.value(1)
}

// directory returns a path whose names sort differently by bytes than as a walk does.
func (m *findModel) directory() string {
	return path.Join("/", pick(m, "", "d", "d!", "d.e"), pick(m, "", "d", "e"))
}

// edit adds about count edits. nodes is the tree before them.
func (m *findModel) edit(b *stardust.Batch, nodes []scanned, count int) {
	for range count {
		at := path.Join(m.directory(), fmt.Sprint("f", m.IntN(200)))
		ok(m.t, b.WriteFile(at, []byte(strings.Repeat("x", m.IntN(4))), &stardust.PutOptions{Parents: true, Attributes: m.attributes()}))
	}
	for i := 0; i < count/3 && len(nodes) > 0; i++ {
		n := pick(m, nodes...)
		_, err := b.Stat(n.path)
		if err != nil {
			continue // an earlier edit has taken it
		}
		target := path.Join(m.directory(), fmt.Sprint("moved", m.Uint32()))
		switch action := m.IntN(4); {
		case action == 0 && (n.record.Kind == stardust.KindFile || m.IntN(4) == 0):
			ok(m.t, b.Delete(n.path, &stardust.DeleteOptions{Recursive: true}))
		case action == 1 && !strings.HasPrefix(target, n.path+"/"):
			ok(m.t, b.Mkdir(path.Dir(target), &stardust.MkdirOptions{Parents: true}), b.Rename(n.path, target, nil))
		default:
			ok(m.t, b.Patch(n.path, m.attributes(), 0))
		}
	}
}

// commit makes one revision of random edits.
func (m *findModel) commit(tree stardust.Tree, count int) {
	nodes := scan(m.t, tree, "/")
	ok(m.t, errorOf(tree.Transact(func(b *stardust.Batch) error {
		m.edit(b, nodes, count)
		return nil
	})))
}

func (m *findModel) options(nodes []scanned) (o stardust.FindOptions) {
	if m.IntN(2) == 0 {
		o.OrderBy = pick(m, "", "-") + pick(m, modelNames...)
	}
	switch m.IntN(12) {
	case 0:
		o.Name = "f1*"
	case 1:
		o.Kind = pick(m, "file", "directory")
	case 2:
		o.MinSize = new(int64(2))
	case 3:
		o.Digest = pick(m, nodes...).record.Digest.String()[:pick(m, 8, 64)]
	}
	o.Limit = pick(m, 0, 0, 1, 7, 100)
	return o
}

// compare runs random queries, and reads each to its end by cursors. It returns how many matches there were.
func (m *findModel) compare(what string, in finder, queries int) (total int) {
	m.t.Helper()
	nodes := scan(m.t, in, "/")
	for range queries {
		names := m.Perm(len(modelNames))
		text := "{" + m.list(2, func(i int) string { return fmt.Sprintf("%q:%s", modelNames[names[i]], m.condition(1)) }) + "}"
		filter, top, o := decodeJSON[map[string]any](m.t, text), pick(m, "/", "/", path.Dir(pick(m, nodes...).path), pick(m, nodes...).path), m.options(nodes)
		want := expectedMatches(nodes, top, filter, &o)
		if o.Limit > 0 { // three pages are enough
			want = want[:min(len(want), 3*o.Limit)]
		}
		got := m.pages(in, top, filter, o, 3)
		for i := range max(len(got), len(want)) {
			if i == len(got) || i == len(want) || got[i].path != want[i].path || got[i].record != want[i].record || !sameValue(got[i].attributes, want[i].attributes) {
				m.t.Fatalf("seed %d: %s: %s %s %+v: match %d of %d is %v; a scan has %d, and %v",
					m.seed, what, top, text, o, i, len(got), got[i:min(i+1, len(got))], len(want), want[i:min(i+1, len(want))])
			}
		}
		total += len(got)
	}
	return total
}

func (m *findModel) pages(in finder, top string, filter map[string]any, o stardust.FindOptions, most int) (found []scanned) {
	for page := 1; page <= most; page++ {
		for match, err := range in.Find(top, filter, &o) {
			ok(m.t, err)
			found = append(found, scanned{match.Path, match.Record, writtenAttributes(m.t, match.Attributes)})
			o.After = match.Cursor()
		}
		if o.Limit == 0 || len(found) < page*o.Limit {
			break
		}
	}
	return found
}

// compareEverywhere compares queries now, at some earlier revision, and in a transaction that is not committed.
func (m *findModel) compareEverywhere(what string, db *stardust.DB) (total int) {
	total = m.compare(what, db.Tree(), 12)
	var revisions []int64
	for transaction, err := range db.Transactions(1) {
		ok(m.t, err)
		revisions = append(revisions, transaction.ID)
	}
	past, err := db.KeptFrom(pick(m, revisions...))
	ok(m.t, err)
	total += m.compare(fmt.Sprint(what, ", at ", past.Revision()), past.Tree(), 6)
	b := db.Tree().NewBatch(nil)
	defer b.Close()
	for i := 0; i < 2 && b.Err() == nil; i++ { // a read-only database has no transactions
		m.edit(b, scan(m.t, db.Tree(), "/"), 30)
		total += m.compare(what+", in a transaction", b, 4)
	}
	return total
}

// dropAttributeIndex makes a closed file like one of release 0.8, and reports whether it had the index.
func dropAttributeIndex(t *testing.T, file string) (had bool) {
	t.Helper()
	c, err := container.Open(file, container.Options{})
	ok(t, err)
	conn, err := sqlite3.Open(c.DSN())
	ok(t, err)
	had = conn.Exec(`DROP INDEX attribute_value; DROP INDEX attribute_long_value`) == nil
	ok(t, conn.Close(), c.Close())
	return had
}

// diverge commits to the file and to a clone of it, and replays the file's commits after the clone's.
func (m *findModel) diverge(db *stardust.DB, file string) {
	other := fmt.Sprint(file, m.Uint32())
	ok(m.t, errorOf(bucketdb.CloneFile(m.t.Context(), db, other, nil)))
	clone, _ := openAt(m.t, other, nil)
	m.compareEverywhere("in a clone", clone)
	m.commit(clone.Tree(), 10)
	m.commit(db.Tree(), 10)
	ok(m.t, db.Close(), errorOf(bucketdb.ReplayFile(m.t.Context(), file, clone, nil)), clone.Close())
}

func TestQueriesFindWhatAScanFinds(t *testing.T) {
	t.Parallel()
	kit.EachSeed(t, need.Seeds(t, 2, 300), func(t *testing.T, seed uint64) {
		m, file := &findModel{rand.New(rand.NewPCG(seed, 0)), t, seed}, newPath(t)
		db, _ := openAt(t, file, nil)
		m.commit(db.Tree(), 700) // more than a lookup takes at once, so that streams run and are replaced
		total := 0
		for _, step := range m.Perm(5) {
			m.commit(db.Tree(), 40)
			switch step {
			case 0:
				ok(t, errorOf(db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 2})))
			case 1:
				ok(t, errorOf(db.Compact(t.Context(), nil)))
			case 2:
				m.diverge(db, file)
				db, _ = openAt(t, file, nil)
			case 3:
				ok(t, db.Close())
				if !dropAttributeIndex(t, file) {
					t.Fatalf("seed %d: the file has no index", seed)
				}
				db, _ = openAt(t, file, nil)
			}
			total += m.compareEverywhere(fmt.Sprint("after step ", step), db)
		}
		wantSound(t, db)
		if total < 500 {
			t.Fatalf("seed %d: the queries had only %d matches", seed, total)
		}
	})
}

func TestPlantedQueryBugsAreCaught(t *testing.T) {
	need.Long(t)
	const index, edits = "../../internal/storage/catalog/attribute_index.go", "../../internal/db/commit/search.go"
	for name, bug := range map[string]plant.Bug{
		"a cursor skips ties":      {File: index, Right: "from != nil && keys.Contains(from.Key)", Wrong: "false"},
		"the past lacks old rows":  {File: index, Right: "endSQL + ` > ?2`", Wrong: "endSQL + ` > ?2 + 1000`"},
		"long values are unlisted": {File: index, Right: "selectRow+longRows+heldThen", Wrong: "selectRow+longRows+heldThen+` AND 0`"},
		"an edit keeps its entry":  {File: edits, Right: "o.IsEdited(v.Entity) || fn(v)", Wrong: "fn(v)"},
		"a later edit is unlisted": {File: "../../internal/db/commit/overlay.go", Right: "o.values.add(e)", Wrong: ""},
	} {
		t.Run(name, func(t *testing.T) { bug.Check(t, "TestQueriesFindWhatAScanFinds") })
	}
}

// Release 0.8 holds the file here, so its SQLite keeps the index current, and it knows neither queries nor messages.
func TestQueriesFindWhatRelease08HasWritten(t *testing.T) {
	need.BeforeRelease(t)
	need.NotOnWindows(t, need.NoGuests)
	dir := kit.Release(t, "ca7a788a")
	command := func(words ...string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), words[0], words[1:]...)
		cmd.Dir = dir
		return cmd
	}
	kit.Run(t, command("go", "build", "-o", "release", "./cmd/stardust"))
	m, file := &findModel{rand.New(rand.NewPCG(8, 0)), t, 8}, newPath(t)
	db, _ := openAt(t, file, nil)
	m.commit(db.Tree(), 700)
	ok(t, db.Close())

	holder := command("./release", "serve", file, "--listen", "127.0.0.1:0")
	ok(t, holder.Start())
	kit.Eventually(t, "it serves", func() bool { return container.AcceptsGuests(file, container.RankShared) })
	db, tree := openAt(t, file, &stardust.Options{Shared: true, LockTimeout: time.Minute})
	for range 5 {
		m.commit(tree, 60)
		m.compareEverywhere("beside 0.8", db)
	}
	checkThatAQueryConflicts(t, tree, tree)
	checkThatAMessageIsLogged(t, db)
	ok(t, db.Close(), holder.Process.Kill())
	_ = holder.Wait()

	patch, err := json.Marshal(map[string]any{"a": -1.5, "b": []int{1}})
	ok(t, err)
	for _, line := range [][]string{{"patch", file, "/d", string(patch)}, {"forget", file, "--keep-last", "2"}, {"compact", file}, {"check", file}} {
		kit.Run(t, command(append([]string{"./release"}, line...)...))
	}
	db, _ = openAt(t, file, nil)
	m.compareEverywhere("after 0.8", db)
	wantSound(t, db)
	ok(t, db.Close())
	if !dropAttributeIndex(t, file) {
		t.Error("0.8 has dropped the index")
	}
}
