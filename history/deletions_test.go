package history_test

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/nodes"
)

func TestDeletionsAreWhatWasRemovedAndIsStillGone(t *testing.T) {
	db := empty(t)
	play(t, db,
		"put old/kept 1", "put old/early 1", "rm old/early", "mv old new",
		"put new/tmp 1", "mv new/tmp new/kept", // a save by renaming
		"put back 1", "rm back", "put back 2",
		"put tree/a/b 1", "rm tree",
		"put new/late 1", "rm new/late")
	list := func(path string) (lines []string) {
		for d, err := range history.Deletions(t.Context(), db, path, history.Scope{}) {
			if err != nil {
				t.Fatal(err)
			}
			if was, err := nodes.Resolve(treeAt(t, db, d.At), d.From); err != nil || was != d.Record {
				t.Errorf("%s is not at revision %d: %v", d.From, d.At, err)
			}
			lines = append(lines, fmt.Sprint(d.Path, " from ", d.From))
		}
		return lines
	}
	want(t, list(""), "/new/late from /new/late", "/tree from /tree", "/new/early from /old/early", "/0 from /0")
	want(t, list("new"), "/new/late from /new/late", "/new/early from /old/early")
}

// timed is a database whose clock moves only by the step "wait DURATION".
type timed struct {
	*stardust.DB
	t       *testing.T
	elapsed atomic.Int64
}

// newTimed returns such a database after some steps of play, separated by commas. The step "keep"
// tags the present revision, and "forget" drops all that are not tagged.
func newTimed(t *testing.T, steps string) *timed {
	t.Helper()
	db := &timed{t: t}
	var err error
	db.DB, err = stardust.Open(filepath.Join(t.TempDir(), "db"), &stardust.Options{
		Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}},
		Now:     func() time.Time { return time.Unix(1_800_000_000, db.elapsed.Load()) },
	})
	db.must(err)
	t.Cleanup(func() { _ = db.Close() })
	db.play(steps)
	return db
}

func (db *timed) must(err error) {
	db.t.Helper()
	if err != nil {
		db.t.Fatal(err)
	}
}

func (db *timed) play(steps string) {
	db.t.Helper()
	for step := range strings.SplitSeq(steps, ",") {
		switch verb, argument, _ := strings.Cut(step, " "); verb {
		case "wait":
			pause, err := time.ParseDuration(argument)
			db.must(err)
			db.elapsed.Add(int64(pause))
		case "keep":
			now, err := db.Snapshot()
			db.must(err)
			db.must(db.SetTag(db.t.Context(), fmt.Sprint("kept", now.Revision()), now.Revision()))
		case "forget":
			_, err := db.Forget(db.t.Context(), &stardust.ForgetOptions{KeepLast: 1})
			db.must(err)
		case "bob-removes":
			_, err := db.Tree().WithContext(stardust.WithAuthor(db.t.Context(), "bob")).DeleteAll([]string{argument}, nil)
			db.must(err)
		case "restore":
			_, err := history.RestoreDeleted(db.t.Context(), db.DB, strings.Fields(argument), history.Scope{})
			db.must(err)
		default:
			play(db.t, db.DB, step)
		}
	}
}

// files returns the paths and contents of the present files.
func (db *timed) files() string {
	db.t.Helper()
	var files []string
	for entry, err := range db.Tree().Walk("/") {
		db.must(err)
		if entry.Record.Kind == stardust.KindFile {
			content, err := fs.ReadFile(db.Tree().FS(), entry.Path)
			db.must(err)
			files = append(files, entry.Path+"="+string(content))
		}
	}
	return strings.Join(files, " ")
}

func (db *timed) deletions(scope history.Scope) (all []history.Deletion, paths string) {
	db.t.Helper()
	for d, err := range history.Deletions(db.t.Context(), db.DB, scope.Path, scope) {
		db.must(err)
		all = append(all, d)
		paths += " " + d.Path
	}
	return all, strings.TrimSpace(paths)
}

func TestADirectoryComesBackWithWhatWasDeletedJustBeforeIt(t *testing.T) {
	const filled = "put d/a 1,put d/b 1,put d/s/t/c 1,wait 1h,"
	const whole = "d/a=1 d/b=1 d/s/t/c=1"
	for name, c := range map[string]struct{ steps, listed, restored string }{
		"in one commit":      {"rm d", "/d", whole},
		"file by file":       {"rm d/a,rm d/s/t/c,rm d/s/t,rm d/s,rm d/b,rm d", "/d", whole},
		"slowly":             {"rm d/a,wait 50s,rm d/s,wait 50s,rm d/b,wait 50s,rm d", "/d", whole},
		"beside other work":  {"rm d/a,put e 1,rm d/b,put e 2,rm d", "/d", whole + " e=2"},
		"with new modes":     {"rm d/a,patch d {mode 1},patch d/b {mode 1},rm d/b,rm d", "/d", whole},
		"one long before":    {"rm d/a,wait 2m,rm d/b,rm d/s,rm d", "/d /d/a", "d/b=1 d/s/t/c=1"},
		"one by another":     {"bob-removes d/a,rm d", "/d /d/a", "d/b=1 d/s/t/c=1"},
		"a directory before": {"rm d/s/t/c,rm d/s/t,wait 2m,rm d", "/d /d/s/t", "d/a=1 d/b=1"},
		"one moved out":      {"rm d/a,mv d/b b,rm d", "/d", "b=1 d/a=1 d/s/t/c=1"},
		"a write in between": {"rm d/a,put d/b 2,put d/n 1,rm d/b,rm d", "/d /d/a", "d/a=1 d/b=2 d/n=1 d/s/t/c=1"},
		"renamed in between": {"mv d old,rm old/a,mv old d,rm d", "/d /d/a", whole},
		"made anew":          {"rm d,put d/n 1,rm d", "/d /d/a /d/b /d/s", "d/a=1 d/b=1 d/n=1 d/s/t/c=1"},
		"files come and go": {
			"put d/x 1,rm d/x,wait 40s,put d/y 1,rm d/y,wait 40s,put d/z 1,rm d/z,rm d",
			"/d /d/y /d/x", whole + " d/y=1 d/z=1",
		},
		"the deletions forgotten":      {"keep,rm d/a,rm d/s,rm d/b,rm d,forget", "/d", whole},
		"an early one forgotten":       {"keep,rm d/a,wait 1h,rm d/b,rm d,forget", "/d /d/a", "d/b=1 d/s/t/c=1"},
		"the last content forgotten":   {"keep,put d/a 2,rm d/a,rm d/b,rm d,forget", "/d", whole},
		"kept only in between":         {"keep,put d/n 1,rm d/a,keep,rm d/n,rm d,forget", "/d /d/a", "d/a=1 d/b=1 d/n=1 d/s/t/c=1"},
		"moved out and that forgotten": {"keep,mv d/a a,rm d,put a 2,forget", "/d", "a=2 d/b=1 d/s/t/c=1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := newTimed(t, filled+c.steps)
			if _, got := db.deletions(history.Scope{}); got != c.listed {
				t.Errorf("listed %q, want %q", got, c.listed)
			}
			db.play("restore d")
			if got := db.files(); got != c.restored {
				t.Errorf("restored %q, want %q", got, c.restored)
			}
		})
	}
}

func TestADirectoryGetsItsAttributesBackWithItsContents(t *testing.T) {
	const filled = "put d/a 1,put d/s/b 1,patch d {by 1},patch d/s {by 2},wait 1h,"
	const a, s = " d/a=1", ` d/s/{"by":2} d/s/b=1`
	for name, c := range map[string]struct{ steps, want string }{
		"its path in use":           {"rm d,put d/n 1,restore d/a d/s", `d/{"by":1}` + a + " d/n=1" + s},
		"both paths in use":         {"rm d,put d/s/n 1,restore d/s/b", `d/{"by":1}` + s + " d/s/n=1"},
		"used and deleted again":    {"rm d,put d/n 1,rm d,restore d", `d/{"by":1}` + a + " d/n=1" + s},
		"used long after":           {"rm d,wait 1h,put d/n 1,rm d,restore d d/a", `d/{"by":1}` + a + " d/n=1"},
		"used by one that moved on": {"rm d,put d/n 1,mv d e,restore d/a", `d/{"by":1}` + a + " e/ e/n=1"},
		"used by a file":            {"rm d,put d 1,patch d {by 3},rm d,restore d/a", `d/{"by":1}` + a},
		"one file only":             {"rm d,restore d/s/b", `d/{"by":1}` + s},
		"beside newer attributes":   {"rm d,put d/n 1,patch d {new 1},restore d/a", `d/{"by":1,"new":1}` + a + " d/n=1"},
		"beside newer tags":         {`rm d,put d/n 1,patch d {"stardust/tags" {k v}},restore d/a`, `d/{"by":1,"stardust/tags":{"k":"v"}}` + a + " d/n=1"},
		"the deletion forgotten":    {"keep,rm d,put d/n 1,put d/n 2,forget,restore d/a", `d/{"by":1}` + a + " d/n=2"},
		"not over a newer value":    {"rm d,put d/n 1,patch d {by 3},restore d/a", `d/{"by":3}` + a + " d/n=1"},
		"not one that was removed":  {"rm d,restore d/a,patch d {by null},restore d/s", "d/" + a + s},
		"not with a newer file":     {"rm d,put d/n 1,rm d/n,restore d/n", "d/ d/n=1"},
		"not one with a namespace":  {`patch d {"app/ok" 1},rm d,put d/n 1,restore d/a`, `d/{"by":1}` + a + " d/n=1"},
		"not of one that has moved": {"rm d/a,rm d/s,mv d e,put d/n 1,restore d/a", "d/" + a + ` d/n=1 e/{"by":1}`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if got := withAttributes(t, newTimed(t, filled+c.steps).DB); got != c.want {
				t.Errorf("got  %s\nwant %s", got, c.want)
			}
		})
	}
}

func TestAScopeGetsNoAttributesOfDirectoriesAboveIt(t *testing.T) {
	db := newTimed(t, "put p/in/d/a 1,patch p {by 1},patch p/in {by 2},patch p/in/d {by 3},rm p,put p/in/d/n 1")
	_, err := history.RestoreDeleted(t.Context(), db.DB, []string{"p/in/d/a"}, history.Scope{Path: "p/in"})
	db.must(err)
	want(t, []string{withAttributes(t, db.DB)}, `p/ p/in/ p/in/d/{"by":3} p/in/d/a=1 p/in/d/n=1`)
}

func TestAllThatIsListedBringsEveryFileBack(t *testing.T) {
	const steps = "put p/d/early 1,put p/d/s/early 1,put p/d/s/a 1,put p/d/b 1,rm p/d/early,rm p/d/s/early,wait 1h," +
		"mv p q,wait 1h,rm q/d/s/a,put q/d/b 2,rm q/d/s,rm q/d/b,rm q/d,rm q"
	const all = "q/d/b=2 q/d/early=1 q/d/s/a=1 q/d/s/early=1"
	for name, restore := range map[string]func(*timed, []history.Deletion, string){
		"at once": func(db *timed, _ []history.Deletion, paths string) { db.play("restore " + paths) },
		"one by one": func(db *timed, list []history.Deletion, _ string) {
			for _, d := range list {
				db.play("restore " + d.Path)
			}
		},
		"from their revisions": func(db *timed, list []history.Deletion, _ string) {
			for _, d := range list {
				_, err := history.Restore(db.t.Context(), db.DB, d.At, d.From, d.Path)
				db.must(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			db := newTimed(t, steps)
			list, paths := db.deletions(history.Scope{})
			restore(db, list, paths)
			if got := db.files(); got != all {
				t.Errorf("%s brought back %q", paths, got)
			}
		})
	}
}

func TestOnlyWhatWasDeletedIsRestored(t *testing.T) {
	db := newTimed(t, "put a 1,put moved 1,put here 1,rm a,mv moved there")
	for path, want := range map[string]error{"never": stardust.StatusNotFound, "moved": stardust.StatusNotFound, "..": stardust.StatusInvalidArgument} {
		if _, err := history.RestoreDeleted(t.Context(), db.DB, []string{"a", path}, history.Scope{}); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", path, err, want)
		}
	}
	report, err := history.RestoreDeleted(t.Context(), db.DB, []string{"here", "/"}, history.Scope{})
	if got := db.files(); err != nil || report.Unchanged != 2 || got != "here=1 there=1" {
		t.Errorf("%+v, %v: %s", report, err, got)
	}
}

func TestAScopeGetsNothingBackThatWasDeletedOutsideIt(t *testing.T) {
	for name, steps := range map[string]string{
		"moved in":       "mv out/p in/p,rm in/p/d/a,rm in/p/d",
		"and then moved": "mv out/p in/o,rm in/o/d/a,rm in/o/d,mv in/o in/p",
	} {
		t.Run(name, func(t *testing.T) {
			db := newTimed(t, "put in/own 1,put out/p/d/secret 1,put out/p/d/a 1,put out/p/d/b 1,rm out/p/d/secret,"+steps)
			scope := history.Scope{Path: "in"}
			list, paths := db.deletions(scope)
			if strings.Contains(paths, "secret") || len(list) == 0 {
				t.Fatalf("listed %q", paths)
			}
			if _, err := nodes.Resolve(treeAt(t, db.DB, list[0].At), "in"+list[0].From+"/secret"); err == nil {
				t.Errorf("revision %d has the secret", list[0].At)
			}
			if _, err := history.RestoreDeleted(t.Context(), db.DB, []string{"in/p/d/secret"}, scope); !errors.Is(err, stardust.StatusNotFound) {
				t.Errorf("a restore of the secret: %v", err)
			}
			_, err := history.RestoreDeleted(t.Context(), db.DB, []string{"in/p/d"}, scope)
			if got := db.files(); err != nil || got != "in/own=1 in/p/d/a=1 in/p/d/b=1" {
				t.Errorf("restored %q, %v", got, err)
			}
		})
	}
}
