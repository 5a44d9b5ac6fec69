package replay_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/history/replay"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func open(t *testing.T) *stardust.DB {
	t.Helper()
	return openFile(t, filepath.Join(need.FastDir(t), "db"))
}

func openFile(t *testing.T, file string) *stardust.DB {
	t.Helper()
	db := must(stardust.Open(file, &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}}))
	t.Cleanup(func() { _ = db.Close() })
	return db
}

func latest(db *stardust.DB) int64 { return must(db.Snapshot()).Revision() }

// do runs a step such as "put a/b text", "mv a b", "rm a", "patch a {color red}" or "tag v1".
func do(db *stardust.DB, step string) error {
	tree, words := db.Tree(), append(strings.SplitN(step, " ", 3), "", "")
	node, err := nodes.Resolve(tree, words[1])
	switch {
	case words[0] == "put":
		_, err = tree.Put(words[1], strings.NewReader(words[2]), &stardust.PutOptions{Parents: true})
	case words[0] == "batch":
		err = transact(tree, strings.TrimPrefix(step, "batch "))
	case words[0] == "infer": // a move by an import into /h
		err = (*core.DB)(db).Run(context.Background(), &core.RunOptions{Destinations: []string{"/h"}}, func(ctx context.Context) error {
			return transact(tree.WithContext(ctx), "mv "+words[1]+" "+words[2])
		})
	case words[0] == "tag":
		err = db.SetTag(context.Background(), words[1], latest(db))
	case words[0] == "branch": // of /d, with a tag of the branch's name
		_, err = history.Branch(context.Background(), db, "d", words[1], words[1])
	case words[0] == "merge":
		var merged history.Merged
		merged, err = history.Merge(context.Background(), db, words[1], "d", history.MergeOptions{Since: words[1]})
		if err == nil {
			err = db.SetTag(context.Background(), words[1], merged.At)
		}
	case words[0] == "fork": // of /d or another directory, with an automatic tag
		_, err = history.Branch(context.Background(), db, cmp.Or(words[2], "d"), words[1], "")
	case words[0] == "publish": // into /d or another directory, from the last merge on
		_, err = history.Merge(context.Background(), db, words[1], cmp.Or(words[2], "d"), history.MergeOptions{})
	case words[0] == "merge-since":
		_, err = history.Merge(context.Background(), db, words[1], "d", history.MergeOptions{Since: words[1]})
	case words[0] == "discard":
		_, err = history.DeleteBranch(context.Background(), db, words[1], nil)
	case words[0] == "undo":
		err = kit.ErrorOf(history.TakeBack(context.Background(), db, must(history.ResolveUndo(context.Background(), db, history.Latest, "")), nil))
	case words[0] == "untag":
		err = db.RemoveTag(context.Background(), words[1])
	case words[0] == "forget":
		_, err = db.Forget(context.Background(), &stardust.ForgetOptions{KeepLast: 1})
	case words[0] == "purge":
		_, err = kit.Purged(db.Purge(context.Background(), []string{"/" + words[1]}, nil))
	case err != nil:
	case words[0] == "mv":
		var parent stardust.Record
		if parent, _, err = nodes.MakeDirectories(tree, path.Dir("/"+words[2])); err == nil {
			_, err = tree.Move(node.Entity, parent.Entity, path.Base(words[2]), 0, true)
		}
	case words[0] == "rm":
		err = tree.RemoveAll(node.Entity)
	case words[0] == "patch":
		_, err = db.Patch(node.Entity, must(stardust.Parse([]byte(words[2]), stardust.DUST)), 0)
	}
	return err
}

// transact commits steps such as "put a 1, read b" as one batch.
func transact(tree stardust.Tree, steps string) error {
	b := tree.NewBatch(nil)
	for step := range strings.SplitSeq(steps, ", ") {
		words := strings.Fields(step)
		switch words[0] { // the commit returns their errors
		case "put":
			_ = b.Put(words[1], strings.NewReader(words[2]), &stardust.PutOptions{Parents: true})
		case "mv":
			_ = b.Rename(words[1], words[2], nil)
		case "rm":
			_ = b.Delete(words[1], nil)
		case "read":
			_ = b.Require(words[1], must(nodes.Resolve(tree, words[1])).Revision)
		case "stat":
			_, _ = b.Stat(words[1]) // it may be absent
		case "list":
			_, _ = b.ReadDir(words[1])
		case "rmtree":
			_ = b.Delete(words[1], &stardust.DeleteOptions{Recursive: true})
		case "mkdir":
			_ = b.Mkdir(words[1], nil)
		case "claim":
			_ = b.Mkdir(words[1], &stardust.MkdirOptions{New: true})
		case "free":
			_ = b.RequireFree(words[1])
		}
	}
	_, err := b.Commit()
	return err
}

func play(t *testing.T, db *stardust.DB, steps string) {
	t.Helper()
	for step := range strings.SplitSeq(steps, "; ") {
		if err := do(db, step); step != "" && err != nil {
			t.Fatalf("%s: %v", step, err)
		}
	}
}

// diverged returns two databases with a common history, and its last revision.
func diverged(t *testing.T, base string) (ours, theirs *stardust.DB, common int64) {
	t.Helper()
	ours = open(t)
	play(t, ours, base)
	return ours, copyOf(t, ours), latest(ours)
}

func copyOf(t *testing.T, db *stardust.DB) *stardust.DB {
	t.Helper()
	file := filepath.Join(need.FastDir(t), "db")
	must(0, db.Backup(t.Context(), file, nil))
	return openFile(t, file)
}

// show lists a tree's files with their content, its empty directories, and its tags.
func show(db *stardust.DB, tree stardust.Tree) string {
	var lines []string
	for entry, err := range tree.Walk("/") {
		r := must(entry, err).Record
		line := entry.Path + "/"
		if r.Kind == stardust.KindFile {
			reader := must(tree.Open(r.Digest))
			line = entry.Path + "=" + string(must(io.ReadAll(reader)))
			_ = reader.Close()
		}
		if r.Entity != 0 {
			own := regexp.MustCompile(`"my":\{.*?\}`).Find(must(must(nodes.Attributes(tree, r.Entity)).JSON()))
			lines = append(lines, line+strings.ReplaceAll(string(own), `"`, ""))
		}
	}
	for _, tag := range must(db.Tags()) {
		lines = append(lines, "#"+tag.Name)
	}
	slices.Sort(lines)
	return regexp.MustCompile(`\.conflict-[a-z2-7]{8}`).ReplaceAllString(strings.Join(lines, " "), "~")
}

func TestBothSidesAreKept(t *testing.T) {
	need.SlowUnderWine(t)
	for name, c := range map[string]struct {
		ours, theirs, want string
		conflicts          int
	}{
		"apart":                    {"put d/n 1; put f 2", "put m 3; rm d/g", "d/ d/n=1 f=2 m=3", 0},
		"one file":                 {"put f 1; put f 2", "put f 3", "d/ d/g=0 f~=2 f=3", 1},
		"the same content":         {"put f 1; put n 2", "put f 1; put n 2", "d/ d/g=0 f=1 n=2", 0},
		"one new directory":        {"put e/a 1; put e/b 2", "put e/b 3", "d/ d/g=0 e/ e/a=1 e/b~=2 e/b=3 f=0", 1},
		"a file and a directory":   {"put e/a 1", "put e 2", "d/ d/g=0 e~/ e~/a=1 e=2 f=0", 1},
		"changed and removed":      {"put f 1", "rm f", "d/ d/g=0 f~=1", 1},
		"removed and changed":      {"rm f; rm d", "put f 1; put d/n 2", "d/ d/n=2 f=1", 2},
		"both removed":             {"rm d", "rm d", "f=0", 0},
		"a directory is gone":      {"put d/n 1; put d/g 2", "rm d", "d/ d/g~=2 d/n~=1 f=0", 2},
		"moved there":              {"put d/g 1; put d/n 2", "mv d e", "e/ e/g=1 e/n=2 f=0", 0},
		"moved here":               {"mv d e/d", "put d/g 1", "e/ e/d/ e/d/g=1 f=0", 0},
		"moved onto a change":      {"put t 1; mv t f", "put f 2", "d/ d/g=0 f~=1 f=2", 1},
		"moved into each other":    {"mv d e/d", "mv e d/e", "d/ d/e/ d/g=0 f=0", 1},
		"attributes":               {"patch f {my {a 1}}; patch d {my {a 1}}", "patch f {my {b 2}}; put f 3", "d/g=0 d/my:{a:1} f=3my:{a:1,b:2}", 0},
		"one attribute":            {"patch f {my {a 1 b 1}}", "patch f {my {a 2}}", "d/ d/g=0 f=0my:{a:2,b:1}", 1},
		"moved by both":            {"mv f here", "mv f d/f", "d/ d/f=0 d/g=0", 1},
		"removed and moved":        {"rm d", "mv d/g safe", "f=0 safe=0", 1},
		"set aside and removed":    {"put f 1; rm f", "put f 2; mv f h", "d/ d/g=0 h=2", 1},
		"moved and removed whole":  {"rm d", "mv d e", "e/ e/g=0 f=0", 1},
		"moved and emptied":        {"rm d/g", "mv d e", "e/ f=0", 0},
		"removed and patched":      {"rm f; rm d", "patch f {my {a 1}}; patch d {my {a 1}}", "d/my:{a:1} f=0my:{a:1}", 2},
		"the same, then removed":   {"put n 1; put f 1; rm n; rm f", "put n 1; put f 1", "d/ d/g=0 f=1 n=1", 1},
		"the same, then changed":   {"put n 1; put f 1; put n 2; put f 2", "put n 1; put f 1", "d/ d/g=0 f~=2 f=1 n~=2 n=1", 2},
		"the same, then moved":     {"put e/a 1; mv e h", "put e/b 2", "d/ d/g=0 e/ e/b=2 f=0 h/ h/a=1", 0},
		"purged and restored":      {"mv f h; rm h; put h 0; put h 1", "purge f", "d/ d/g=0", 1},
		"restored with its folder": {"mv d e; rm e; put e/g 0; put g 0", "purge d", "e/ f=0 g=0", 2},
		"purged here and filled":   {"purge d", "put d/e/n 1; mv f d/f; put m 2", "d/ d/e/ d/e/n=1 d/f=0 m=2", 2},
		"purged here and replaced": {"purge f", "rm f; put f 1", "d/ d/g=0 f=1", 1},
		"purged here and restored": {"purge f", "rm f; put f 0", "d/ d/g=0", 0},
		"purged here and edited":   {"purge f", "put f 1", "d/ d/g=0", 1},
		"a batch apart":            {"batch put f 1, put e/n 2, rm d/g", "put e/m 3", "d/ e/ e/m=3 e/n=2 f=1", 0},
		"half of a batch":          {"batch put f 1, put e/n 2, rm d/g", "put f 3", "d/ d/g=0 e~/ e~/n=2 f~=1 f=3", 4},
		"the same withdrawal":      {"batch put f 1, put n 2", "batch put f 1, put m 2", "d/ d/g=0 f~=1 f=1 m=2 n~=2", 2},
		"the same claim":           {"batch put n 1, put f 2", "put n 1", "d/ d/g=0 f~=2 f=0 n~=1 n=1", 2},
		"the same removal":         {"batch rm f, put n 2", "rm f", "d/ d/g=0 n~=2", 2},
		"a batch that read":        {"batch read f, put n 2", "put f 3", "d/ d/g=0 f=3 n~=2", 1},
		"what it saw has changed":  {"batch stat f, put n 2", "put f 3", "d/ d/g=0 f=3 n~=2", 1},
		"what it missed has come":  {"batch stat d/x, put n 2", "put d/x 3", "d/ d/g=0 d/x=3 f=0 n~=2", 1},
		"what had to be free":      {"batch free x, put n 2", "put x 3", "d/ d/g=0 f=0 n~=2 x=3", 1},
		"its listing has grown":    {"batch list d, put n 2", "put d/x 3", "d/ d/g=0 d/x=3 f=0 n~=2", 1},
		"its listing has shrunk":   {"batch list d, put n 2", "rm d/g", "d/ f=0 n~=2", 1},
		"its path leads elsewhere": {"batch stat d/g, put n 2", "mv d e; put d/g 3", "d/ d/g=3 e/ e/g=0 f=0 n~=2", 1},
		"its reads still hold":     {"put d/h 1; batch list d, stat x, stat d/h, put n 2", "put f 3; put y 4", "d/ d/g=0 d/h=1 f=3 n=2 y=4", 0},
		"it read a new directory":  {"batch mkdir e, list e, put n 2", "put e/x 3", "d/ d/g=0 e~/ e/ e/x=3 f=0 n~=2", 2},
		"it missed a name there":   {"batch put e/a 1, free e/b", "put e/b 3", "d/ d/g=0 e~/ e~/a=1 e/ e/b=3 f=0", 2},
		"it missed another there":  {"batch put e/a 1, free e/b, stat e/a", "put e/c 3", "d/ d/g=0 e/ e/a=1 e/c=3 f=0", 0},
		"forgotten, with no reads": {"put n 1; batch put n 2, rm f; forget", "put m 3", "d/ d/g=0 m=3 n=2", 0},
		"it read what it changed":  {"batch stat f, put f 1, stat d/g, put d/g 1; batch stat f, put f 2; put n 4; forget", "put m 3", "d/ d/g=1 f=2 m=3 n=4", 0},
		"and then changed it back": {"batch stat f, put f 1, put n 2; batch put f 0, put m 4; forget", "put f 3", "d/ d/g=0 f=3 m~=4 n~=2", 3},
		"one read hides another":   {"batch stat f, put n 2; batch stat d/g, put m 4; forget", "put f 3", "d/ d/g=0 f=3 m~=4 n~=2", 2},
		"one edit of many nodes":   {"batch rmtree d", "put d/n 1", "d/ d/g=0 d/n=1 f=0", 2},
		"it claimed a directory":   {"batch claim e, put n 2", "put e/x 3", "d/ d/g=0 e~/ e/ e/x=3 f=0 n~=2", 2},
		"it only made a directory": {"batch mkdir e, put n 2", "put e/x 3", "d/ d/g=0 e/ e/x=3 f=0 n=2", 0},
		"it required a directory":  {"batch read d, put n 2", "rm d", "f=0 n~=2", 1},
		"it required a moved path": {"batch read d/g, put n 2", "mv d e; put d/g 3", "d/ d/g=3 e/ e/g=0 f=0 n~=2", 1},
		"it freed a name itself":   {"batch rm f, stat f, put n 2", "put m 3", "d/ d/g=0 m=3 n=2", 0},
		"its reads were forgotten": {"batch stat f, put n 2; batch put m 4, put o 5; forget", "put f 3", "d/ d/g=0 f=3 m~=4 n~=2 o~=5", 3},
		"a batch upon a batch":     {"batch put f 1, put n 2; batch put n 3, put d/g 4", "put f 5", "d/ d/g~=4 d/g=0 f~=1 f=5 n~=3", 3},
		"a forgotten batch":        {"batch put f 1, put n 2; put m 4; forget", "put f 3", "d/ d/g=0 f~=1 f=3 m~=4 n~=2", 3},
		"swapped here":             {"batch mv f t, mv d/g f, mv t d/g", "put f 1; put d/g 2", "d/ d/g=1 f=2", 0},
		"swapped there":            {"put f 1; put d/g 2", "batch mv f t, mv d/g f, mv t d/g", "d/ d/g=1 f=2", 0},
		"purged and saved anew":    {"put t 1; mv t f", "purge f", "d/ d/g=0", 2},
		"purged and staged":        {"put t 1; mv t d/n", "purge d", "f=0", 2},
		"made by both and purged":  {"put n 1", "put n 1; purge n", "d/ d/g=0 f=0", 1},
		"purged by both, and new":  {"purge f; put f 1", "purge f", "d/ d/g=0 f=1", 0},
		"one temporary name":       {"put t 1; mv t n", "put t 2; mv t m; purge m", "d/ d/g=0 f=0 n=1", 0},
		"purged there":             {"put n 1", "purge f", "d/ d/g=0 n=1", 0},
		"purged and changed":       {"put f 1; mv f h; put n 2", "purge f", "d/ d/g=0 n=2", 2},
		"purged and made again":    {"rm f; put f 1", "purge f; put m 2; forget", "d/ d/g=0 m=2", 1},
		"purged and filled":        {"put d/e/n 1; mv f d/f", "purge d", "f=0", 3},
		"purged, forgotten here":   {"put n 1; forget", "purge f", "d/ d/g=0 n=1", 1},
		"purged here":              {"purge d; put n 1", "mv d/g d/h; put m 2", "f=0 m=2 n=1", 0},
		"tags":                     {"put f 1; tag a; tag b; tag c; untag c", "put n 2; tag b", "#a #b #b~ d/ d/g=0 f=1 n=2", 1},
		"forgotten here":           {"put n 1; rm d/g; put n 2; mv f h; forget", "put m 3", "d/ h=0 m=3 n=2", 0},
		"forgotten there":          {"put f 1; put d/g 2", "put f 3; put m 4; forget", "d/ d/g=2 f~=1 f=3 m=4", 1},
	} {
		t.Run(name, func(t *testing.T) {
			base := "put f 0; put d/g 0"
			if name == "moved into each other" {
				base += "; put e/x 0; rm e/x"
			}
			ours, theirs, common := diverged(t, base)
			play(t, ours, c.ours)
			play(t, theirs, c.theirs)
			report, err := replay.Commits(t.Context(), ours, theirs, common)
			if got := show(theirs, theirs.Tree()); err != nil || got != c.want || len(report.Conflicts) != c.conflicts {
				t.Errorf("%s, want %s; %+v, %v", got, c.want, report, err)
			}
		})
	}
}

func TestWithoutABaseNothingIsReplayed(t *testing.T) {
	for _, c := range []struct{ ours, theirs string }{
		{"rm f; put n 1; forget", "rm d/g; put m 2; forget"},
		{"purge f; put n 1; forget", "put m 2"},
	} {
		ours, theirs, common := diverged(t, "put f 0; put d/g 0")
		play(t, ours, c.ours)
		play(t, theirs, c.theirs)
		before := latest(theirs)
		_, err := replay.Commits(t.Context(), ours, theirs, common)
		if e, ok := errors.AsType[*stardust.Error](err); !ok || e.Code != stardust.CodeForgotten || latest(theirs) != before {
			t.Errorf("%v: %v", c, err)
		}
	}
}

func TestAPurgeIsRepeatedInAllHistory(t *testing.T) {
	const odd = `a[1]*?\x`
	ours, theirs, common := diverged(t, "put "+odd+" 0; put a1 0; put past 0; put f 0; rm past; put f 1")
	must(kit.Purged(ours.Purge(t.Context(), []string{"/past", `/a\[*`}, nil)))
	play(t, theirs, "put m 1")
	report := must(replay.Commits(t.Context(), ours, theirs, common))
	if want := []string{"/" + odd, "/past"}; !slices.Equal(report.Purged, want) {
		t.Errorf("purged %q, want %q", report.Purged, want)
	}
	for tr, err := range theirs.Tree().Commits(0) {
		if text := fmt.Sprint(must(tr, err).Facts); strings.Contains(text, "past") || strings.Contains(text, odd) {
			t.Errorf("revision %d has %s", tr.ID, text)
		}
	}
	if got := show(theirs, theirs.Tree()); got != "a1=0 f=1 m=1" {
		t.Error(got)
	}
}

func TestAnInferredMoveStaysInferred(t *testing.T) {
	const base = "put h/doc/thesis text; put h/trash/junk 0; tag good"
	ours, theirs, common := diverged(t, base)
	must(0, (*core.DB)(ours).Run(t.Context(), &core.RunOptions{Destinations: []string{"/h"}}, func(ctx context.Context) error {
		return transact(ours.Tree().WithContext(ctx), "mv h/doc/thesis h/trash/thesis")
	}))
	play(t, ours, "put dump 1; tag dump")
	must(ours.Tree().Import(t.Context(), fstest.MapFS{"n": {}}, "h", nil))
	play(t, ours, "forget")
	third := open(t)
	play(t, third, base)
	must(replay.Commits(t.Context(), ours, theirs, common))
	must(replay.Commits(t.Context(), theirs, third, common))
	for i, db := range []*stardust.DB{ours, theirs, third} {
		play(t, db, "purge h/trash")
		if _, err := nodes.Resolve(must(db.AsOf(must((*core.DB)(db).TagRevision("good")))).Tree(), "h/doc/thesis"); err != nil {
			t.Errorf("after %d replays: %v", i, err)
		}
	}
}

func TestAPurgeNamesConflictCopies(t *testing.T) {
	ours, theirs, common := diverged(t, "put d/f 0; put d/f.txt 0")
	play(t, ours, "put d/f 1")
	play(t, theirs, "put d/f 2")
	want := must(replay.Commits(t.Context(), ours, theirs, common)).Conflicts[0].KeptAs
	got := must(kit.Purged(theirs.Purge(t.Context(), []string{"/d/f"}, nil))).Namesakes
	if !slices.Equal(got, []string{want}) {
		t.Errorf("%q, want %s", got, want)
	}
}

func TestRunsKeepTheirMessagesTimesAndTags(t *testing.T) {
	ours, theirs, common := diverged(t, "put d/gone 0")
	play(t, theirs, "put other 1")
	source := fstest.MapFS{"a/b": {Data: []byte("b"), Mode: 0o640}}
	options := &stardust.ImportOptions{Message: "night one", Source: "/home", Delete: true}
	must(ours.Tree().Import(t.Context(), source, "d", options))
	play(t, ours, "tag one; put d/a/b later")
	cut := errors.New("cut short")
	if err := (*core.DB)(ours).Run(t.Context(), nil, func(ctx context.Context) error {
		must(ours.Tree().WithContext(ctx).Put("half", strings.NewReader(""), nil))
		return cut
	}); err != cut {
		t.Fatal(err)
	}
	must(replay.Commits(t.Context(), ours, theirs, common))
	runs, tagged := must((*core.DB)(theirs).FinishedRuns()), must((*core.DB)(theirs).TagRevision("one"))
	if len(runs) != 1 || runs[0].Revision != tagged {
		t.Fatalf("the finished runs are %v, and the tag is of %d", runs, tagged)
	}
	for last, err := range theirs.Tree().Commits(tagged) {
		if err != nil {
			t.Fatal(err)
		}
		if run := last.Run(); !last.Time.Equal(must((*core.DB)(ours).FinishedRuns())[0].Time) || last.Message() != "night one" || run.Command != "import" || run.Sources[0] != "/home" || run.Destinations[0] != "/d" {
			t.Errorf("%q, %+v", last.Message(), run)
		}
		break
	}
	then := must(theirs.AsOf(tagged)).Tree()
	if got := show(theirs, then); got != "#one d/ d/a/ d/a/b=b other=1" || must(nodes.FileAttributes(then, must(nodes.Resolve(then, "d/a/b")).Entity)).Mode != 0o640 {
		t.Error(got)
	}
}

func TestATransactionKeepsItsMessageAndAuthor(t *testing.T) {
	ours, theirs, common := diverged(t, "put a 0")
	play(t, theirs, "put other 1")
	b := ours.Tree().WithContext(stardust.WithAuthor(t.Context(), "ada")).NewBatch(&stardust.BatchOptions{Message: "a folder for bills"})
	must(0, b.Mkdir("bills", nil))
	must(b.Commit())
	play(t, ours, "put plain 2")
	before := latest(theirs)
	must(replay.Commits(t.Context(), ours, theirs, common))
	var got []string
	for replayed, err := range theirs.Tree().Commits(before + 1) {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, replayed.Author()+": "+replayed.Message())
	}
	if !slices.Equal(got, []string{"ada: a folder for bills", ": "}) {
		t.Errorf("%q", got)
	}
}

// Without commits in the target the result is the source's tree. With any, no content that
// either side wrote and still has is lost.
func TestRandomHistoriesLoseNothing(t *testing.T) {
	need.SlowUnderWine(t)
	for seed := range uint64(24) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			name := func() string { return []string{"a", "b", "f", "a/a", "a/b", "b/a", "b/b", "a/a/a"}[random.IntN(8)] }
			wander := func(db *stardust.DB, side string) {
				for i := range 12 {
					put := fmt.Sprintf("put %s %s%02d", name(), side, i)
					_ = do(db, []string{put, put, "mv " + name() + " " + name(), "rm " + name()}[random.IntN(4)]) // many are refused
				}
			}
			ours, theirs, common := diverged(t, "put a/a/a 0; put b/b 0; put f 0")
			wander(ours, "ours")
			if seed%3 > 0 {
				wander(theirs, "theirs")
			}
			both := show(ours, ours.Tree()) + show(theirs, theirs.Tree())
			must(replay.Commits(t.Context(), ours, theirs, common))
			got := show(theirs, theirs.Tree())
			if want := show(ours, ours.Tree()); seed%3 == 0 && got != want {
				t.Errorf("%s, want %s", got, want)
			}
			for _, content := range regexp.MustCompile(`=(ours|theirs)\d+`).FindAllString(both, -1) {
				if !strings.Contains(got, content) {
					t.Errorf("%s lacks %s", got, content)
				}
			}
		})
	}
}

func TestAPolicyThatBothChangedIsTheTargets(t *testing.T) {
	general, photos := stardust.ForgetOptions{KeepDaily: 7}, stardust.ForgetOptions{KeepLast: 3, In: "/photos"}
	for _, contested := range []bool{false, true} {
		ours, theirs := open(t), open(t)
		for _, db := range []*stardust.DB{ours, theirs} {
			must(0, db.SetRetention(t.Context(), &stardust.ForgetOptions{KeepLast: 1, In: "/old"}))
		}
		common, want := latest(ours), []stardust.ForgetOptions{general, photos}
		must(0, errors.Join(ours.SetRetention(t.Context(), &general), ours.SetRetention(t.Context(), &photos), ours.RemoveRetention(t.Context(), "/old")))
		if contested {
			must(0, theirs.SetRetention(t.Context(), &stardust.ForgetOptions{KeepYearly: 10}))
			want[0] = stardust.ForgetOptions{KeepYearly: 10}
		}
		report := must(replay.Commits(t.Context(), ours, theirs, common))
		if got := must(theirs.Retentions()); !slices.Equal(got, want) || (len(report.Conflicts) == 1) != contested {
			t.Errorf("contested %v: %+v, %+v", contested, got, report)
		}
	}
}

func TestTheRootKeepsItsMetadata(t *testing.T) {
	need.NotOnWindows(t, need.NoModes)
	importWith := func(db *stardust.DB, mode os.FileMode) {
		dir := t.TempDir()
		must(0, os.Chmod(dir, mode))
		must(db.Tree().ImportSources(t.Context(), []stardust.ImportSource{{Local: dir, Path: "/"}}, nil))
	}
	for conflicts, want := range []os.FileMode{0o750, 0o700} {
		ours, theirs, common := diverged(t, "put f 0")
		importWith(ours, 0o750)
		if conflicts > 0 {
			importWith(theirs, want)
		}
		report := must(replay.Commits(t.Context(), ours, theirs, common))
		out := filepath.Join(t.TempDir(), "out")
		must(theirs.Tree().Export(t.Context(), "/", out, nil))
		got := must(os.Stat(out)).Mode().Perm()
		if got != want || len(report.Conflicts) != conflicts {
			t.Errorf("mode %v, want %v; conflicts %v", got, want, report.Conflicts)
		}
	}
}

func TestTransfersAndSwapsOnBothSidesKeepTheirSum(t *testing.T) {
	need.SlowUnderWine(t)
	const accounts = 8
	balance := func(db *stardust.DB, account int) int {
		return must(strconv.Atoi(string(must(fs.ReadFile(db.Tree().FS(), strconv.Itoa(account))))))
	}
	for seed := range uint64(60) {
		random := rand.New(rand.NewPCG(seed, 0))
		ours, theirs, common := diverged(t, "batch put 0 9, put 1 9, put 2 9, put 3 9, put 4 9, put 5 9, put 6 9, put 7 9")
		for _, db := range []*stardust.DB{theirs, theirs, ours, ours, ours, ours, ours, ours} {
			order := random.Perm(accounts)
			a, b := order[0], order[1]
			step := fmt.Sprintf("batch put %d %d, put %d %d", a, balance(db, a)-1, b, balance(db, b)+1)
			if random.IntN(2) == 0 {
				step = fmt.Sprintf("batch mv %d t, mv %d %d, mv t %d", a, b, a, b)
			}
			play(t, db, step)
		}
		must(replay.Commits(t.Context(), ours, theirs, common))
		sum := 0
		for account := range accounts {
			sum += balance(theirs, account)
		}
		if sum != 9*accounts {
			t.Errorf("seed %d: the sum is %d: %s", seed, sum, show(theirs, theirs.Tree()))
		}
	}
}

func TestPayloadsWithoutANameAreCarriedOver(t *testing.T) {
	ours, theirs, common := diverged(t, "put f 0")
	published := must(ours.Tree().Publish(strings.NewReader("by its digest")))
	play(t, ours, "put n 1")
	play(t, theirs, "put m 2")
	must(replay.Commits(t.Context(), ours, theirs, common))
	if _, err := theirs.Tree().Manifest(published.Digest); err != nil {
		t.Error(err)
	}
}
