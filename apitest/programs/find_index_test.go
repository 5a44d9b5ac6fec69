package programs

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// These statements leave a file without an index, or with one that has fallen behind.
const (
	dropAttributeIndex = `DROP INDEX attribute_value; DROP INDEX attribute_long_value;`
	dropElementIndex   = `DROP TABLE element; DELETE FROM setting WHERE name = CAST('elements' AS BLOB);`
	emptyElementIndex  = `DELETE FROM element; DELETE FROM setting WHERE name = CAST('elements' AS BLOB);`
	// The commits between these two do not reach the element index.
	saveElementIndex = `CREATE TABLE saved AS SELECT * FROM element;
		CREATE TABLE saved_state AS SELECT * FROM setting WHERE name = CAST('elements' AS BLOB);`
	restoreElementIndex = `DELETE FROM element; INSERT INTO element SELECT * FROM saved; REPLACE INTO setting SELECT * FROM saved_state;
		DROP TABLE saved; DROP TABLE saved_state;`
)

// runSQL changes the tables of a closed file.
func runSQL(t *testing.T, file, statements string) {
	t.Helper()
	c, err := container.Open(file, container.Options{})
	ok(t, err)
	conn, err := sqlite3.Open(c.DSN())
	ok(t, err)
	ok(t, conn.Exec(`PRAGMA secure_delete = ON;`+statements), conn.Close(), c.Close())
}

func indexesOf(t *testing.T, db *stardust.DB) string {
	t.Helper()
	info, err := db.Info()
	ok(t, err)
	return map[[2]bool]string{{}: "none", {true}: "attributes", {false, true}: "elements", {true, true}: "both"}[[2]bool{info.AttributeIndex, info.ElementIndex}]
}

func wantIndexes(t *testing.T, db *stardust.DB, want string) {
	t.Helper()
	if got := indexesOf(t, db); got != want {
		t.Fatalf("the file has the indexes %q, want %q", got, want)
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

func TestAnOlderFileGetsItsIndexesByAWriteAndNotByAQuery(t *testing.T) {
	t.Parallel()
	file := labelledFile(t, 2, "", dropAttributeIndex+dropElementIndex)
	for _, readOnly := range []bool{true, false} {
		db, tree := openAt(t, file, &stardust.Options{ReadOnly: readOnly})
		wantFound(t, tree, stardust.Filter{"n": 1, "labels": "all"}, nil, "/files/00001")
		ok(t, db.Close())
	}
	db, tree := openAt(t, file, nil)
	wantIndexes(t, db, "none")
	putAll(t, tree, "/b", "n 1")
	wantIndexes(t, db, "both")
	wantFound(t, tree, stardust.Filter{"n": 1}, nil, "/b /files/00001")
	wantSound(t, db)
}

func TestOnlyAFileWithElementsGetsTheirIndex(t *testing.T) {
	t.Parallel()
	db, tree := openAt(t, newPath(t), nil)
	putAll(t, tree, manyFiles(5000, func(int) string { return `owner ada, "stardust/file" {mode "0644"}` })...)
	wantIndexes(t, db, "attributes")
	putAll(t, tree, "/object", `"stardust/tags" {env prod}`)
	kit.Eventually(t, "the index is built", func() bool { return indexesOf(t, db) == "both" })
	wantSound(t, db)
}

func TestTheElementIndexIsBuiltBetweenWritesAndErases(t *testing.T) {
	t.Parallel()
	const files = 9000
	db, tree := openAt(t, labelledFile(t, files, "", dropElementIndex), nil)
	edits := 0
	kit.Eventually(t, "the index is built", func() bool {
		edits++
		putAll(t, tree, fmt.Sprintf("/files/%05d", edits), "labels [new]", fmt.Sprintf("/files/%05d", files-edits), "labels [new]")
		if edits == 2 {
			ok(t, errorOf(db.Erase(t.Context(), "/files/08000", nil)))
		}
		return edits >= 2 && indexesOf(t, db) == "both"
	})
	wantCount(t, tree, stardust.Filter{"labels": "new"}, int64(2*edits))
	wantCount(t, tree, stardust.Filter{"labels": "all"}, int64(files-2*edits-1))
	wantSound(t, db)
}

func TestAShortCommandBuildsTheElementIndexUnlessWritesAreHeld(t *testing.T) {
	t.Parallel()
	file := labelledFile(t, 5000, "", dropElementIndex)
	db, tree := openAt(t, file, nil)
	write(t, tree, "/first", "")
	ok(t, errorOf(db.HoldWrites(t.Context())))
	whenHeld := indexesOf(t, db)
	ok(t, db.Close())
	db, tree = openAt(t, file, nil)
	wantIndexes(t, db, whenHeld)
	write(t, tree, "/second", "")
	ok(t, db.Close())
	db, _ = openAt(t, file, nil)
	wantIndexes(t, db, "both")
}

func TestCatchingUpAndForgettingCostWhatHasChanged(t *testing.T) {
	t.Parallel()
	const files = 3000
	file := labelledFile(t, files, "", saveElementIndex)
	db, tree := openAt(t, file, nil)
	putAll(t, tree, "/files/00001", "labels [new]")
	ok(t, db.Close())
	runSQL(t, file, restoreElementIndex)
	db, tree = openAt(t, file, nil)
	for _, name := range []string{"/after-older-writes", "/after-a-forget"} {
		access.SQLiteSteps(db)
		ok(t, errorOf(tree.Mkdir(name, nil)))
		wantFound(t, tree, stardust.Filter{"labels": "new"}, nil, "/files/00001")
		if steps := access.SQLiteSteps(db); steps > 2*files {
			t.Errorf("%s: a write and a query took %d of SQLite's steps", name, steps)
		}
		ok(t, errorOf(db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1})))
		wantIndexes(t, db, "both")
	}
	wantSound(t, db)
}

func TestAnEraseLeavesNoValueInAnIndex(t *testing.T) {
	t.Parallel()
	for _, statements := range []string{`DROP TABLE saved`, restoreElementIndex} {
		file := labelledFile(t, 2000, "secret", "")
		db, tree := openAt(t, file, nil)
		putAll(t, tree, "/other", "a public, labels [open]")
		ok(t, db.Close())
		runSQL(t, file, saveElementIndex)
		db, tree = openAt(t, file, nil)
		putAll(t, tree, "/files/00001", "a secret-too, labels [secret-too]")
		ok(t, db.Close())
		runSQL(t, file, statements)
		db, tree = openAt(t, file, nil)
		ok(t, errorOf(db.Erase(t.Context(), "/files", nil)))
		wantFound(t, tree, stardust.Filter{"a": stardust.Filter{"$gt": ""}}, nil, "/other")
		ok(t, db.Close())
		stored, err := os.ReadFile(file)
		ok(t, err)
		if bytes.Contains(stored, []byte("secret")) || !bytes.Contains(stored, []byte("dpublic")) || !bytes.Contains(stored, []byte("labelsdopen")) {
			t.Error("the file has an erased value, or lacks an index's entry for another")
		}
	}
}

func TestDamageToTheElementIndexLosesNothing(t *testing.T) {
	t.Parallel()
	for name, statements := range map[string]string{"a wrong row": `INSERT INTO element VALUES(0, CAST(char(6) || 'labelsdsecret7' AS BLOB), 3)`, "a page": ""} {
		file := labelledFile(t, 500, "", statements)
		if statements == "" {
			stored, err := os.ReadFile(file)
			ok(t, err, os.WriteFile(file, bytes.ReplaceAll(stored, []byte("labelsdsecret7"), []byte("labelsdsecret8")), 0o600))
		}
		db, tree := openAt(t, file, &stardust.Options{Logger: slog.New(slog.DiscardHandler)})
		putAll(t, tree, "/new", "labels [secret7]")
		wantFound(t, tree, stardust.Filter{"labels": "secret7"}, nil, "/files/00007 /new")
		wantCount(t, tree, stardust.Filter{"labels": "secret7"}, 2)
		report, _ := db.Check(t.Context(), nil)
		if len(report.Problems) == 0 {
			t.Errorf("%s: the check finds nothing", name)
		}
		ok(t, db.Close(), errorOf(stardust.Repair(t.Context(), file, nil)))
		db, tree = openAt(t, file, nil)
		write(t, tree, "/next", "")
		wantIndexes(t, db, "both")
		wantCount(t, tree, stardust.Filter{"labels": stardust.Filter{"$in": []string{"all", "secret7"}}}, 501)
		wantSound(t, db)
	}
}

// largeOlderFile returns a file without indexes or free pages, whose attribute index SQLite cannot sort in memory.
func largeOlderFile(t *testing.T) string {
	file := labelledFile(t, 3000, strings.Repeat("x", 240), dropAttributeIndex+dropElementIndex)
	db, _ := openAt(t, file, nil)
	ok(t, errorOf(db.Compact(t.Context(), nil)), db.Backup(t.Context(), file+"2", nil), db.Close())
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
		wantIndexes(t, db, "none")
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
	db, tree := openAt(t, file, nil)
	ok(t, errorOf(db.Compact(t.Context(), nil)))
	write(t, tree, "/next", "")
	wantIndexes(t, db, "both")
}

// checkThatTheTablesCanBeSorted builds the indexes and rewrites the tables, with the given temporary directory.
func checkThatTheTablesCanBeSorted(t *testing.T, temporaryDir string) {
	db, tree := openAt(t, largeOlderFile(t), nil)
	t.Setenv("SQLITE_TMPDIR", temporaryDir)
	write(t, tree, "/new", "")
	wantIndexes(t, db, "both")
	ok(t, errorOf(db.Erase(t.Context(), "/files/00001", nil)))
	wantSound(t, db)
}

func TestAnIndexAndAnEraseNeedNoTemporaryDirectory(t *testing.T) {
	need.NoRace(t)
	checkThatTheTablesCanBeSorted(t, filepath.Join(t.TempDir(), "missing"))
}
