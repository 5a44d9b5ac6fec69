package replay_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/history/replay"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// summary lists the members of each conflict that are set.
func summary(conflicts []replay.Conflict) string {
	var lines []string
	for _, c := range conflicts {
		lines = append(lines, strings.Join(strings.Fields(fmt.Sprintln(c.Name, c.Reason, c.Kind, c.KeptAs, c.OtherAt, c.Attribute, c.Value, c.OtherValue)), " "))
	}
	return withoutRandomNames(strings.Join(lines, ", "))
}

func withoutRandomNames(text string) string {
	return regexp.MustCompile(`\.conflict-[a-z2-7]{8}|-[a-z2-7]{8}\b`).ReplaceAllString(text, "~")
}

const (
	sed   = "put d/t 1; mv d/t d/a"
	vim   = "mv d/a d/a~; put d/a 1; rm d/a~"
	unzip = "rm d/a; put d/a 1"
	label = "patch d/a {my {k 1}}"
)

func TestAFileIsFollowedThroughSavesAndUndos(t *testing.T) {
	t.Parallel()
	need.SlowUnderWine(t)
	const rest, labeled = " d/b=0 d/e/c=0", "d/a=1my:{k:1} d/b=0 d/e/c=0"
	for _, c := range []struct{ ours, theirs, want, conflicts string }{
		{sed, label, labeled, ""},
		{vim, label, labeled, ""},
		{unzip, label, labeled, ""},
		{label, sed, labeled, ""},
		{label, vim, labeled, ""},
		{label, unzip, labeled, ""},
		{label, "mv d/a d/a~; put d/a 1", "d/a=1my:{k:1} d/a~=0" + rest, ""},
		{"mv d/a d/a~; put d/a 1", label, "d/a=1my:{k:1} d/a~=0" + rest, ""},
		{sed + "; put d/t 2; mv d/t d/a", label + "; mv d/a d/z", "d/b=0 d/e/c=0 d/z=2my:{k:1}", ""},
		{"put d/t 0; mv d/t d/a", "put d/a 2", "d/a=2" + rest, ""},
		{sed, "put d/a 2", "d/a~=1 d/a=2" + rest, "/d/a content /d/a~ /d/a"},
		{vim + "; " + vim, "put d/a 2", "d/a~=1 d/a=2" + rest, "/d/a content /d/a~ /d/a"},
		{sed + "; rm d/a", label, "d/a=1my:{k:1}" + rest, "/d/a removal /d/a"},
		{unzip, "rm d/a", "d/a=1" + rest, ""},
		{unzip + "; mv d/a d/z", "rm d/a", "d/b=0 d/e/c=0 d/z=1", ""},
		{"put d/a 1; put d/n 1; rm d/b; mv d/e d/f", "rm d; undo", "d/a=1 d/f/c=0 d/n=1", ""},
		{"rm d; undo", "put d/a 1; put d/n 1; rm d/b; mv d/e d/f", "d/a=1 d/f/c=0 d/n=1", ""},
		{"rm d/e; undo", "rm d/e", "d/a=0 d/b=0", ""},
		{"rm d; undo; " + label, "rm d; undo; put d/a 1", labeled, ""},
	} {
		for _, after := range [][2]string{{}, {"; forget", ""}, {"", "; forget"}} {
			db, report := replayed(t, unbranched, c.ours+after[0], c.theirs+after[1])
			want := c.want
			if after[0] != "" && strings.HasSuffix(c.ours, "rm d/a") { // the forget has taken the save
				want = strings.Replace(want, "a=1", "a=0", 1)
			}
			if published(db) != want || summary(report.Conflicts) != c.conflicts {
				t.Errorf("%s | %s | %q: %s, want %s; %s", c.ours, c.theirs, after, published(db), want, summary(report.Conflicts))
			}
		}
	}
}

func TestAFileThatIsStoredAgainIsFollowedThroughMoves(t *testing.T) {
	t.Parallel()
	need.SlowUnderWine(t)
	const moved = "d/b=0 d/e/c=0 d/z=1my:{k:1}"
	for steps, want := range map[string]string{
		unzip + "; mv d/a d/z":                             moved,
		"mv d/a d/z; rm d/z; put d/z 1":                    moved,
		"rm d/a; put d/a 2; " + unzip + "; mv d/a d/z":     moved,
		unzip + "; mv d/a d/z; put d/a 2":                  "d/a=2 " + moved,
		"fork s; rm s/a; put s/a 1; mv s/a s/z; publish s": moved,
		"fork s; mv s/a s/z; rm s/z; put s/z 1; publish s": moved,
	} {
		for _, sides := range [][2]string{{label, steps}, {steps, label}} {
			db, report := replayed(t, unbranched, sides[0], sides[1])
			if published(db) != want || len(report.Conflicts) > 0 {
				t.Errorf("%q: %s, want %s; %s", sides, published(db), want, summary(report.Conflicts))
			}
		}
	}
}

func TestAConflictIsWhatBothHaveChangedInTheEnd(t *testing.T) {
	t.Parallel()
	need.SlowUnderWine(t)
	const rest, other = " d/b=0 d/e/c=0", "patch d/a {my {k 2}}"
	for _, c := range []struct{ ours, theirs, want, conflicts string }{
		{label, other, "d/a=0my:{k:2}" + rest, `/d/a attribute /d/a my {"k":1} {"k":2}`},
		{label + "; undo", other, "d/a=0my:{k:2}" + rest, ""},
		{label + "; undo", label, "d/a=0my:{k:1}" + rest, ""},
		{label + "; " + other, other, "d/a=0my:{k:2}" + rest, ""},
		{label + "; patch d/a {x 1}; mv d/a d/z", other, "d/b=0 d/e/c=0 d/z=0my:{k:2}", `/d/a attribute /d/z my {"k":1} {"k":2}`},
		{"put d/n 1; patch d/n {my {k 1}}; forget", "put d/n 1; patch d/n {my {k 2}}", "d/a=0" + rest + " d/n=1my:{k:2}", `/d/n attribute /d/n my {"k":1} {"k":2}`},
		{"patch d/e {my {k 1}}", "rm d/e", "d/a=0 d/b=0", `/d/e attribute my {"k":1}`},
		{"patch d/e {my {k 1}}; undo", "rm d/e", "d/a=0 d/b=0", ""},
		{"put d/a 1; undo", "put d/a 2", "d/a=2" + rest, ""},
		{"put d/a 1; undo", "put d/a 1", "d/a=1" + rest, ""},
		{"put d/a 1; " + label + "; put d/a 2", "put d/a 2", "d/a=2my:{k:1}" + rest, ""},
		{"put d/a 1; undo", "rm d/a", "d/b=0 d/e/c=0", ""},
		{"put d/a 1; rm d/a", "rm d/a", "d/b=0 d/e/c=0", ""},
		{"rm d/e", "rm d/e; put d/e/c 0", "d/a=0" + rest, "/d/e removal /d/e, /d/e/c removal /d/e/c"},
		{"rm d/e; put d/e/c 0", "rm d/e", "d/a=0" + rest, ""},
		{sed, "rm d/a; put d/a 0", "d/a=1" + rest, ""},
		{"put d/a 1; " + label + "; put d/a 0", "rm d/a", "d/a~=0my:{k:1}" + rest, "/d/a removed /d/a~"},
		{"put d/a 1; rm d/a", "put d/a 2", "d/a=2" + rest, "/d/a removal /d/a"},
		{"put d/a 1; mv d/a d/z", "put d/a 2", "d/a=2" + rest + " d/z=1", "/d/a content /d/z /d/a"},
		{"mv d/a d/y", "mv d/a d/z", "d/b=0 d/e/c=0 d/z=0", "/d/y move /d/z"},
		{"mv d/a d/y; undo", "mv d/a d/z", "d/b=0 d/e/c=0 d/z=0", ""},
		{"mv d/e d/f; undo", "rm d/e", "d/a=0 d/b=0", ""},
		{"mv d/e d/f", "rm d/e", "d/a=0 d/b=0", "/d/f removed"},
		{"put d/n 1", "put d/n 2", "d/a=0" + rest + " d/n~=1 d/n=2", "/d/n name /d/n~ /d/n"},
		{"put d/n 1; mv d/n d/m", "put d/n 2", "d/a=0" + rest + " d/m=1 d/n=2", ""},
		{"put d/n 1; mv d/n d/m", "put d/n 1", "d/a=0" + rest + " d/m=1 d/n=1", ""},
		{"put d/e/n 1", "rm d/e", "d/a=0 d/b=0 d/e/n~=1", "/d/e/n directory /d/e/n~"},
		{"put d/e/n 1; mv d/e/n d/n", "rm d/e", "d/a=0 d/b=0 d/n=1", ""},
		{"put d/n 1; put d/n 2", "put d/n 2", "d/a=0" + rest + " d/n=2", ""},
		{"put d/n 1; patch d/n {my {k 1}}", "put d/n 1", "d/a=0" + rest + " d/n=1my:{k:1}", ""},
		{"put d/n 1; put d/n 2", "put d/n 1", "d/a=0" + rest + " d/n~=2 d/n=1", "/d/n content /d/n~ /d/n"},
		{"put d/n/f 1; mv d/n d/m", "put d/n/g 2", "d/a=0" + rest + " d/m/f=1 d/n/g=2", ""},
		{"put d/n 1; put d/n 2; put d/n 1", "put d/n 1", "d/a=0" + rest + " d/n=1", ""},
		{"put d/n 1; patch d/n {my {k 1}}; put d/n 2", "put d/n 2", "d/a=0" + rest + " d/n=2my:{k:1}", ""},
		{"put d/n 1; put d/n 2; put d/n 3", "put d/n 2", "d/a=0" + rest + " d/n~=3 d/n=2", "/d/n content /d/n~ /d/n"},
		{"put d/n 1; put d/n 3", "put d/n 2", "d/a=0" + rest + " d/n~=3 d/n=2", "/d/n name /d/n~ /d/n"},
		{"put d/a 1; " + label + "; put d/a 0", "put d/a 2", "d/a=2my:{k:1}" + rest, ""},
		{"put d/a 1; mv d/a d/e/a; put d/e/a 0", "rm d/a", "d/b=0 d/e/a=0 d/e/c=0", "/d/a removed /d/e/a"},
		{sed, "rm d/a", "d/a=1" + rest, ""},
		{"put d/t 0; mv d/t d/a", "rm d/a", "d/a=0" + rest, ""},
		{"rm d/e; put d/e/c 1", "rm d/e", "d/a=0 d/b=0 d/e/c=1", ""},
		{label, "rm d/a; mv d/b d/a", "d/a=0my:{k:1} d/e/c=0", ""},
		{"put d/e/t 1; mv d/e/t d/e/c", "mv d/e/c d/c; rm d/e", "d/a=0 d/b=0 d/c=1", ""},
		{"mv d/e/c d/e/c~; put d/e/c 1; rm d/e/c~", "mv d/e/c d/c; rm d/e", "d/a=0 d/b=0 d/c=1", ""},
		{sed, "put d/t 2; " + label, "d/a=1my:{k:1}" + rest + " d/t=2", ""},
		{sed, "put d/t 1; " + label, "d/a=1my:{k:1}" + rest + " d/t=1", ""},
		{"mv d/e d/f/e", "put d/f/x 1", "d/a=0 d/b=0 d/f/e/c=0 d/f/x=1", ""},
		{"patch d/e {my {k 1}}; patch d/e {my null}", "rm d/e", "d/a=0 d/b=0", ""},
	} {
		db, report := replayed(t, unbranched, c.ours, c.theirs)
		if published(db) != c.want || summary(report.Conflicts) != c.conflicts {
			t.Errorf("%s | %s: %s, want %s; %s", c.ours, c.theirs, published(db), c.want, summary(report.Conflicts))
		}
	}
}

func TestAReplacedNodeIsInPlaceOrReported(t *testing.T) {
	t.Parallel()
	const swapped, files = "put d/n/c 1; rm d/e; mv d/n d/e", "d/a=0 d/b=0 "
	for _, c := range []struct{ ours, theirs, want, conflicts string }{
		{swapped, "put d/e/x 2", files + "d/e~/c=1 d/e/x=2", "/d/e partly_removed, /d/e name /d/e~ /d/e"},
		{swapped, "put d/e/c 2", files + "d/e~/c=1 d/e/c=2", "/d/e removal /d/e, /d/e name /d/e~ /d/e"},
		{swapped, "mv d/e d/f", files + "d/e/c=1 d/f/c=0", "/d/e removal /d/f"},
		{swapped, "rm d/e", files + "d/e/c=1", ""},
		{"rm d/e; batch read d/b, put d/n/c 1; mv d/n d/e", "put d/e/x 2", files + "d/e~/c=1 d/e/x=2", "/d/e partly_removed, /d/e name /d/e~ /d/e"},
		{"put d/n 0; rm d/n; fork s; put s/n 1; put s/a 2; publish s", "mv d/a d/n", "d/b=0 d/e/c=0 d/n=0", "/d/n merge /s /d"},
		{"mv d/e d/n; rm d/n", "put d/n 1; put d/e/x 2", files + "d/n~/x=2 d/n=1", "/d/n name /d/n~ /d/n, /d/n partly_removed"},
		{"batch mv d/b d/t, mv d/a d/b, mv d/t d/a; undo", "put d/b 2", "d/a=0 d/b=2 d/e/c=0", ""},
		{"mv d/a d/n; batch read d/b, put d/n 1; mv d/n d/z", "put d/n 2", "d/b=0 d/e/c=0 d/n~=0 d/n=2 d/z=1", "/d/n name /d/n~ /d/n, /d/n transaction /d/z"},
	} {
		db, report := replayed(t, unbranched, c.ours, c.theirs)
		if published(db) != c.want || summary(report.Conflicts) != c.conflicts {
			t.Errorf("%s | %s: %s, want %s; %s", c.ours, c.theirs, published(db), c.want, summary(report.Conflicts))
		}
	}
}

// The source removes a node that the target has changed, and later puts another node at that path.
func TestARemovalIsReportedUnlessTheReplacementTakesOver(t *testing.T) {
	t.Parallel()
	const rest, labeled = " d/b=0 d/e/c=0", "d/a=0my:{k:1}"
	for _, c := range []struct{ ours, theirs, want, conflicts string }{
		{"rm d/e; batch read d/b, put d/n/c 1; mv d/n d/e; mv d/e d/z", "put d/e/x 2", "d/a=0 d/b=0 d/e/x=2 d/z/c=1", "/d/e partly_removed"},
		{"rm d/a; batch read d/b, put d/a 1", label, "d/a~=1 " + labeled + rest, "/d/a removal /d/a, /d/a transaction /d/a~"},
		{"rm d/a; fork s; put s/a 1; put s/b 1; publish s", label + "; put d/b 2", labeled + " d/b=2 d/e/c=0", "/d/b merge /s /d, /d/a removal /d/a"},
		{"rm d/e; batch read d/b, put d/e/c 1", "put d/e/x 2", "d/a=0 d/b=0 d/e/c=1 d/e/x=2", ""},
		{"rm d/a; batch read d/b, put d/t 1; mv d/t d/a", label, "d/a=1my:{k:1}" + rest, ""},
		{"rm d/a; fork s; put s/a 1; publish s", label, "d/a=1my:{k:1}" + rest, ""},
	} {
		db, report := replayed(t, unbranched, c.ours, c.theirs)
		if published(db) != c.want || summary(report.Conflicts) != c.conflicts {
			t.Errorf("%s | %s: %s, want %s; %s", c.ours, c.theirs, published(db), c.want, summary(report.Conflicts))
		}
	}
}

func TestAPurgeFindsAReplayedSave(t *testing.T) {
	t.Parallel()
	db, _ := replayed(t, unbranched, "put d/t secret; mv d/t d/a", label)
	digest := must(nodes.Resolve(db.Tree(), "d/a")).Digest
	play(t, db, "purge d/a")
	if _, err := db.Tree().Manifest(digest); err == nil {
		t.Error("the content is still stored")
	}
}

func branchesOf(t *testing.T, db *stardust.DB) string {
	var all []string
	for _, b := range must(history.Branches(t.Context(), db)) {
		all = append(all, fmt.Sprint(b.Path, ":", b.Unmerged))
	}
	return withoutRandomNames(strings.Join(all, " "))
}

// catchUp replaces the branch /s by a new one that has its work.
const catchUp = "fork n; publish s n; discard s; mv n s"

// Nobody removes a file here, so no merge after the replay may remove one.
func TestNoEndOfABranchEmptiesItsSuccessor(t *testing.T) {
	t.Parallel()
	need.SlowUnderWine(t)
	days := []string{
		"discard s", "rm s", "discard s; undo", "discard s; undo; put s/a 1", "put s/a 1", "put s/b 2; publish s", catchUp, "put s/b 2; " + catchUp,
		"discard s; fork s", "rm s; fork s; put s/n 1; mv s m", "put s/a 1; publish s; discard s; fork s; put s/a 2", "discard s; put s/a 0",
		"discard s; fork s; discard s; fork s", catchUp + "; put x 1; forget", "rm s; fork s; put s/n 1; forget",
	}
	for _, ours := range days {
		for _, theirs := range days {
			if strings.HasSuffix(ours, "forget") && strings.HasSuffix(theirs, "forget") {
				continue // neither side would have the common revision
			}
			db, _ := replayed(t, unbranched+"; fork s", ours, theirs)
			for _, branch := range must(history.Branches(t.Context(), db)) {
				_ = do(db, "publish "+branch.Path) // a refusal is safe
			}
			for _, file := range []string{"d/a=", "d/b=", "d/e/c="} {
				if !strings.Contains(published(db), file) {
					t.Errorf("%s | %s: %s", ours, theirs, published(db))
					break
				}
			}
		}
	}
}

// Each case goes on after the replay with the steps then. It ends with their refusal, or with the files of /d.
func TestABranchGoesOnAfterAReplay(t *testing.T) {
	t.Parallel()
	need.SlowUnderWine(t)
	const (
		shared, work, rest = unbranched + "; fork s", "put s/a 1; publish s", " d/e/c=0"
		corrected          = "put d/a 0; put s/b 3; publish s"
		leftOut            = "/s shared_branch /s /d"
	)
	for name, c := range map[string]struct{ base, ours, theirs, conflicts, branches, then, want string }{
		"merged":                          {shared, work, label, "", "/s:0", corrected, "d/a=0my:{k:1} d/b=3" + rest},
		"made and merged":                 {unbranched, "fork s; " + work, "put d/b 2; undo", "", "/s:0", corrected, "d/a=0 d/b=3" + rest},
		"and forgotten":                   {unbranched, "fork s; " + work + "; put s/n 1; rm s/n; forget", "put x 1", "", "/s:0", corrected, "d/a=0 d/b=3" + rest},
		"undone afterwards":               {shared, work, "put x 1", "", "/s:0", "undo; publish s", "d/a=1 d/b=0" + rest},
		"undone before":                   {shared, work + "; undo", "put x 1", "", "/s:1", "publish s", "d/a=1 d/b=0" + rest},
		"an earlier one undone":           {shared + "; " + work, "undo", "put x 1", "", "/s:1", "publish s", "d/a=1 d/b=0" + rest},
		"merged by them":                  {shared, "put s/b 2", work, "", "/s:1", "put d/a 0; publish s", "d/a=0 d/b=2" + rest},
		"merged by both":                  {shared, work, "put s/b 2; publish s", "", "/s:0", "put d/b 0; put d/a 0; publish s", "d/a=0 d/b=0" + rest},
		"the same by both":                {shared + "; put s/a 1", "publish s", "put s/b 2; publish s", "", "/s:0", "put d/b 0; publish s", "d/a=1 d/b=0" + rest},
		"their work is later":             {shared + "; put s/a 1", "publish s", "put s/b 2", "", "/s:1", "put d/a 0; publish s", "d/a=0 d/b=2" + rest},
		"their work is unmerged":          {shared, work, "put s/b 2", leftOut, "/s:2", "publish s", "d/a=1 d/b=2" + rest},
		"merged in part by them":          {shared, work, "put s/b 2; publish s; put s/n 1", leftOut, "/s:2", "publish s", "d/a=1 d/b=2" + rest + " d/n=1"},
		"to different ends":               {shared, work, "put s/b 2; fork n; publish s n", leftOut, "/n:1 /s:1", "publish s n; publish n", "d/a=1 d/b=2" + rest},
		"undone by them":                  {shared + "; " + work, "put s/b 2; publish s", "undo", leftOut, "/s:2", "publish s", "d/a=1 d/b=2" + rest},
		"ours is forgotten":               {shared, work + "; put x 1; forget", "put s/b 2", "branch~ branch", "/s:1", "publish s", history.CodeNoBase},
		"renamed by them":                 {shared, work, "mv s n", "", "/n:0", "put d/a 0; publish n", "d/a=0 d/b=0" + rest},
		"caught up by them":               {shared, work + "; put s/b 3", catchUp, leftOut, "/s:2", "publish s", "d/a=1 d/b=3" + rest},
		"caught up by both":               {shared + "; put s/a 1", catchUp, catchUp, "/s name /s~ /s", "/s:1 /s~:1", "publish s", "d/a=1 d/b=0" + rest},
		"begun anew by them":              {shared, "discard s", "discard s; fork s; put s/b 2", "", "/s:1", "publish s", "d/a=0 d/b=2" + rest},
		"begun anew by us":                {shared, "discard s; fork s; put s/b 2", "discard s", "", "/s:1", "publish s", "d/a=0 d/b=2" + rest},
		"discarded after their undo":      {shared + "; " + work, "discard s", "undo", "/s branch", "/s:1", "publish s", "d/a=1 d/b=0" + rest},
		"undone after their discard":      {shared + "; " + work, "undo", "discard s", "/s undo", "", "", "d/a=0 d/b=0" + rest},
		"undone after their merge":        {shared + "; " + work, "undo", "put s/b 2; publish s", "/s undo", "/s:0", "put s/b 3; publish s", "d/a=0 d/b=3" + rest},
		"undone by both":                  {shared + "; " + work, "undo", "undo", "", "/s:1", "publish s", "d/a=1 d/b=0" + rest},
		"brought back while in use":       {shared, "discard s; undo; put s/b 2", "put s/a 1", "", "/s:2", "publish s", "d/a=1 d/b=2" + rest},
		"brought back by them":            {shared, "discard s", "discard s; undo; put s/a 1", "/s branch", "/s:1", "publish s", "d/a=1 d/b=0" + rest},
		"taken back after their merge":    {shared, work, "put s/b 2; publish s; put s/b 0", leftOut, "/s:2", "publish s", "d/a=1 d/b=0" + rest},
		"common work taken back by them":  {shared + "; put s/a 1", "publish s", "put s/a 0; put s/b 2; publish s", "", "/s:0", "publish s", "d/a=0 d/b=2" + rest},
		"common work taken back by us":    {shared + "; put s/a 1", "put s/a 0; put s/b 2; publish s", "publish s", leftOut, "/s:2", "publish s", "d/a=0 d/b=2" + rest},
		"undone beside their merge":       {shared, work + "; undo", "put s/b 2; publish s", "", "/s:1", "put d/b 0; publish s", "d/a=1 d/b=0" + rest},
		"the second undone beside theirs": {shared, work + "; put s/n 1; publish s; undo", "put s/b 2; publish s", "", "/s:1", "put d/a 0; publish s", "d/a=0 d/b=2" + rest + " d/n=1"},
		"left out and undone":             {shared, work + "; put s/a 3; publish s; undo", "put s/b 2", leftOut, "/s:2", "publish s", "d/a=3 d/b=2" + rest},
		"with since":                      {branched, "put s/a 1; merge-since s", "put x 1", "", "/s:0", "publish s", history.CodeNoBase},
		"with since by them":              {branched, "put s/a 1; publish s", "put s/b 1; merge-since s", "s branch", "/s:0", "publish s", history.CodeNoBase},
		"set aside":                       {shared, "put s/b 1; " + work, "put d/a 2", "/d/a merge /s /d", "/s:2", "put d/a 1; publish s", "d/a=1 d/b=1" + rest},
		"and merged again":                {shared, work + "; put s/b 1; publish s", "put d/a 2", "/d/a merge /s /d", "/s:2", "", "d/a=2 d/b=0" + rest},
		"and discarded":                   {unbranched, "fork s; put s/b 1; " + work + "; discard s", "put d/a 2", "/d/a merge /s /d, /s branch", "/s:2", "put d/a 1; publish s", "d/a=1 d/b=1" + rest},
		"with its named tag":              {unbranched, "branch s; " + work + "; discard s", "put d/a 2", "/d/a merge /s /d, /s branch, s branch", "/s:1", "", "d/a=2 d/b=0" + rest},
		"beside forgotten work":           {shared, "rm s/e; " + work + "; put d/b 1; forget", "put d/a 2", "/d/a transaction /d/a~, /d/e transaction, /d/e/c transaction", "/s:3", "", "d/a~=1 d/a=2 d/b=1" + rest},
		"into a directory made anew":      {shared + "; rm d/e/c", "rm d/e; undo; fork n; put n/e/n 1; put n/a 1; publish n; discard n; forget", "put d/a 2", "/d/a transaction /d/a~, /d/e/n transaction /d/e/n~", "/s:0", "", "d/a~=1 d/a=2 d/b=0 d/e/n~=1"},
		"one of two forgotten":            {shared + "; fork n", work + "; put n/b 1; publish n; forget", "put d/a 2", "/d/a transaction /d/a~", "/n:0 /s:1", "", "d/a~=1 d/a=2 d/b=1" + rest},
		"an empty one forgotten":          {shared, "put s/a 1; undo; publish s; discard s; fork s; " + work + "; discard s; forget", "put d/b 2", "", "", "", "d/a=1 d/b=2" + rest},
		"discarded":                       {shared, work + "; discard s", label, "", "", "undo; " + corrected, "d/a=0my:{k:1} d/b=3" + rest},
		"discarded while in use":          {shared, "discard s", "put s/a 1", "/s branch", "/s:1", "publish s", "d/a=1 d/b=0" + rest},
		"removed and back":                {shared, "rm s; undo; " + work, "put x 1", "", "/s:0", corrected, "d/a=0 d/b=3" + rest},
		"back beside their merge":         {shared + "; put s/a 1", "rm s; undo; put s/b 2", "publish s", "", "/s:1", "put d/a 0; publish s", "d/a=0 d/b=2" + rest},
		"a discarded trial":               {shared, "put s/a 1; fork n; publish s n; rm n", "put x 1", "", "/s:1", "publish s", "d/a=1 d/b=0" + rest},
		"merged after a trial":            {shared, "put s/a 1; fork n; publish s n; rm n; publish s", "put x 1", "", "/s:0", corrected, "d/a=0 d/b=3" + rest},
		"the target came back":            {shared, work, "rm d; undo", "", "/s:0", corrected, "d/a=0 d/b=3" + rest},
		"caught up":                       {shared, "put s/a 1; fork n; publish s n; discard s", "put d/b 2", "", "/n:1", "publish n", "d/a=1 d/b=2" + rest},
		"a newer branch":                  {shared, work + "; fork n", "put x 1", "", "/n:0 /s:0", "put s/b 1; publish s n; publish n", "d/a=1 d/b=1" + rest},
		"that lacks their merge":          {shared, "put x 1; fork n", work, "", "/n:0 /s:0", "publish s n", history.CodeNoBase},
		"both took one path":              {unbranched, "fork s; put s/a 1", "fork s; put s/b 2", "/s name /s~ /s", "/s:1 /s~:1", "publish s", "d/a=0 d/b=2" + rest},
		"and ours is done already":        {unbranched, "fork s; " + work + "; discard s", "fork s; put s/b 2", "", "/s:1", "publish s", "d/a=1 d/b=2" + rest},
	} {
		t.Run(name, func(t *testing.T) {
			db, report := replayed(t, c.base, c.ours, c.theirs)
			if summary(report.Conflicts) != c.conflicts || branchesOf(t, db) != c.branches {
				t.Errorf("the conflicts are %q, and the branches %q", summary(report.Conflicts), branchesOf(t, db))
			}
			var err error
			for step := range strings.SplitSeq(c.then, "; ") {
				if step != "" && err == nil {
					err = do(db, step)
				}
			}
			if err == nil && published(db) != c.want || err != nil && !strings.Contains(err.Error(), "("+c.want+")") {
				t.Errorf("%s, %v; want %s", published(db), err, c.want)
			}
		})
	}
}
