package history_test

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// commitIn is commit of edits whose paths begin with a slash, which stands for a directory.
func commitIn(t *testing.T, db *stardust.DB, directory, edits string) int64 {
	t.Helper()
	return commit(t, db.Tree().NewBatch(nil), strings.ReplaceAll(edits, " /", " /"+directory+"/"))
}

// branched returns a database with the directory app, and its branch try with the tag fork.
func branched(t *testing.T, edits string) *stardust.DB {
	db := empty(t)
	commitIn(t, db, "app", "mkdir / & "+edits)
	_, err := history.Branch(t.Context(), db, "app", "try", "fork")
	kit.Must(t, err)
	return db
}

// inApp is withAttributes of what is beneath app.
func inApp(t *testing.T, db *stardust.DB) string {
	all, _, _ := strings.Cut(withAttributes(t, db), " try/")
	return strings.TrimSpace(strings.ReplaceAll(all, "app/", ""))
}

// mergeAndUndo merges try into app, skipping the conflicts of a first attempt. It returns those, and what see says of
// the result. A second merge must change nothing, and one undo must take the first back.
func mergeAndUndo[T any](t *testing.T, db *stardust.DB, see func(*testing.T, *stardust.DB) T) (conflicts []string, result T) {
	before, things, options := inApp(t, db), thingsOf(t, db.Tree()), history.MergeOptions{Since: "fork"}
	merged, err := history.Merge(t.Context(), db, "try", "app", options)
	refused, ok := errors.AsType[*history.ConflictError](err)
	if ok {
		want(t, []string{inApp(t, db)}, before)
		options.Skip = refused.Paths()
		merged, err = history.Merge(t.Context(), db, "try", "app", options)
	}
	kit.Must(t, err)
	result = see(t, db)
	wantDifferences(t, merged.Changes, things, thingsOf(t, db.Tree()))
	again, _ := history.Merge(t.Context(), db, "try", "app", options)
	if merged.Commit != 0 {
		kit.Must(t, kit.ErrorOf(history.TakeBack(t.Context(), db, merged.Commit, nil)))
	}
	want(t, []string{inApp(t, db), fmt.Sprint(again.Commit)}, before, "0")
	return options.Skip, result
}

func TestTheRulesOfAMerge(t *testing.T) {
	const mode, time, link = `{"stardust/file":{"mode":"0600"}}`, `{"stardust/file":{"mtime":"2020-01-01T00:00:00Z"}}`, `{"stardust/file":{"link":"1:2"}}`
	for _, c := range []struct{ source, target, conflicts, want string }{
		{"put /a 1 & rm /d/x & put /e/n 2", "put /e/m 3", "", "a=1 d/ e/ e/m=3 e/n=2"},
		{"put /a 1 & mv /d/x /z", "put /a 1 & mv /d/x /z", "", "a=1 d/ z=X"},
		{"mv /d /e", "put /d/x 1", "", "a=A e/ e/x=1"},
		{"mv /a /t & mv /d /a & mv /t /d", "", "", "a/ a/x=X d=A"},
		{"patch /a " + time, "rm /a", "", "d/ d/x=X"},
		{"rm /a", "mv /a /b", "a", "b=A d/ d/x=X"},
		{"put /a 1 " + time, "patch /a " + mode, "", `a=1{"stardust/file":{"mode":"0600","mtime":"2020-01-01T00:00:00Z"}} d/ d/x=X`},
		{`patch /a {"j":1} & patch /a ` + time, `put /a 1 {"k":2}`, "", `a=1{"j":1,"k":2} d/ d/x=X`},
		{"put /a 1 & mv /d/x /x", "patch /a " + link + " & patch /d/x " + link, "", "a=1 d/ x=X" + link},
		{`put /a 1 {"object-store/etag":{"write":"1"}}`, `patch /a {"stardust/tags":{"k":"v"}}`, "", `a=1{"object-store/etag":{"write":"1"},"stardust/tags":{"k":"v"}} d/ d/x=X`},
		{`patch /a {"stardust/file":{"type":"symlink"}}`, "put /a 1", "a", "a=1 d/ d/x=X"},
		{"put /a 1 & put /n 1 & put /d/x 1", "put /a 2 & put /n 2", "a n", "a=2 d/ d/x=1 n=2"},
		{"rm /a & rm /d", `patch /a {"k":1} & put /d/x 1`, "a d/x", `a=A{"k":1} d/ d/x=1`},
		{`patch / {"k":1} & rm /a`, `patch / {"k":2}`, ".", `{"k":2} d/ d/x=X`},
		{"put /a 1 & mv /d/x /y", "mv /a /b & rm /d/x", "a y", "b=A d/"},
		{"mv /a /b", "put /b 1", "b", "a=A b=1 d/ d/x=X"},
		{"rm /d", "put /d/n 1", "d", "a=A d/ d/n=1 d/x=X"},
		{"put /d/n 1", "rm /d", "d/n", "a=A"},
		{"put /m 1 & put /n/x 1", "put /m/x 2 & put /n 2", "m n", "a=A d/ d/x=X m/ m/x=2 n=2"},
	} {
		t.Run(c.source, func(t *testing.T) {
			db := branched(t, "put /a A & put /d/x X")
			commitIn(t, db, "try", c.source)
			commitIn(t, db, "app", c.target)
			conflicts, result := mergeAndUndo(t, db, inApp)
			want(t, []string{strings.Join(conflicts, " "), result}, c.conflicts, c.want)
		})
	}
}

// filesOf returns the contents of the files whose paths have a prefix, by the rest of their paths.
func filesOf(things map[string]thing, prefix string) map[string]string {
	files := make(map[string]string)
	for at, n := range things {
		rest, ok := strings.CutPrefix(at, prefix)
		if ok && n.content != "" {
			files[rest] = n.content
		}
	}
	return files
}

// mergeByGit returns git's merge of a base, a source and a target, or nil for a conflict. Contents are single lines, so
// git merges none.
func mergeByGit(t *testing.T, sides ...model) map[string]string {
	directory := t.TempDir()
	git := func(input string, args ...string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), "git", append([]string{"-c", "user.name=t", "-c", "user.email=t@example.org"}, args...)...)
		cmd.Dir, cmd.Stdin, cmd.Env = directory, strings.NewReader(input), append(os.Environ(), "GIT_CONFIG_GLOBAL="+os.DevNull, "LC_ALL=C")
		return cmd
	}
	var stream strings.Builder
	for i, side := range sides {
		fmt.Fprintf(&stream, "commit refs/heads/side%d\ncommitter t <t@example.org> %[1]d +0000\ndata 0\n", i)
		if i > 0 {
			stream.WriteString("from refs/heads/side0\ndeleteall\n")
		}
		for at, content := range filesOf(side.byPath(), "/") {
			fmt.Fprintf(&stream, "M 100644 inline %s\ndata %d\n%s\n", at, len(content), content)
		}
	}
	kit.Run(t, git("", "init", "--template="))
	kit.Run(t, git(stream.String(), "fast-import"))
	kit.Run(t, git("", "checkout", "side2"))
	said, err := git("", "merge", "--no-commit", "side1").Output()
	if strings.Contains(string(said), "CONFLICT") {
		return nil
	}
	failure, hasFailed := errors.AsType[*exec.ExitError](err)
	if hasFailed && regexp.MustCompile(`Assertion|BUG: `).Match(failure.Stderr) { // for some swaps of a file with a directory
		t.Skipf("git has crashed: %s", failure.Stderr)
	}
	kit.Must(t, err)
	lines, _ := git("", "grep", "").Output() // fails for an empty tree
	files := make(map[string]string)
	for line := range strings.FieldsSeq(string(lines)) {
		at, content, _ := strings.Cut(line, ":")
		files[at] = content
	}
	return files
}

// editsLike returns the model after random edits that match a pattern, and those edits.
func (m model) editsLike(r *rand.Rand, count int, pattern string) (model, string) {
	var all []string
	for allowed := regexp.MustCompile(pattern); len(all) < count; {
		next, steps := m.edit(r, false)
		if allowed.MatchString(steps[0]) {
			m, all = next, append(all, strings.Join(steps, " & "))
		}
	}
	return m, strings.Join(all, " & ")
}

// Where both merge, the trees must be equal. Git has no directories and guesses renames, so the two must agree on
// conflicts only where files are written and removed.
func TestMergesAgreeWithGit(t *testing.T) {
	need.Long(t)
	need.Ask(t, need.Git)
	outcomes := make(map[string]int)
	for seed := range need.Seeds(t, 40, 1000) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r, isPlain, verbs := rand.New(rand.NewPCG(seed, 2)), seed%4 == 0, "^(put|rm|mkdir|mv) "
			if isPlain {
				verbs = "^(put|rm) "
			}
			base, first := model{}.editsLike(r, 30, verbs)
			source, inSource := base.editsLike(r, 1+r.IntN(3), verbs)
			target, inTarget := base.editsLike(r, 1+r.IntN(3), verbs)
			t.Logf("base: %v\nsource: %s\ntarget: %s", filesOf(base.byPath(), "/"), inSource, inTarget)
			db := branched(t, first)
			commitIn(t, db, "try", inSource)
			commitIn(t, db, "app", inTarget)
			conflicts, ours := mergeAndUndo(t, db, func(t *testing.T, db *stardust.DB) map[string]string { return filesOf(thingsOf(t, db.Tree()), "/app/") })
			theirs := mergeByGit(t, base, source, target)
			weMerge, gitMerges := conflicts == nil, theirs != nil
			outcomes[fmt.Sprint("we ", weMerge, ", git ", gitMerges)]++
			if weMerge && gitMerges && !maps.Equal(ours, theirs) || isPlain && weMerge != gitMerges {
				t.Errorf("we have %v with the conflicts %q, and git has %v", ours, conflicts, theirs)
			}
		})
	}
	t.Log(outcomes)
}

func TestABranchIsMergedAsReviewedAndThenAgain(t *testing.T) {
	db := branched(t, "put /a 0")
	reviewed := commitIn(t, db, "try", "put /a 1 & put /b 1 & put /c/x 1")
	commitIn(t, db, "try", "put /a 2")
	merged, err := history.Merge(t.Context(), db, "try", "app", history.MergeOptions{Since: "fork", At: fmt.Sprint(reviewed), Skip: []string{"/try/b", "./c/"}})
	kit.Must(t, err, db.SetTag(t.Context(), "fork", merged.At))
	want(t, []string{inApp(t, db)}, "a=1")
	_, err = db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1})
	kit.Must(t, err)
	conflicts, result := mergeAndUndo(t, db, inApp)
	want(t, append(conflicts, result), "a=2")
}

func TestATransactionThatDiscardsABranchLosesNoLateWork(t *testing.T) {
	db := branched(t, "put /d/a 0")
	mergeIn := func(b *stardust.Batch) error {
		_, err := history.MergeInBatch(t.Context(), db, b, "try", "app", history.MergeOptions{Since: "fork"})
		return err
	}
	own := db.Tree().NewBatch(nil)
	kit.Must(t, own.WriteFile("try/d/own", nil, nil))
	if err := mergeIn(own); !errors.Is(err, stardust.StatusInvalidArgument) {
		t.Errorf("after an edit of the source: %v", err)
	}
	kit.Must(t, own.Close())
	for _, late := range []string{"put try/d/a 1", "put try/d/b 2", "put app/other 3"} {
		b := db.Tree().NewBatch(nil)
		kit.Must(t, mergeIn(b), b.Delete("try", &stardust.DeleteOptions{Recursive: true}))
		play(t, db, late)
		_, err := b.Commit()
		if errors.Is(err, stardust.StatusConflict) != strings.Contains(late, "try") {
			t.Errorf("after %q: %v", late, err)
		}
	}
	want(t, []string{contents(t, db)}, "app/ app/d/ app/d/a=1 app/d/b=2 app/other=3")
}

func TestTheRootCanBeBranched(t *testing.T) {
	db := empty(t)
	play(t, db, "put a 1")
	_, err := history.Branch(t.Context(), db, "/", "try", "fork")
	kit.Must(t, err)
	play(t, db, "mv try/a try/b", "patch try {color red}")
	_, err = history.Merge(t.Context(), db, "try", "/", history.MergeOptions{Since: "fork"})
	want(t, []string{fmt.Sprint(err), contents(t, db)}, "<nil>", "b=1 try/ try/b=1")
}

func TestABadBranchOrMergeChangesNothing(t *testing.T) {
	db := branched(t, "put /a 0")
	play(t, db, "put try/a 1")
	ctx, commits := stardust.TrackCommits(t.Context())
	for arguments, message := range map[string]string{
		"app try new": `path "try" exists`, "app new fork": `tag "fork" exists`, "app new 12": "mistaken", "app/a new new": "not a directory", "no new new": "not exist",
		"try no fork latest x": `target "/no" does not`, "try app 0 latest x": "at revision 0", "try app fork 0 x": "before since",
		"try try/d fork latest x": "within it", "try app fork latest ../a": "skip", "try app frok latest x": "frok",
	} {
		var err error
		a := strings.Fields(arguments)
		if len(a) == 3 {
			_, err = history.Branch(ctx, db, a[0], a[1], a[2])
		} else {
			_, err = history.Merge(ctx, db, a[0], a[1], history.MergeOptions{Since: a[2], At: a[3], Skip: a[4:]})
		}
		if !strings.Contains(fmt.Sprint(err), message) || commits.Last() != 0 {
			t.Errorf("%s: %v, and the commit %d", arguments, err, commits.Last())
		}
	}
}

func TestOneOfRacingBranchesGetsTheTag(t *testing.T) {
	db := empty(t)
	play(t, db, "put app/a 1")
	var racers sync.WaitGroup
	for i := range 8 {
		racers.Go(func() { _, _ = history.Branch(t.Context(), db, "app", fmt.Sprint("try", i), "fork") })
	}
	racers.Wait()
	left := strings.Fields(contents(t, db))
	tagged, errTag := (*core.DB)(db).TagRevision("fork")
	branch, err := nodes.Resolve(db.Tree(), left[len(left)-2])
	if errTag != nil || err != nil || len(left) != 4 || branch.Revision != tagged {
		t.Errorf("%q are left, and the tag is at %d: %v, %v", left, tagged, errTag, err)
	}
}

func TestLargeBranchesAndMergesAreWholeOrNothing(t *testing.T) {
	need.NoRace(t)
	db := empty(t)
	fillBeyondOneCommit(t, db, "app/d")
	whole := contents(t, db)
	fork, err := history.Branch(t.Context(), db, "app", "try", "fork")
	kit.Must(t, err)
	_, err = nodes.Resolve(treeAt(t, db, fork-1), "try")
	if err == nil {
		t.Error("a part of the branch could be edited before its tag")
	}
	want(t, []string{contents(t, db)}, whole+" "+strings.ReplaceAll(whole, "app", "try"))
	fillBeyondOneCommit(t, db, "try/e")
	fillBeyondOneCommit(t, db, "try/f")
	_, err = history.Merge(t.Context(), db, "try", "app", history.MergeOptions{Since: "fork"})
	want(t, []string{codeOf(err)}, stardust.CodeTooLarge)
	merged, err := history.Merge(t.Context(), db, "try", "app", history.MergeOptions{Since: "fork", Skip: []string{"f"}})
	if err != nil || len(merged.Changes) != 21 || merged.Changes[0].After.Record.Revision != merged.Commit {
		t.Errorf("%d changes: %v", len(merged.Changes), err)
	}
}

// Allocations stand for the work, since a test is never timed.
func TestTheCostOfAMergeFollowsItsChanges(t *testing.T) {
	need.NoRace(t)
	allocations := func(files int) float64 {
		edits := make([]string, files)
		for i := range edits {
			edits[i] = fmt.Sprintf("put /%d 0", i)
		}
		db := branched(t, strings.Join(edits, " & "))
		commitIn(t, db, "try", "put /7 1 & rm /8 & mv /9 /new")
		return testing.AllocsPerRun(1, func() {
			_, err := history.Merge(t.Context(), db, "try", "app", history.MergeOptions{Since: "fork", DryRun: true})
			kit.Must(t, err)
		})
	}
	few, many := allocations(1000), allocations(10000)
	if many > 2*few {
		t.Errorf("%v allocations among few files, and %v among many", few, many)
	}
}
