package history_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// mergeOnce returns app after a merge of try, or the conflicts.
func mergeOnce(m *mishap, options history.MergeOptions) string {
	_, err := history.Merge(m.Context(), m.db, "try", "app", options)
	refused, hasConflicts := errors.AsType[*history.ConflictError](err)
	if hasConflicts {
		return fmt.Sprint(refused, ": ", describeConflicts(refused))
	}
	kit.Must(m, err)
	return inApp(m.T, m.db)
}

func TestAMergeSaysWhatEachSideDid(t *testing.T) {
	for steps, result := range map[string]string{
		"put try/a 1 & put app/a 2":                               "1 conflict: a: changed its content, changed its content",
		"put try/n 1 & put app/n 2":                               "1 conflict: n: put a file there, put another file there",
		"mv try/d try/e & put app/d/x 1 & rm app/a & put try/a 1": "1 conflict: a: changed its content, removed or renamed it",
		"mv try/a try/n & put app/n A":                            `1 conflict: n: renamed "a" to it, put another file there`,
		"mv try/a try/n & mv app/a app/n & put app/n 2":           `1 conflict: n: renamed "a" to it, put another file there`,
		"mv try/a try/d/a & rm app/d":                             `1 conflict: d/a: renamed "a" to it, removed or renamed its directory`,
		"rm try/a & put try/d/x 1 & put app/a 1 & rm app/d":       "2 conflicts: a: removed it, changed its content; d/x: changed its content, removed or renamed it",
	} {
		m := &mishap{T: t, db: branched(t, "put /a A & put /d/x X")}
		m.tell(steps)
		want(t, []string{mergeOnce(m, history.MergeOptions{})}, result)
	}
}

func TestASkippedPathIsRelativeOrOfEitherSide(t *testing.T) {
	for skip, result := range map[string]string{
		"a":      "a=A n=X try/ try/a=1",
		"/try/a": "a=A n=X try/ try/a=1",
		"/app/a": "a=A n=X try/ try/a=1",
		"/a":     "a=A n=X try/ try/a=1",
		"try/a":  "a=1 n=X try/ try/a=T",
		"x":      "a=1 try/ try/a=1 x=X",
	} {
		m := &mishap{T: t, db: branched(t, "put /a A & put /x X & put /try/a T")}
		m.tell("put try/a 1 & put try/try/a 1 & mv try/x try/n")
		want(t, []string{mergeOnce(m, history.MergeOptions{Skip: []string{skip}})}, result)
	}
	m := &mishap{T: t, db: branched(t, "put /a A & put /app/a T")}
	m.tell("put try/a 1 & put try/app/a 1")
	mergeOnce(m, history.MergeOptions{Skip: []string{"app/a"}})
	want(t, []string{contents(t, m.db)}, "app/ app/a=1 app/app/ app/app/a=T try/ try/a=1 try/app/ try/app/a=1")
	_, err := history.Merge(t.Context(), m.db, "try", "app", history.MergeOptions{Skip: []string{""}})
	if err == nil || !strings.Contains(err.Error(), "no path within") {
		t.Errorf("an empty path gives %v", err)
	}
}

func TestAMergeRefusesASkipThatOnlyMatchesAsAPattern(t *testing.T) {
	s := newStory(t)
	s.tell(worked + "rm try/b; put app/own 1; put try/d/secret 1; put try/d/test.env 1")
	for _, skip := range []string{"*.env", "secret", "d/*", "/try/**/*.env", "*.{env,key}", "?"} {
		s.tell("merge try app skip=" + skip + " ! no patterns")
	}
	for _, skip := range [][]string{{".git", "*.key", "a", "b", "own", ".", "a/beneath", "/secret", "[x"}, {"/try/d", "*.env"}} {
		_, err := history.Merge(t.Context(), s.db, "try", "app", history.MergeOptions{Skip: skip, DryRun: true})
		kit.Must(t, err)
	}
}

func TestARemovalOfWhatTheTargetHasRenamedIsAConflict(t *testing.T) {
	for steps, renamed := range map[string]string{
		"mv app/d app/e": "e/key",
		"mv app/d/key app/k; put app/k 2; put z 1; forget":    "k",
		"mv app/d app/e; put app/e/t 2; mv app/e/t app/e/key": "e/key",
		"begin; mv app/d app/e":                               "e/key",
		"mv app/d app/e; mv app old; branch old app":          "e/key",
		"rm try/d; mv app/d app/e; rm app/e/key":              "e",
		"mv app/d app/e; rm app/e/key":                        "",
		"mv app/d elsewhere":                                  "",
		"rm app/d/key":                                        "",
	} {
		s := newStory(t)
		s.tell("put app/d/key 1; branch app try; rm try/d/key; " + steps)
		if renamed == "" {
			s.tell("merge try app")
			continue
		}
		s.tell(fmt.Sprintf("merge try app ! the source removed it, and the target has it as %q now", renamed))
		s.tell("delete try ! unmerged; merge try app skip=d; delete try")
	}
}

func TestAMergeWithSinceFollowsARenameThatAForgetHasBlurred(t *testing.T) {
	m := &mishap{T: t, db: branched(t, "put /a A")}
	m.tell("put try/t A; mv try/t try/a; mv try/a try/b; put app/a 2; put z 1; put z 2; forget")
	want(t, []string{mergeOnce(m, history.MergeOptions{Since: "fork"})}, "b=2")
}

func TestOnlyAMergeWithoutSinceFollowsAFileThatWasStoredAgain(t *testing.T) {
	for since, result := range map[string]string{"": `1 conflict: b: renamed "a" to it, removed or renamed it`, "fork": "b=1"} {
		m := &mishap{T: t, db: branched(t, "put /a A")}
		m.tell("rm try/a; put try/a 1; mv try/a try/b; rm app/a")
		want(t, []string{mergeOnce(m, history.MergeOptions{Since: since})}, result)
	}
}

func TestAMergeHasItsMessage(t *testing.T) {
	m := &mishap{T: t, db: branched(t, "put /a A")}
	m.tell("put try/a 1")
	merged, err := history.Merge(t.Context(), m.db, "try", "app", history.MergeOptions{Message: "reviewed"})
	kit.Must(t, err)
	var messages []string
	for transaction, err := range m.db.Tree().Commits(merged.Commit) {
		kit.Must(t, err)
		messages = append(messages, transaction.Message())
	}
	want(t, messages, "reviewed")
}

func TestRareBranchesKeepTheirBase(t *testing.T) {
	const old = named + "old-tag fork; "
	tellAll(t, map[string]string{
		"moved in the transaction":          worked + "begin; mv try moved; merge moved app at=latest; commit; has app a=1 b=0",
		"another directory moved in it":     "put x/a 1; begin; mv x y; merge y app at=latest ! does not exist; commit",
		"a tag moved to before it":          "mark r; " + named + "tag fork r; merge try app ! without it",
		"its base is forgotten":             "branch app try; mark b; put try/a 1; merge try app; drop b; undo; merge try app ! branch anew, and copy",
		"at, before it came back":           worked + "mark r; put try/b 1; rm try; undo; merge try app at=r; has app a=1 b=0; merge try app; has app a=1 b=1",
		"a branch that holds its origin":    "branch app app/x/try fork; put app/x/try/a 1; merge app/x/try app; list /app/x/try>/app:0",
		"a change into the branch itself":   "branch app app/try; put app/try/try/a 1; merge app/try app ! source itself",
		"a rename into the branch itself":   "branch app app/try; mv app/try/a app/try/try/c; merge app/try app skip=try/x ! 2 conflicts",
		"a branch into its own directory":   "branch app try; put x/a 1; branch x y; merge x y ! catch_up",
		"a branch into a stranger's":        "branch app try; put x/a 1; branch x y; merge try y ! no_base",
		"since, of a renamed stranger":      named + "put x/a 1; merge x app since=fork ! does not exist",
		"since, after it came back":         named + "rm try; undo; merge try app since=fork; has app a=1 b=0",
		"since, to an unrelated branch":     named + "put x/a 0; branch x y; merge try y since=fork; merge try app ! no_base",
		"since, to another's origin":        named + "put x/a 0; branch x y; merge try x since=fork; merge try app ! no_base",
		"since, with an old tag":            old + "put live/a 0; merge try live since=fork; merge try app ! no_base",
		"since, beside another branch":      named + "branch app other; put other/b 1; merge try app since=fork; merge other app; has app a=1 b=1",
		"an old tag's branch into another":  old + "branch app other; put other/b 1; merge other try ! no_base",
		"an old tag beside a deletion":      old + "branch app other; delete other; list /try>:1; delete try ! 1 unmerged",
		"a deleted target with an old tag":  old + "branch try sub; put sub/b 1; delete try force; merge sub app ! no_base",
		"since, beside a plain tag":         named + "tag v1; put live/a 0; merge try live since=fork; merge try app; has app a=1 b=0",
		"since, into the root":              named + "tag v1; put a 0; merge try / since=v1; merge try app; has app a=1 b=0",
		"since, into a restored target":     named + "mark r; rm app; restore r app; merge try app since=fork; merge try app ! no_base",
		"since, after a rename and an undo": named + "mv try x; merge x app since=fork; undo; merge x app; has app a=1 b=0",
		"the root is no branch":             "tag v1; put x/a 1; merge x / ! not_a_branch",
		"an undo beside a plain tag":        worked + "begin; put x 1; commit; mark r; tag v1; undo r; tags 2",
		"a file of a deleted branch":        named + "merge try app; delete try; undo latest try/a; has try a=1",
		"a merge into the root":             "branch / try; put try/app/a 1; merge try /; put try/app/b 1; merge try /; has app a=1 b=1",
		"into a branch of the same batch":   named + "begin; put x 1; put y 1; commit; begin; branch app next; merge try next; commit; has next a=1 b=0",
		"the undo of one of two merges":     worked + "branch app other; put other/b 1; merge try app; mark r; merge other app; undo r; list /other>/app:0 /try>/app:1",
		"an undo in the branch":             worked + "merge try app skip=a; undo latest try ! nothing_to_undo; list /try>/app:0",
		"an undo in a new target":           worked + "branch app next; merge try next; undo latest next; merge try app; has app a=1 b=0",
		"the undo of a deletion, in part":   named + "merge try app; delete try; undo latest try; list /try>/app:0",
		"a deletion whose tag is taken":     named + "merge try app; delete try; mark r; tag fork; undo r; list",
	})
}

func TestAMergeOfOnlySkipsIsNotTheLatestChangeOfAPath(t *testing.T) {
	s := newStory(t)
	s.tell(worked + "mark r; merge try app skip=a")
	latest, err := history.ResolveUndo(t.Context(), s.db, history.Latest, "try")
	want(t, []string{fmt.Sprint(latest, err)}, fmt.Sprint(s.marks["r"], nil))
}

func TestAMergeOfTooManyFilesSaysHowToDivideIt(t *testing.T) {
	need.BeforeRelease(t)
	db := branched(t, "put /a A")
	for part := range 2 {
		_, err := db.Tree().Transact(func(b *stardust.Batch) (err error) {
			for i := 0; i <= stardust.MaxEdits/2 && err == nil; i++ {
				err = b.Mkdir(fmt.Sprintf("try/%d-%d", part, i), nil)
			}
			return err
		})
		kit.Must(t, err)
	}
	for since, advice := range map[string]string{"": "with at", "fork": "skip some directories"} {
		_, err := history.Merge(t.Context(), db, "try", "app", history.MergeOptions{Since: since})
		if codeOf(err) != stardust.CodeTooLarge || !strings.Contains(err.Error(), advice) {
			t.Errorf("since %q: %v", since, err)
		}
	}
}
