package apitest

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/db/retain"
	"github.com/stardustdb/stardust/internal/history/reads"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// TestTransactionsPageWithoutGapsOrRepeats uses commits of very different sizes.
func TestTransactionsPageWithoutGapsOrRepeats(t *testing.T) {
	db := openInRole(t, filepath.Join(need.FastDir(t), "db"), withObjects())
	var want []int64
	for i := range 200 {
		nodes := 1
		if i%40 == 3 {
			nodes = 3000
		}
		var request strings.Builder
		for n := range nodes {
			fmt.Fprintf(&request, "{name n%d-%d}", i, n)
		}
		want = append(want, create(t, db, "["+request.String()+"]")[0].Revision)
	}
	for _, from := range []int64{-5, 0, 1, want[50], want[50] + 1, want[199], want[199] + 1} {
		var rest []int64
		for _, id := range want {
			if id >= from {
				rest = append(rest, id)
			}
		}
		var got []int64
		for transaction, err := range db.Tree().Commits(from) {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, transaction.ID)
		}
		if fmt.Sprint(got) != fmt.Sprint(rest) {
			t.Errorf("from %d: %d transactions, want %d", from, len(got), len(rest))
		}
	}
}

// TestAnEntityIsNoRevisionButShowsTheStateBefore reads as of an id that belongs to a node.
func TestAnEntityIsNoRevisionButShowsTheStateBefore(t *testing.T) {
	need.Also32Bit(t)
	db := open(t)
	create(t, db, `[{name a}]`)          // entity 1, revision 2
	create(t, db, `[{name b} {name c}]`) // entities 3 and 4, revision 5
	for revision, want := range map[int64]string{
		0: `[]`, 1: `[]`, 2: `a`, 3: `a`, 4: `a`, 5: `a b c`,
	} {
		snapshot, err := db.AsOf(revision)
		if err != nil {
			t.Fatal(err)
		}
		var names []string
		for r, err := range snapshot.Tree().Children(0) {
			if err != nil {
				t.Fatal(err)
			}
			names = append(names, r.Name)
		}
		got := strings.Join(names, " ")
		if got == "" {
			got = "[]"
		}
		if got != want {
			t.Errorf("as of %d: %s, want %s", revision, got, want)
		}
	}
	for revision, status := range map[int64]stardust.Status{
		-1: stardust.StatusInvalidArgument, 6: stardust.StatusNotFound, 1<<63 - 1: stardust.StatusNotFound,
	} {
		if _, err := db.AsOf(revision); statusOf(err) != status {
			t.Errorf("as of %d: %v", revision, err)
		}
	}
}

func TestACommitNamesItsOwnAuthorAlone(t *testing.T) {
	t.Parallel()
	db, err := stardust.Open(filepath.Join(t.TempDir(), "db"), &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = db.Close() }()
	put := func(author, path string) int64 {
		record, err := db.Tree().WithContext(stardust.WithAuthor(t.Context(), author)).Put(path, strings.NewReader(path), nil)
		if err != nil {
			t.Fatal(err)
		}
		return record.Revision
	}
	want := make(map[int64]string)
	var last int64
	for i, author := range []string{"ann", "ann", `"Zoë" <z>`, ""} {
		last = put(author, string(rune('a'+i)))
		want[last] = author
	}
	put("bob", "a")
	if now, err := db.Snapshot(); err != nil || now.Revision() != last {
		t.Errorf("a write that changed nothing made a commit: %v", err)
	}
	check := func(forgotten bool) {
		for tx, err := range db.Tree().Commits(0) {
			name, failed := (*core.DB)(db).RevisionAuthor(tx.ID)
			if err != nil || failed != nil || name != tx.Author() || name != want[tx.ID] && (!forgotten || name != "") {
				t.Errorf("revision %d is by %q and %q, want %q: %v, %v", tx.ID, name, tx.Author(), want[tx.ID], err, failed)
			}
		}
	}
	check(false)
	if _, err := db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1}); err != nil {
		t.Fatal(err)
	}
	check(true)
}

// historiesBeneath adds the versions of every path that ever existed under the given one.
func historiesBeneath(t *testing.T, h nodes.PathHistory, base string, into map[string][]nodes.PathVersion) {
	t.Helper()
	last := ""
	for child, err := range h.Children("") {
		if err != nil || child.Name <= last {
			t.Fatalf("in %q, %q after %q: %v", base, child.Name, last, err)
		}
		last = child.Name
		into[path.Join(base, last)] = child.Versions()
		historiesBeneath(t, child, path.Join(base, last), into)
	}
}

// comparePathHistories checks the histories of all paths against the tree at each revision.
func comparePathHistories(t *testing.T, db *stardust.DB) {
	t.Helper()
	top, err := nodes.HistoryOfPath(db.Tree(), 0, "")
	if err != nil {
		t.Fatal(err)
	}
	histories := make(map[string][]nodes.PathVersion)
	historiesBeneath(t, top, "", histories)
	shown := make(map[nodes.PathVersion]bool)
	for transaction, err := range db.Tree().Commits(0) {
		if err != nil {
			t.Fatal(err)
		}
		if transaction.Forgotten {
			continue
		}
		at := transaction.ID
		then, err := db.AsOf(at)
		if err != nil {
			t.Fatal(err)
		}
		got, want := map[string]stardust.Record{"": {Kind: stardust.KindDirectory}}, map[string]stardust.Record{}
		for entry, err := range then.Tree().Walk("/") {
			if err != nil {
				t.Fatal(err)
			}
			want[entry.Path] = entry.Record
		}
		for path, versions := range histories {
			for _, v := range versions {
				if v.Since <= at && (v.Until == 0 || at < v.Until) {
					got[path], shown[v] = v.Record, true
				}
			}
		}
		if !maps.Equal(got, want) {
			t.Fatalf("at revision %d histories have\n%v\nand the tree\n%v", at, got, want)
		}
	}
	for path, versions := range histories {
		if slices.ContainsFunc(versions, func(v nodes.PathVersion) bool { return !shown[v] }) {
			t.Errorf("%s has a version that no revision shows: %v", path, versions)
		}
		if one, err := top.Resolve(path); err != nil || !slices.Equal(one.Versions(), versions) {
			t.Errorf("%s by itself: %v, %v; listed: %v", path, one.Versions(), err, versions)
		}
	}
}

func TestPathHistoriesAreWhatEachRevisionShows(t *testing.T) {
	need.Also32Bit(t)
	for seed := range uint64(3) {
		db := openInRole(t, filepath.Join(need.FastDir(t), "db"), withObjects())
		tree, random := db.Tree(), rand.New(rand.NewPCG(seed, 0))
		name := func() string { return string(rune('a' + random.IntN(3))) }
		randomPath := func() string { return path.Join([]string{name(), name(), name()}[random.IntN(3):]...) }
		for step := range 150 {
			node, err := nodes.Resolve(tree, randomPath())
			into, _ := nodes.Resolve(tree, name()) // or else the root
			switch {
			case err != nil || step%4 == 0:
				node, err = tree.Put(randomPath(), strings.NewReader(fmt.Sprint(step)), &stardust.PutOptions{Parents: true})
			case step%4 == 1:
				err = tree.RemoveAll(node.Entity)
			default:
				_, err = tree.Move(node.Entity, into.Entity, name(), 0, true)
			}
			if err == nil && step%8 == 0 {
				err = db.SetTag(t.Context(), fmt.Sprint("step", step), node.Revision)
			}
			if err != nil && !errors.Is(err, stardust.StatusInvalidArgument) && !errors.Is(err, stardust.StatusConflict) {
				t.Fatal(err)
			}
		}
		comparePathHistories(t, db)
		if _, err := db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 5}); err != nil {
			t.Fatal(err)
		}
		comparePathHistories(t, db)
	}
}

func TestPagesOfHistoriesMergeEveryDirectoryThatHadThePath(t *testing.T) {
	db := open(t)
	empty := upload(t, db, nil)
	for _, step := range []int{3, 1, 2} {
		nodes := []stardust.NewNode{{Name: "d"}}
		for i := range 300 {
			nodes = append(nodes, stardust.NewNode{Name: fmt.Sprintf("%04d", i*step), Under: 1, Digest: &empty})
		}
		made, err := db.Tree().Create(nodes...)
		if err == nil {
			err = db.Tree().RemoveAll(made[0].Entity)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	comparePathHistories(t, db)
}

func TestOnlyTransactionsHaveATime(t *testing.T) {
	options, now := withObjects(), time.Unix(1e9, 5)
	options.Now = func() time.Time { return now }
	db := openInRole(t, filepath.Join(t.TempDir(), "db"), options)
	create(t, db, `[{name a}]`)
	now = now.Add(time.Hour)
	made := create(t, db, `[{name b}]`)[0]
	if at, err := (*core.DB)(db).RevisionTime(made.Revision); err != nil || !at.Equal(now) {
		t.Errorf("%v, %v; want %v", at, err, now)
	}
	for _, id := range []int64{-1, 0, made.Entity, made.Revision + 1} {
		if at, err := (*core.DB)(db).RevisionTime(id); !errors.Is(err, stardust.StatusNotFound) {
			t.Errorf("id %d: %v, %v", id, at, err)
		}
	}
}

// TestTagsNameRevisions sets, moves and removes tags, and verifies them in the history,
// in a check and after reopening.
func TestTagsNameRevisions(t *testing.T) {
	need.Also32Bit(t)
	path := filepath.Join(t.TempDir(), "db")
	db := openAt(t, path, withObjects())
	first := create(t, db, `[{name a}]`)[0].Revision
	second := create(t, db, `[{name b}]`)[0].Revision
	for name, revision := range map[string]int64{"one": first, "two": second, "moves": first} {
		if err := db.SetTag(t.Context(), name, revision); err != nil {
			t.Fatal(err)
		}
	}
	if err := db.SetTag(t.Context(), "moves", second); err != nil {
		t.Fatal(err)
	}
	if err := db.RemoveTag(t.Context(), "two"); err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	db = openAt(t, path, withObjects())
	tags, err := db.Tags()
	if err != nil || len(tags) != 2 || tags[0].Name != "moves" || tags[0].Revision != second || tags[1].Revision != first {
		t.Errorf("%+v, %v", tags, err)
	}
	if got, err := (*core.DB)(db).TagRevision("one"); got != first || err != nil {
		t.Errorf("one is %d, %v", got, err)
	}
	if _, err := (*core.DB)(db).TagRevision("two"); statusOf(err) != stardust.StatusNotFound {
		t.Errorf("a removed tag: %v", err)
	}
	if err := db.RemoveTag(t.Context(), "two"); statusOf(err) != stardust.StatusNotFound {
		t.Errorf("removing a removed tag: %v", err)
	}
	var set []string
	for transaction, err := range db.Tree().Commits(0) {
		if err != nil {
			t.Fatal(err)
		}
		set = append(set, reads.TagNames(&transaction)...)
	}
	if len(set) != 5 {
		t.Errorf("the history has %v", set)
	}
	if report, err := db.Check(t.Context(), nil); err != nil || report.Damaged != 0 {
		t.Errorf("%+v, %v", report, err)
	}
	for _, name := range []string{"", "12", "+3", "latest", "-x", "a b", "\xff", strings.Repeat("x", 300), "a\n"} {
		if err := db.SetTag(t.Context(), name, 0); statusOf(err) != stardust.StatusInvalidArgument {
			t.Errorf("tag %q: %v", name, err)
		}
	}
	if err := db.SetTag(t.Context(), "late", 1000); statusOf(err) != stardust.StatusNotFound {
		t.Errorf("a tag of a revision to come: %v", err)
	}
}

// TestARevisionIsFoundByItsTime uses a clock that jumps backward once.
func TestARevisionIsFoundByItsTime(t *testing.T) {
	need.Also32Bit(t)
	day := func(n int) time.Time { return time.Date(2026, 1, n, 0, 0, 0, 0, time.UTC) }
	now := day(1)
	options := withObjects()
	options.Now = func() time.Time { return now }
	db := openInRole(t, filepath.Join(t.TempDir(), "db"), options)
	revisions := make(map[int]int64)
	for _, n := range []int{2, 4, 3, 6} {
		now = day(n)
		revisions[n] = create(t, db, `[{name d`+itoa(int64(n))+`}]`)[0].Revision
	}
	for _, test := range []struct{ at, want int }{{6, 6}, {9, 6}, {5, 4}, {3, 3}, {2, 2}} {
		if got, err := (*core.DB)(db).RevisionAt(day(test.at)); err != nil || got != revisions[test.want] {
			t.Errorf("day %d: %d, %v; want that of day %d, %d", test.at, got, err, test.want, revisions[test.want])
		}
	}
	if _, err := (*core.DB)(db).RevisionAt(day(1)); statusOf(err) != stardust.StatusNotFound {
		t.Errorf("before the first: %v", err)
	}
}

// TestAnImportSaysItsMessage checks that the message is written even if nothing
// changed, and that the index remains usable after a message and a tag.
func TestAnImportSaysItsMessage(t *testing.T) {
	x := newIndexed(t)
	writeFiles(t, x.dir, map[string]string{"a": "a", "gone": "gone"})
	db := x.open(t, later)
	said := func(revision int64) (message string) {
		for transaction, err := range db.Tree().Commits(revision) {
			if err != nil {
				t.Fatal(err)
			}
			message = transaction.Message()
		}
		return message
	}
	report, _ := x.run(t, db, stardust.ImportOptions{Message: "first", Delete: true})
	if got := said(report.Revision); got != "first" {
		t.Errorf("revision %d says %q", report.Revision, got)
	}
	if err := db.SetTag(t.Context(), "nightly", report.Revision); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(x.dir, "gone")); err != nil {
		t.Fatal(err)
	}
	report, read := x.run(t, db, stardust.ImportOptions{Message: "second", Delete: true})
	if got := said(report.Revision); got != "second" || len(read) != 0 || report.Removed != 1 {
		t.Errorf("says %q, read %v, %+v", got, read, report)
	}
	if _, err := fs.Stat(db.Tree().FS(), "gone"); err == nil {
		t.Error("what is gone is there")
	}
}

// graceOfShared is how long a shared file keeps a revision after the next one, whatever a forget asks.
const graceOfShared = time.Second

// clocked opens a database whose clock the test moves.
func clocked(t *testing.T) (*stardust.DB, func(time.Duration) time.Time) {
	t.Helper()
	var seconds atomic.Int64
	seconds.Store(time.Date(2030, 1, 1, 22, 0, 0, 0, time.UTC).Unix())
	options := withObjects()
	options.Now = func() time.Time { return time.Unix(seconds.Load(), 0).UTC() }
	return openInRole(t, filepath.Join(need.FastDir(t), "db"), options), func(d time.Duration) time.Time {
		seconds.Add(int64(d.Seconds()))
		return options.Now()
	}
}

func latest(t *testing.T, db *stardust.DB) int64 {
	t.Helper()
	now, err := db.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	return now.Revision()
}

func kept(t *testing.T, db *stardust.DB, options stardust.ForgetOptions) (revisions []int64) {
	t.Helper()
	report, err := db.Forget(t.Context(), &options)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range report.Revisions {
		if r.Reasons != nil {
			revisions = append(revisions, r.ID)
		}
	}
	return revisions
}

// finishedRun is one of the model's.
type finishedRun struct {
	revision int64
	day      string
}

// keepOf is the model of KeepLast and KeepDaily for some runs, the oldest first.
func keepOf(runs []finishedRun, last, daily int, keep map[int64]bool) {
	days := make(map[string]bool)
	for i, r := range slices.Backward(runs) {
		if newDay := !days[r.day]; len(runs)-i <= last || newDay && len(days) < daily {
			keep[r.revision] = true
		}
		days[r.day] = true
	}
	if len(runs) > 0 && len(days) < daily {
		keep[runs[0].revision] = true
	}
}

// Runs into several destinations take hours, so some cross midnight, and some are cut short.
func TestRetentionCountsFinishedRuns(t *testing.T) {
	cut := errors.New("interrupted")
	for seed := range uint64(12) {
		random := rand.New(rand.NewPCG(seed, 26))
		db, pass := clocked(t)
		runs := make(map[string][]finishedRun) // by destination; "" has all
		for n := range 5 + random.IntN(20) {
			into := []string{"home", "etc", "srv"}[random.IntN(1+int(seed%3))]
			err := (*core.DB)(db).Run(t.Context(), &core.RunOptions{Destinations: []string{into}}, func(ctx context.Context) error {
				for part := range 1 + random.IntN(3) {
					pass(time.Duration(random.IntN(9)) * time.Hour)
					if _, err := db.Tree().WithContext(ctx).Put(fmt.Sprint(into, "/", part), strings.NewReader(fmt.Sprint(n)), &stardust.PutOptions{Parents: true}); err != nil {
						t.Fatal(err)
					}
				}
				return []error{nil, nil, cut}[random.IntN(3)]
			})
			if err == nil {
				done := finishedRun{latest(t, db), pass(0).Format(time.DateOnly)}
				runs[into], runs[""] = append(runs[into], done), append(runs[""], done)
			}
		}
		options := stardust.ForgetOptions{KeepLast: 1 + random.IntN(3), KeepDaily: random.IntN(9)}
		want := map[int64]bool{latest(t, db): true}
		for _, own := range runs {
			keepOf(own, options.KeepLast, options.KeepDaily, want)
		}
		pass(graceOfShared)
		for _, round := range []string{"once", "again"} {
			if got := kept(t, db, options); !slices.Equal(got, slices.Sorted(maps.Keys(want))) {
				t.Fatalf("seed %d, %s: %+v keeps %v, want %v", seed, round, options, got, slices.Sorted(maps.Keys(want)))
			}
		}
		if report, err := db.Check(t.Context(), nil); err != nil || report.Damaged > 0 {
			t.Fatalf("seed %d: %+v, %v", seed, report, err)
		}
	}
}

func numbered(n int, content string) fstest.MapFS {
	files := make(fstest.MapFS)
	for i := range n {
		files[fmt.Sprint(i)] = &fstest.MapFile{Data: []byte(content)}
	}
	return files
}

func runsOf(t *testing.T, db *stardust.DB) (runs []*stardust.Run) {
	t.Helper()
	for transaction, err := range db.Tree().Commits(0) {
		if err != nil {
			t.Fatal(err)
		}
		runs = append(runs, transaction.Run())
	}
	return runs
}

func TestAnImportIsOneRun(t *testing.T) {
	db, _ := clocked(t)
	for range 2 { // the second changes nothing, and so is none
		if _, err := db.Tree().Import(t.Context(), numbered(17_000, "abc"), "/", &stardust.ImportOptions{Source: "/from"}); err != nil {
			t.Fatal(err)
		}
	}
	runs := runsOf(t, db)
	if len(runs) != 2 || runs[0].Finished || runs[0].ID != runs[1].ID {
		t.Fatalf("%d commits, the first of %+v", len(runs), runs[0])
	}
	if r := runs[1]; !r.Finished || r.Commits != 2 || r.Nodes != 17_000 || r.Bytes != 3 || r.Sources[0] != "/from" || r.Destinations[0] != "/" {
		t.Errorf("its last commit says %+v", r)
	}
}

// A commit that shows an import half done must not push out the last whole one.
func TestACommitAfterAnUnfinishedRunDisplacesNoFinishedOne(t *testing.T) {
	db, pass := clocked(t)
	if _, err := db.Tree().Import(t.Context(), numbered(2, "whole"), "/", nil); err != nil {
		t.Fatal(err)
	}
	whole := latest(t, db)
	err := (*core.DB)(db).Run(t.Context(), &core.RunOptions{Destinations: []string{"/"}}, func(ctx context.Context) error {
		_, err := db.Tree().Import(ctx, numbered(1, "half"), "/", nil)
		return errors.Join(err, context.Canceled)
	})
	if !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	create(t, db, "[{name other}]")
	pass(graceOfShared)
	for range 2 {
		if got := kept(t, db, stardust.ForgetOptions{KeepLast: 1}); !slices.Equal(got, []int64{whole, latest(t, db)}) {
			t.Errorf("kept %v; the whole import is %d", got, whole)
		}
	}
	// Running it again finishes it, although nothing is left to do.
	if _, err := db.Tree().Import(t.Context(), numbered(1, "half"), "/", nil); err != nil {
		t.Fatal(err)
	}
	pass(graceOfShared)
	if got := kept(t, db, stardust.ForgetOptions{KeepLast: 1}); !slices.Equal(got, []int64{latest(t, db)}) {
		t.Errorf("after the import has finished, kept %v", got)
	}
}

func TestARunMayHaveAnEarlierTime(t *testing.T) {
	db, _ := clocked(t)
	then := time.Date(2011, 3, 4, 5, 6, 7, 0, time.UTC)
	err := (*core.DB)(db).Run(t.Context(), &core.RunOptions{Time: then}, func(ctx context.Context) error {
		_, err := db.Tree().Import(ctx, numbered(1, "old"), "/", &stardust.ImportOptions{EndsRun: true})
		return err
	})
	if at, failed := (*core.DB)(db).RevisionAt(then); err != nil || failed != nil || at != latest(t, db) || len(runsOf(t, db)) != 1 {
		t.Errorf("revision %d, %v, %v", at, err, failed)
	}
}

func TestGraceKeepsWhatWasJustTheLatest(t *testing.T) {
	db, pass := clocked(t)
	var revisions []int64
	for i, wait := range []time.Duration{time.Hour, time.Hour, time.Second} {
		create(t, db, fmt.Sprintf("[{name n%d}]", i))
		revisions = append(revisions, latest(t, db))
		pass(wait)
	}
	_, err := access.Engine(db).Forget(t.Context(), engine.ForgetOptions{Policy: retain.Policy{Last: 1}, GracePeriod: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	if got := kept(t, db, stardust.ForgetOptions{KeepLast: -1}); !slices.Equal(got, revisions[1:]) {
		t.Errorf("kept %v of %v", got, revisions)
	}
}
