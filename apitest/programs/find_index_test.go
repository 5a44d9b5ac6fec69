package programs

import (
	"bytes"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// dropIndexes leaves a file without its indexes.
const dropIndexes = `DROP TABLE term; DROP INDEX payload_size; DELETE FROM setting WHERE name = CAST('indexes' AS BLOB);`

// abandonIndexes does to an open database what damage in its indexes does: they fall behind until a compaction.
func abandonIndexes(t *testing.T, db *stardust.DB) {
	t.Helper()
	ok(t, access.Engine(db).Catalog.Write(t.Context(), func(tx *catalog.Tx) error { return tx.SetSetting("indexes", fmt.Sprint(int64(math.MaxInt64))) }))
}

// runSQL changes the tables of a closed file.
func runSQL(t *testing.T, file, statements string) {
	t.Helper()
	c, err := container.Open(file, container.Options{})
	ok(t, err)
	conn, err := sqlite3.Open(c.DSN())
	ok(t, err)
	ok(t, conn.Exec(`PRAGMA secure_delete = ON;`+statements), conn.Close(), c.Close())
}

func wantIndexes(t *testing.T, db *stardust.DB, want bool) {
	t.Helper()
	info, err := db.Info()
	if ok(t, err); info.AttributeIndex != want || info.ElementIndex != want {
		t.Fatalf("the file has its indexes: %t and %t, want %t", info.AttributeIndex, info.ElementIndex, want)
	}
}

func wantCount(t *testing.T, in finder, filter stardust.Filter, want int64) {
	t.Helper()
	got, err := in.Count("/", filter, nil)
	if got != want || err != nil {
		t.Errorf("%v: counted %d, %v; want %d", filter, got, err, want)
	}
}

// labelledFile returns a closed file with so many labelled files, after some SQL.
func labelledFile(t *testing.T, files int, title, statements string) string {
	file := newPath(t)
	db, tree := openAt(t, file, nil)
	putAll(t, tree, manyFiles(files, func(i int) string { return fmt.Sprintf(`n %d, labels [all secret%[1]d], a %q, b %[2]q`, i, title) })...)
	ok(t, db.Close())
	runSQL(t, file, statements)
	return file
}

func TestAFileGetsItsIndexesFromAWriterAndNotFromAReader(t *testing.T) {
	t.Parallel()
	file := labelledFile(t, 2, "", dropIndexes)
	for _, readOnly := range []bool{true, false} {
		db, tree := openAt(t, file, &stardust.Options{ReadOnly: readOnly})
		wantIndexes(t, db, !readOnly)
		wantFound(t, tree, stardust.Filter{"n": 1, "labels": "all"}, nil, "/files/00001")
		wantSound(t, db)
		ok(t, db.Close())
	}
}

func TestAForgetKeepsTheIndexAndCostsWhatHasChanged(t *testing.T) {
	t.Parallel()
	const files = 3000
	db, tree := openAt(t, labelledFile(t, files, "", ""), nil)
	putAll(t, tree, "/files/00001", "labels [new]")
	ok(t, errorOf(db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1})))
	access.SQLiteSteps(db)
	ok(t, errorOf(tree.Mkdir("/after", nil)))
	wantFound(t, tree, stardust.Filter{"labels": "new"}, nil, "/files/00001")
	wantCount(t, tree, stardust.Filter{"labels": "all"}, files-1)
	if steps := access.SQLiteSteps(db); steps > files {
		t.Errorf("a write and two queries took %d of SQLite's steps", steps)
	}
	wantSound(t, db)
}

func TestADotReachesIntoAnObject(t *testing.T) {
	t.Parallel()
	db, tree := openAt(t, newPath(t), nil)
	putAll(t, tree, "/a", "metrics {loss 0.9}", "/b", "metrics {loss 0.1}", "/c", `"metrics.loss" 0.5, metrics {loss 0}`, "/d", "metrics [{loss 0.2} {loss 0.9}]")
	wantFound(t, tree, nil, &stardust.FindOptions{OrderBy: "metrics.loss"}, "/b /c /a /d")
	wantFound(t, tree, stardust.Filter{"metrics.loss": stardust.Filter{"$lt": 0.3}}, nil, "/b /d")
	wantFound(t, tree, nil, &stardust.FindOptions{Where: []string{"metrics.loss=0,9"}}, "/a /d")
	wantFound(t, tree, stardust.Filter{"metrics": stardust.Filter{"loss": 0}}, nil, "/c")
	putAll(t, tree, "/c", "metrics {loss 0.5}") // the attribute and the member now have the same term
	wantFound(t, tree, nil, &stardust.FindOptions{OrderBy: "metrics.loss"}, "/b /c /a /d")
	putAll(t, tree, "/c", "metrics none")
	wantCount(t, tree, stardust.Filter{"metrics.loss": 0.5}, 1)
	wantSound(t, db)
	facets, err := tree.Facets("metrics.loss", "/", nil, nil)
	if got := fmt.Sprint(facets, err); got != "[{0.9 2} {0.1 1} {0.2 1} {0.5 1}] <nil>" {
		t.Error(got)
	}
}

// The files are so many that a count takes the index.
func TestACountByADotFollowsTheWayThatCountsInEachFile(t *testing.T) {
	t.Parallel()
	const files = 500
	for _, c := range []struct{ usual, twofold string }{
		{"a {b {c 1}}", `"a.b.c" 2, a {b {c 1}}`},
		{"a {b {c 1}}", `"a.b" {c 2}, a {b {c 1}}`},
		{"a {b {c 1}}", `a {"b.c" 2, b {c 1}}`},
		{"a [{b {c 1}}]", `a [{"b.c" 2, b {c 1}}]`},
		{`"a.b.c" 1`, `"a.b.c" 2, a {b {c 1}}`},
	} {
		_, tree := openAt(t, newPath(t), nil)
		putAll(t, tree, manyFiles(files, func(int) string { return c.usual })...)
		wantCount(t, tree, stardust.Filter{"a.b.c": 1}, files)
		putAll(t, tree, "/twofold", c.twofold)
		wantCount(t, tree, stardust.Filter{"a.b.c": 1}, files)
		facets, err := tree.Facets("a.b.c", "/", nil, nil)
		if got := fmt.Sprint(facets, err); got != "[{1 500} {2 1}] <nil>" {
			t.Errorf("%s: %s", c.twofold, got)
		}
	}
}

func TestAnEraseLeavesNoValueInAnIndex(t *testing.T) {
	t.Parallel()
	for _, isAbandoned := range []bool{false, true} {
		file := labelledFile(t, 2000, "secret", "")
		db, tree := openAt(t, file, nil)
		putAll(t, tree, "/other", "a public, labels [open]")
		if isAbandoned {
			abandonIndexes(t, db)
		}
		putAll(t, tree, "/files/00001", "a secret-too, labels [secret-too]")
		ok(t, errorOf(db.Erase(t.Context(), "/files", nil)))
		wantFound(t, tree, stardust.Filter{"a": stardust.Filter{"$gt": ""}}, nil, "/other")
		ok(t, db.Close())
		stored, err := os.ReadFile(file)
		ok(t, err)
		if bytes.Contains(stored, []byte("secret")) || !bytes.Contains(stored, []byte("dpublic")) || !bytes.Contains(stored, []byte("labels\x01dopen")) {
			t.Error("the file has an erased value, or lacks the term of another")
		}
	}
}

func TestDamageToTheIndexLosesNothing(t *testing.T) {
	t.Parallel()
	for name, statements := range map[string]string{"a wrong row": `INSERT INTO term VALUES(CAST(char(6) || 'labels' || char(1) || 'dwrong' AS BLOB), 3, x'')`, "a page": ""} {
		file := labelledFile(t, 500, "", statements)
		if statements == "" {
			stored, err := os.ReadFile(file)
			stored = bytes.ReplaceAll(stored, []byte("labels\x01dsecret7"), []byte("labels\x01dsecret8"))
			ok(t, err, os.WriteFile(file, bytes.ReplaceAll(stored, []byte("\x01ncR1"), []byte("\x01ncR2")), 0o600))
		}
		db, tree := openAt(t, file, &stardust.Options{Logger: slog.New(slog.DiscardHandler)})
		wantFound(t, tree, stardust.Filter{"labels": "wrong"}, nil, "")
		wantCount(t, tree, stardust.Filter{"labels": "secret7"}, 1)
		wantFound(t, tree, stardust.Filter{"n": stardust.Filter{"$gte": 10}}, &stardust.FindOptions{OrderBy: "n", Limit: 2}, "/files/00010 /files/00011")
		putAll(t, tree, "/new", "labels [secret7]")
		wantFound(t, tree, stardust.Filter{"labels": "secret7"}, nil, "/files/00007 /new")
		wantCount(t, tree, stardust.Filter{"labels": "secret7"}, 2)
		report, _ := db.Check(t.Context(), nil)
		if len(report.Problems) == 0 {
			t.Errorf("%s: the check finds nothing", name)
		}
		ok(t, db.Close(), errorOf(stardust.Repair(t.Context(), file, nil)))
		db, tree = openAt(t, file, nil)
		wantIndexes(t, db, true)
		wantCount(t, tree, stardust.Filter{"labels": stardust.Filter{"$in": []string{"all", "secret7"}}}, 501)
		wantSound(t, db)
	}
}

// largeOlderFile returns a file without indexes or free pages, whose index of terms takes more than a megabyte.
func largeOlderFile(t *testing.T) string {
	file := newPath(t)
	db, tree := openAt(t, file, nil)
	putAll(t, tree, manyFiles(8000, func(i int) string {
		return fmt.Sprintf(`labels [all], a "%d%s", b "%[1]d%[2]s"`, i, strings.Repeat("x", 120))
	})...)
	ok(t, db.Close())
	runSQL(t, file, dropIndexes+`VACUUM;`)
	db, _ = openAt(t, file, &stardust.Options{ReadOnly: true})
	ok(t, db.Backup(t.Context(), file+"2", nil), db.Close())
	return file + "2"
}

// writeInTwoSessions makes small writes, all of which must succeed, to a file that cannot get its indexes. It checks
// that the log names the cause once.
func writeInTwoSessions(t *testing.T, file string, options stardust.Options, cause string) {
	t.Helper()
	var log bytes.Buffer
	options.Logger = slog.New(slog.NewTextHandler(&log, nil))
	for session := range 2 {
		db, tree := openAt(t, file, &options)
		for i := range 10 {
			putAll(t, tree, fmt.Sprint("/new", session, i), "labels [new]")
		}
		wantIndexes(t, db, false)
		wantCount(t, tree, stardust.Filter{"labels": "new"}, int64(10+10*session))
		ok(t, tree.Delete(fmt.Sprintf("/files/%05d", session), nil), db.Close())
	}
	if strings.Count(log.String(), "queries are slower") != 1 || !strings.Contains(log.String(), cause) {
		t.Errorf("the log should say %q once:\n%s", cause, &log)
	}
}

func TestAnIndexThatExceedsAQuotaGivesItsSpaceBack(t *testing.T) {
	t.Parallel()
	file := largeOlderFile(t)
	before, err := os.Stat(file)
	ok(t, err)
	var options stardust.Options
	var refusals atomic.Int64
	access.SetHook(&options, func(op container.Op, do func() error) error {
		if op.Kind == container.OpWrite && !op.WAL && op.Offset+int64(len(op.Data[0])) > before.Size()+1<<20 {
			refusals.Add(1)
			return syscall.ENOSPC
		}
		return do()
	})
	writeInTwoSessions(t, file, options, "disk is full")
	after, err := os.Stat(file)
	ok(t, err)
	if refusals.Load() != 1 || after.Size() > before.Size()+512<<10 {
		t.Errorf("after %d attempts the file has grown from %d to %d bytes", refusals.Load(), before.Size(), after.Size())
	}
	db, _ := openAt(t, file, nil)
	ok(t, errorOf(db.Compact(t.Context(), nil)))
	wantIndexes(t, db, true)
}

// checkThatTheTablesCanBeSorted builds the indexes and rewrites the tables, with the given temporary directory.
func checkThatTheTablesCanBeSorted(t *testing.T, temporaryDir string) {
	file := largeOlderFile(t)
	t.Setenv("SQLITE_TMPDIR", temporaryDir)
	db, _ := openAt(t, file, nil)
	wantIndexes(t, db, true)
	ok(t, errorOf(db.Erase(t.Context(), "/files/00001", nil)))
	wantSound(t, db)
}

func TestAnIndexAndAnEraseNeedNoTemporaryDirectory(t *testing.T) {
	need.NoRace(t)
	checkThatTheTablesCanBeSorted(t, filepath.Join(t.TempDir(), "missing"))
}
