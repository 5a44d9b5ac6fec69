package programs

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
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

// modelScalars has equal numbers in several spellings, neighbors that a float cannot tell apart, texts with an escape,
// and long texts that share a term.
var modelScalars = []string{
	"0", "-0", "0.0", "1", "1.0", "10e-1", "2", "10", "1E1", "-1", "-1.5", "-10", "-0.001", "-1e-3", "0.25", "2.5e-1", "1e60", "-1e60", "1e-60",
	"9007199254740992", "9007199254740993", "123456789012345678901234567890123456789012345", "true", "false", "null",
	`""`, `"1"`, `"a"`, `"a b"`, `"a\"b"`, `"a\u0000"`, `"ab"`, `"b"`, `"é"`, `"true"`, `"a` + strings.Repeat("z", 300) + `"`,
	`"a` + strings.Repeat("z", 30) + `"`, `"2019-11-05"`, `"2020-01-01T00:00:00.000Z"`, `"2020-01-02T23:59:59.999Z"`,
	`"CAFE\u0301 Ab"`, `"ΟΔΟΣ 5%_"`, `"` + strings.Repeat("y", 300) + `É"`,
	`"a` + strings.Repeat("z", 125) + `"`, `"a` + strings.Repeat("z", 126) + `"`, `"a` + strings.Repeat("z", 200) + `b"`,
}

// modelParts has the operands of $icontains.
var modelParts = []string{`""`, `"A"`, `"aB"`, `" b"`, `"\""`, `"\u0000"`, `"é"`, `"E\u0301"`, `"e"`, `"fé a"`, `"δος"`, `"%"`, `"a_"`, `"1"`, `"RU"`, `"zZ"`}

// The attributes of the model. The index has nothing of the last one. Some nodes have a.m0 both as an attribute and as a member.
var modelNames = []string{"a", "b", "rare", "x.y", "a.m0", "stardust/tags", "object-store/note"}

// queriedNames also has members that are no attribute's name.
var queriedNames = append([]string{"b.m0", "b.m1", "stardust/tags.m0", "object-store/note.m0"}, modelNames...)

// findModel makes random edits and queries.
type findModel struct {
	*rand.Rand
	t       *testing.T
	seed    uint64
	seconds atomic.Int64 // the clock, which stands still between commits
}

func newFindModel(t *testing.T, seed uint64) *findModel {
	return &findModel{Rand: rand.New(rand.NewPCG(seed, 0)), t: t, seed: seed}
}

func (m *findModel) now() time.Time { return time.Unix(1_800_000_000+m.seconds.Load(), 0) }

func (m *findModel) open(file string) *stardust.DB {
	db, _ := openAt(m.t, file, &stardust.Options{Now: m.now})
	return db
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
	case depth == 2 && m.IntN(100) == 0: // too many elements for their index
		return "[" + strings.Repeat("2,", 64) + m.value(1) + "]"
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
		if m.IntN(3) > 0 && (name != "rare" && name != "a.m0" || m.IntN(10) == 0) {
			members = append(members, fmt.Sprintf("%q:%s", name, m.value(2)))
		}
	}
	if m.IntN(3) == 0 {
		mode, year := pick(m, "", `"mode":"0644",`), pick(m, 1960, 2020, 2021, 2099)
		members = append(members, fmt.Sprintf(`"stardust/file":{%s"mtime":"%d-01-01T00:00:00.5Z"}`, mode, year))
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
	switch m.IntN(13) {
	case 0:
		return fmt.Sprintf(`{%q:%s}`, pick(m, "$gt", "$gte", "$lt", "$lte"), bound())
	case 1:
		return fmt.Sprintf(`{%q:%s,%q:%s}`, pick(m, "$gt", "$gte"), bound(), pick(m, "$lt", "$lte"), bound())
	case 2:
		return fmt.Sprintf(`{%q:[%s]}`, pick(m, "$in", "$in", "$nin"), m.list(8, func(int) string { return m.value(1) }))
	case 3:
		return fmt.Sprintf(`{"$exists":%t}`, m.IntN(2) == 0)
	case 4:
		if depth > 0 {
			return `{"m0":` + m.condition(depth-1) + `}`
		}
	case 5:
		return `{"$ne":` + m.value(1) + `}`
	case 6:
		return `{"$all":[` + m.list(2, func(int) string { return m.value(1) }) + `]}`
	case 7:
		return fmt.Sprintf(`{"$or":[{"m0":%s},{"m1":%s}]}`, m.value(0), m.value(0))
	case 8:
		return `{"$eq":` + m.value(2) + `}`
	case 9, 10:
		return `{"$icontains":` + pick(m, modelParts...) + pick(m, "", "", `,"$ne":`+m.value(0), `,"$lt":`+bound()) + `}`
	}
	return m.value(1)
}

// filter returns JSON.
func (m *findModel) filter(depth int) string {
	names := m.Perm(len(queriedNames))
	var clauses []string
	for i := range pick(m, 0, 1, 1, 1, 1, 2, 2) {
		clause := fmt.Sprintf("%q:%s", queriedNames[names[i]], m.condition(1))
		if i == 0 && depth > 0 && m.IntN(4) == 0 {
			clause = fmt.Sprintf("%q:[%s,%s]", pick(m, "$or", "$or", "$and"), m.filter(depth-1), m.filter(depth-1))
		}
		clauses = append(clauses, clause)
	}
	return "{" + strings.Join(clauses, ",") + "}"
}

// typedConditions pairs what a person types with the filter that means the same for modelScalars.
var typedConditions = [][2]string{
	{`rare!=null`, `{"rare":{"$exists":true,"$ne":null}}`},
	{`a!=1`, `{"a":{"$nin":[1,"1"]}}`},
	{`a = a b or b=0,25`, `{"$or":[{"a":"a b"},{"b":0.25}]}`},
	{`b<=1.1.2020 and a>'a'`, `{"b":{"$in":["2019-11-05","2020-01-01T00:00:00.000Z"]},"a":{"$gt":"a"}}`},
	{`x.y!=2020-01-02`, `{"x.y":{"$ne":"2020-01-02T23:59:59.999Z"}}`},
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
			ok(m.t, b.Patch(n.path, m.attributes(), nil))
		}
	}
}

// commit makes one revision of random edits.
func (m *findModel) commit(tree stardust.Tree, count int) {
	m.seconds.Add(1)
	nodes := scan(m.t, tree, "/")
	ok(m.t, errorOf(tree.Transact(func(b *stardust.Batch) error {
		m.edit(b, nodes, count)
		return nil
	})))
}

func (m *findModel) options(nodes []scanned) (o stardust.FindOptions) {
	if m.IntN(2) == 0 {
		o.OrderBy = pick(m, "", "-") + pick(m, pick(m, queriedNames...), pick(m, "$name", "$size", "$modified"))
	}
	switch m.IntN(16) {
	case 0:
		o.Name = "f1*"
	case 1:
		o.Kind = pick(m, "file", "directory")
	case 2:
		o.MinSize = new(int64(2))
	case 3:
		o.Digest = pick(m, nodes...).record.Digest.String()[:pick(m, 8, 64)]
	case 4:
		o.IName, o.MaxSize = "F*[12]", new(int64(1))
	case 5, 6:
		newest := slices.MaxFunc(nodes, func(a, b scanned) int { return cmp.Compare(a.record.Revision, b.record.Revision) })
		o.Since = pick(m, newest.record.Revision-1, pick(m, nodes...).record.Revision)
	}
	o.Limit = pick(m, 0, 0, 1, 7, 100)
	if m.IntN(4) == 0 {
		o.Select = modelNames[m.IntN(2):pick(m, 1, 2, 5)]
	}
	return o
}

// modelQuery is a query for a count, for facets and for matches.
type modelQuery struct {
	top, facet    string
	filter, meant map[string]any // meant includes the typed conditions
	options       stardust.FindOptions
}

func (m *findModel) query(nodes []scanned) modelQuery {
	text := strings.ReplaceAll(m.filter(2), "null", "false") // which only a stored value may be
	q := modelQuery{filter: decodeJSON[map[string]any](m.t, text)}
	q.top, q.options, q.meant = pick(m, "/", "/", path.Dir(pick(m, nodes...).path), pick(m, nodes...).path), m.options(nodes), q.filter
	if m.IntN(6) == 0 {
		typed := pick(m, typedConditions...)
		q.options.Where, q.options.FrontEnd.Zone = typed[:1], time.UTC
		q.meant = decodeJSON[map[string]any](m.t, `{"$and":[`+text+","+typed[1]+"]}")
	}
	q.facet = pick(m, queriedNames...)
	return q
}

// compare runs random queries, and returns how many matches there were.
func (m *findModel) compare(what string, in finder, queries int) (total int) {
	m.t.Helper()
	nodes := scan(m.t, in, "/")
	for range queries {
		q := m.query(nodes)
		if _, isBatch := in.(*stardust.Batch); isBatch { // a scan cannot tell which nodes the batch has edited
			q.options.Since = 0
		}
		total += m.check(what, in, &q, expectedMatches(nodes, q.top, q.meant, &q.options))
	}
	return total
}

// check compares a query's answers with its expected matches, and reads them by cursors. It returns how many it has read.
func (m *findModel) check(what string, in finder, q *modelQuery, want []scanned) int {
	m.t.Helper()
	o := q.options
	count, errCount := in.Count(q.top, q.filter, &o)
	facets, err := in.Facets(q.facet, q.top, q.filter, &o)
	ok(m.t, errCount, err)
	wantFacets := expectedFacets(want, q.facet)
	if count != int64(len(want)) || !slices.Equal(facets, wantFacets[:min(len(wantFacets), cmp.Or(o.Limit, stardust.MaxFacets))]) {
		m.t.Fatalf("seed %d: %s: %+v: %d matches, with %v; a scan has %d, with %v", m.seed, what, *q, count, facets, len(want), wantFacets)
	}
	if o.Limit > 0 { // three pages are enough
		want = want[:min(len(want), 3*o.Limit)]
	}
	got := m.pages(in, q.top, q.filter, o, 3)
	for i := range max(len(got), len(want)) {
		if i == len(got) || i == len(want) || got[i].path != want[i].path || got[i].record != want[i].record ||
			!got[i].modified.Equal(want[i].modified) || !sameValue(got[i].attributes, want[i].selected(o.Select)) {
			m.t.Fatalf("seed %d: %s: %+v: match %d of %d is %v; a scan has %d, and %v",
				m.seed, what, *q, i, len(got), got[i:min(i+1, len(got))], len(want), want[i:min(i+1, len(want))])
		}
	}
	return len(got)
}

func (m *findModel) pages(in finder, top string, filter map[string]any, o stardust.FindOptions, most int) (found []scanned) {
	for page := 1; page <= most; page++ {
		for match, err := range in.Find(top, filter, &o) {
			ok(m.t, err)
			found = append(found, scanned{match.Path, match.Record, writtenAttributes(m.t, match.Attributes), match.Modified})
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
	for transaction, err := range db.Tree().Commits(1) {
		ok(m.t, err)
		revisions = append(revisions, transaction.ID)
	}
	past, err := db.KeptFrom(pick(m, pick(m, revisions...), revisions[max(len(revisions)-2, 0)]))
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

// diverge commits to the file and to a clone of it, and replays the file's commits after the clone's.
func (m *findModel) diverge(db *stardust.DB, file string) {
	other := fmt.Sprint(file, m.Uint32())
	ok(m.t, errorOf(bucketdb.CloneFile(m.t.Context(), db, other, nil)))
	clone := m.open(other)
	m.compareEverywhere("in a clone", clone)
	m.commit(clone.Tree(), 10)
	m.commit(db.Tree(), 10)
	ok(m.t, db.Close(), errorOf(bucketdb.ReplayFile(m.t.Context(), file, clone, nil)), clone.Close())
}

// TestChildEditsUntilItDies dies at a change of the disk that its seed chooses.
func TestChildEditsUntilItDies(t *testing.T) {
	args := kit.ChildArgs(t)
	seed, err := strconv.ParseUint(args[1], 10, 64)
	ok(t, err)
	m, options := newFindModel(t, seed), new(stardust.Options)
	var changesLeft atomic.Int64
	changesLeft.Store(1 + m.Int64N(80))
	access.SetHook(options, func(_ container.Op, do func() error) error {
		if changesLeft.Add(-1) == 0 {
			os.Exit(diedAsPlanned)
		}
		return do()
	})
	_, tree := openAt(t, args[0], options)
	for {
		m.commit(tree, 5)
	}
}

const diedAsPlanned = 9

func (m *findModel) editInAChildThatDies(file string) {
	child := kit.Child(m.t, "TestChildEditsUntilItDies", file, fmt.Sprint(m.Uint32()))
	output, _ := child.CombinedOutput()
	if child.ProcessState.ExitCode() != diedAsPlanned {
		m.t.Fatalf("seed %d: the child says %s", m.seed, output)
	}
}

// eraseSomething erases a random node. An erase refuses a path from which a present node has moved away, since that
// node would go too. Another path is then tried.
func (m *findModel) eraseSomething(db *stardust.DB) {
	nodes := scan(m.t, db.Tree(), "/")
	for range nodes {
		_, err := kit.Purged(db.Erase(m.t.Context(), pick(m, nodes...).path, nil))
		if err == nil || !strings.Contains(err.Error(), "purge its present path too") {
			ok(m.t, err)
			return
		}
	}
	m.t.Fatalf("seed %d: every erase was refused", m.seed)
}

// modelSteps is the number of steps that upset knows.
const modelSteps = 9

// upset does something to a database that no query may notice, and returns the database to go on with.
func (m *findModel) upset(step int, db *stardust.DB, file string) *stardust.DB {
	t := m.t
	reopenAfter := func(statements string) {
		ok(t, db.Close())
		runSQL(t, file, statements)
		db = m.open(file)
	}
	forgetOrErase := func(erases bool) {
		if erases {
			m.eraseSomething(db)
		} else {
			ok(t, errorOf(db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 2})))
		}
	}
	switch step {
	case 0, 1:
		forgetOrErase(step == 1)
	case 2:
		ok(t, errorOf(db.Compact(t.Context(), nil)))
	case 3:
		m.diverge(db, file)
		db = m.open(file)
	case 4:
		reopenAfter(dropIndexes)
	case 5, 6: // without the indexes, until a compaction builds them
		abandonIndexes(t, db)
		reopenAfter("")
		m.commit(db.Tree(), pick(m, 2, 3, 30))
		wantIndexes(t, db, false)
		m.compareEverywhere("without indexes", db)
		forgetOrErase(step == 6)
		ok(t, errorOf(db.Compact(t.Context(), nil)))
	case 7:
		ok(t, db.Close())
		runSQL(t, file, pick(m, "", dropIndexes))
		m.editInAChildThatDies(file)
		db = m.open(file)
	case 8:
		store, replicaFile := memory.New(nil), fmt.Sprint(file, m.Uint32())
		ok(t, errorOf(bucketdb.Push(t.Context(), db, store, nil)), errorOf(bucketdb.Clone(t.Context(), store, replicaFile, nil)))
		replica := m.open(replicaFile)
		for _, erases := range []bool{false, true} {
			m.commit(db.Tree(), 20)
			forgetOrErase(erases)
			ok(t, errorOf(bucketdb.Push(t.Context(), db, store, nil)), errorOf(bucketdb.Pull(t.Context(), replica, store, nil)))
			wantIndexes(t, replica, true)
			wantSound(t, replica)
		}
		m.compare("in a replica that has pulled an erase", replica.Tree(), 6)
	}
	return db
}

func TestQueriesFindWhatAScanFinds(t *testing.T) {
	t.Parallel()
	kit.EachSeed(t, need.Seeds(t, 1, 150), func(t *testing.T, seed uint64) {
		m, file := newFindModel(t, seed), newPath(t)
		db := m.open(file)
		m.commit(db.Tree(), 700) // more than a lookup takes at once, so that streams run and are replaced
		total := 0
		for _, step := range m.Perm(modelSteps) {
			m.commit(db.Tree(), pick(m, 4, 40))
			wantIndexes(t, db, true)
			db = m.upset(step, db, file)
			total += m.compareEverywhere(fmt.Sprint("after step ", step), db)
			wantSound(t, db)
		}
		if total < 500 {
			t.Fatalf("seed %d: the queries had only %d matches", seed, total)
		}
	})
}

func TestPlantedQueryBugsAreCaught(t *testing.T) {
	need.Long(t)
	const order, values = "../../internal/db/query/attribute_order.go", "../../internal/db/query/indexed_values.go"
	for name, bug := range map[string]plant.Bug{
		"a cursor skips ties":      {File: order, Right: "terms.Contains(term)", Wrong: "false"},
		"the past lacks old rows":  {File: values, Right: "ChangedEntities(s.revision,", Wrong: "ChangedEntities(s.revision+1000,"},
		"a cut key decides":        {File: "../../internal/db/query/value_list.go", Right: "valuekey.IsCut(key), ", Wrong: ""},
		"an edit keeps its entry":  {File: values, Right: "x.unlisted.has(entity) || t.isEdited(entity)", Wrong: "x.unlisted.has(entity)"},
		"a later edit is unlisted": {File: "../../internal/db/commit/overlay.go", Right: "o.values.add(e)", Wrong: ""},
	} {
		t.Run(name, func(t *testing.T) { bug.Check(t, "TestQueriesFindWhatAScanFinds") })
	}
}
