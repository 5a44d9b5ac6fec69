package replay_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/history/replay"
)

const (
	unbranched = "put d/a 0; put d/b 0; put d/e/c 0"
	branched   = unbranched + "; branch s"
)

// replayed returns the target after a replay, and the report.
func replayed(t *testing.T, base, ourSteps, theirSteps string) (*stardust.DB, *replay.Report) {
	t.Helper()
	ours, theirs, common := diverged(t, base)
	play(t, ours, ourSteps)
	play(t, theirs, theirSteps)
	return theirs, must(replay.Commits(t.Context(), ours, theirs, common))
}

// published lists the files beneath /d.
func published(db *stardust.DB) string {
	isOther := func(line string) bool { return !strings.HasPrefix(line, "d/") || !strings.Contains(line, "=") }
	return strings.Join(slices.DeleteFunc(strings.Fields(show(db, db.Tree())), isOther), " ")
}

func TestAMergeAfterAReplayPublishesTheWorkOfBothSides(t *testing.T) {
	t.Parallel()
	const both, onlyTheirs = "d/a=1 d/b=2 d/e/c=0", "d/a=1 d/b=0 d/e/c=0"
	for name, c := range map[string]struct{ ours, theirs, want, kept string }{
		"shared":                 {"put s/b 2; merge s", "put s/a 1", both, "s"},
		"shared, and forgotten":  {"put s/b 2; merge s; forget", "put s/a 1", both, "s"},
		"removed there":          {"put s/b 2; merge s", "rm s/a; forget", "d/b=2 d/e/c=0", "s"},
		"merged by both":         {"put s/b 2; merge s", "put s/a 1; merge s", both, "s"},
		"only used here":         {"put s/b 1; merge s; put s/b 2", "put d/a 1", both, ""},
		"here, and forgotten":    {"put s/b 1; merge s; put s/b 2; forget", "put d/a 1", both, ""},
		"discarded":              {"rm s; untag s", "put s/a 1", onlyTheirs, "/s s"},
		"discarded, and merged":  {"rm s; untag s; forget", "put s/a 1; merge s", onlyTheirs, "/s s"},
		"discarded file by file": {"untag s; rm s/b; rm s/e/c; rm s/e; rm s/a; rm s", "put s/a 1", onlyTheirs, "s /s"},
		"saved, and discarded":   {"put s/t 2; mv s/t s/b; merge s; rm s; untag s", "put s/a 1", both, "s /s"},
		"discarded while unused": {"rm s; untag s; branch s; put s/b 2", "put d/a 1", both, ""},
	} {
		t.Run(name, func(t *testing.T) {
			db, report := replayed(t, branched, c.ours, c.theirs)
			var want []replay.Conflict
			for kept := range strings.FieldsSeq(c.kept) {
				want = append(want, replay.Conflict{Name: kept, Tag: kept[0] != '/', Reason: replay.ReasonBranch})
			}
			play(t, db, "merge s")
			got := published(db)
			if got != c.want || !slices.Equal(report.Conflicts, want) {
				t.Errorf("%s, want %s; %+v", got, c.want, report)
			}
		})
	}
}

func TestAMergeThatWasLeftOutCanBeRepeated(t *testing.T) {
	t.Parallel()
	const work = "put s/a 2; put s/b 2; merge s"
	for base, ours := range map[string]string{unbranched: "branch s; " + work, branched: work + "; put log 1; forget"} {
		db, report := replayed(t, base, ours, "put d/a 1")
		play(t, db, "put d/a 2; merge s")
		got := published(db)
		if !strings.Contains(got, "d/b=2") || !slices.Contains(report.Conflicts, replay.Conflict{Name: "s", Tag: true, Reason: replay.ReasonBranch}) {
			t.Errorf("%s: %s; %+v", ours, got, report)
		}
	}
}

func TestAReplayedTagPublishesNothingUnreviewed(t *testing.T) {
	t.Parallel()
	once, report := replayed(t, branched, "put s/b 2; branch own; put own/n 3; tag reviewed", "put s/a 1")
	if len(report.Conflicts) > 0 {
		t.Errorf("an ordinary tag has a conflict: %+v", report)
	}
	_, twice, common := diverged(t, branched)
	play(t, twice, "put elsewhere 4")
	must(replay.Commits(t.Context(), once, twice, common))
	for _, db := range []*stardust.DB{once, twice} {
		must(history.Merge(t.Context(), db, "own", "d", history.MergeOptions{Since: "own", At: "reviewed"}))
		options := history.MergeOptions{Since: "s", At: "reviewed"}
		if _, err := history.Merge(t.Context(), db, "s", "d", options); !errors.Is(err, stardust.StatusConflict) {
			t.Errorf("%s; %v", published(db), err)
		}
		play(t, db, "tag reviewed")
		must(history.Merge(t.Context(), db, "s", "d", options))
	}
}

func TestAPartialRemovalIsReportedAsOne(t *testing.T) {
	t.Parallel()
	db, report := replayed(t, unbranched, "rm d", "put d/n 1")
	if published(db) != "d/n=1" || !slices.Equal(report.Conflicts, []replay.Conflict{{Name: "/d", Reason: replay.ReasonPartlyRemoved}}) {
		t.Errorf("%s; %+v", published(db), report)
	}
}

func TestAReplayNamesTheCopiesOfAPurgedFile(t *testing.T) {
	t.Parallel()
	const purge, copies = "purge d/key; purge d/empty", "branch s; branch gone; rm gone; branch t; mv t u; put u/key new"
	for _, sides := range [][2]string{{purge, copies}, {copies, purge}} {
		_, report := replayed(t, unbranched+"; put d/key secret; put d/empty", sides[0], sides[1])
		if !slices.Equal(report.Copies, []string{"/gone/key", "/s/key", "/u/key"}) || len(report.Conflicts) > 0 {
			t.Errorf("%s: %+v", sides[0], report)
		}
	}
}

func TestOnlyMergesThatOverlapConflict(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ ours, theirs, want string }{
		"a new file":        {"put s/n 2", "put elsewhere 1", "d/a=0 d/b=0 d/e/c=0 d/n=2"},
		"each kind of edit": {"put s/b 2; mv s/a s/z; rm s/e", "put elsewhere 1", "d/b=2 d/z=0"},
		"one new directory": {"put s/n/y 2", "put d/n/x 1", "d/a=0 d/b=0 d/e/c=0 d/n/x=1 d/n/y=2"},
		"one new file":      {"put s/n/x 2; rm s/a", "put d/n/x 1", "d/a=0 d/b=0 d/e/c=0 d/n~/x=2 d/n/x=1"},
		"a name is taken":   {"mv s/a s/z; rm s/b", "put d/z 1", "d/a=0 d/b=0 d/e/c=0 d/z=1"},
		"a directory grew":  {"rm s/e; rm s/b", "put d/e/n 1", "d/a=0 d/b=0 d/e/c=0 d/e/n=1"},
	} {
		for _, after := range []string{"", "; forget"} {
			db, report := replayed(t, unbranched, "branch s; "+c.ours+"; merge s; rm s; untag s"+after, c.theirs)
			got, want := published(db), c.want
			if after == "" { // the branch stays, and has the content
				want = strings.Replace(want, " d/n~/x=2", "", 1)
			}
			if got != want {
				t.Errorf("%s%s: %s, want %s; %+v", name, after, got, want, report)
			}
		}
	}
}
