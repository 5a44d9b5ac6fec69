package replay_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/history/replay"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// Both sides merge a branch that has changed a, added n, removed b and labeled c.
func TestCorrectionsOfWorkThatBothHaveMergedStay(t *testing.T) {
	t.Parallel()
	need.SlowUnderWine(t)
	const (
		base   = unbranched + "; fork s; put s/a 1; put s/n 1; rm s/b; patch s/e/c {my {k 1}}"
		withB  = "d/a=1 d/b=0 d/e/c=0my:{k:1} d/n=1"
		merged = "d/a=1 d/e/c=0my:{k:1} d/n=1"

		laterMerge = "; put o/x 0; fork t o; put t/x 1; publish t o"
	)
	for correction, want := range map[string]string{
		"put d/a 0; rm d/n":     "d/a=0 d/e/c=0my:{k:1}",
		"put d/a 2; put d/n 2":  "d/a=2 d/e/c=0my:{k:1} d/n=2",
		"patch d/e/c {my null}": "d/a=1 d/e/c=0 d/n=1",
		"mv d/n d/m":            "d/a=1 d/e/c=0my:{k:1} d/m=1",
	} {
		for _, merge := range []string{"publish s", "publish s; discard s"} {
			corrected := merge + "; " + correction
			for _, sides := range [][2]string{{merge, corrected}, {corrected, merge}, {merge + "; put x 1; forget", corrected}, {merge, corrected + "; forget"}, {merge, corrected + laterMerge + "; forget"}} {
				db, report := replayed(t, base, sides[0], sides[1])
				if published(db) != want || len(report.Conflicts) > 0 {
					t.Errorf("%q: %s, want %s; %s", sides, published(db), want, summary(report.Conflicts))
				}
			}
		}
	}
	for _, c := range []struct{ ours, theirs, want, conflicts string }{
		{"publish s", "publish s; put d/b 0", withB, ""},
		{"publish s; put d/b 0", "publish s", withB, ""},
		{"publish s; put x 1; forget", "publish s; put d/b 0", withB, "/d/b transaction"},
		{"publish s; undo", "publish s", merged, ""},
		{"publish s; undo; undo", "publish s; rm d/n", "d/a=1 d/e/c=0my:{k:1}", ""},
		{"publish s", "publish s; undo", "d/a=0 d/b=0 d/e/c=0", "/s shared_branch /s /d"},
		{"put s/m 1; publish s", "publish s; rm d/n", "d/a=1 d/e/c=0my:{k:1} d/m=1", ""},
		{"publish s; put d/a 2", "publish s; put d/a 0", "d/a~=2 d/a=0 d/e/c=0my:{k:1} d/n=1", "/d/a content /d/a~ /d/a"},
		{"publish s; put d/n 2; forget", "publish s; rm d/n", "d/a=1 d/e/c=0my:{k:1} d/n~=2", "/d/n removed /d/n~"},
		{"publish s; rm d/n; forget", "publish s", merged, "/d/n forgotten_merge"},
		{"put s/b 0; publish s", "publish s", merged, "/s shared_branch /s /d"},
	} {
		db, report := replayed(t, base, c.ours, c.theirs)
		if published(db) != c.want || summary(report.Conflicts) != c.conflicts {
			t.Errorf("%s | %s: %s, want %s; %s", c.ours, c.theirs, published(db), c.want, summary(report.Conflicts))
		}
	}
}

// A merge lists the earlier ones only back to a transaction, so a forget can take the last trace of a deleted branch's merge.
func TestACorrectionOfAMergeThatHasLeftNoTraceIsNamed(t *testing.T) {
	t.Parallel()
	need.SlowUnderWine(t)
	const (
		base   = unbranched + "; fork s; put s/a 1; put s/n 1; rm s/b; put d/later 1"
		merge  = "publish s; discard s; "
		hiding = "; batch read d/e/c, put v 1; fork t; put t/x 1; publish t; discard t; put y 1; forget"
	)
	for correction, want := range map[string]string{
		"put d/a 0":  "/d/a forgotten_merge",
		"rm d/n":     "/d/n forgotten_merge",
		"put d/b 0":  "/d/b forgotten_merge",
		"rm d/later": "",
		"put z 1":    "",
	} {
		corrected, other := merge+correction, merge+"put w 1"
		for _, sides := range [][2]string{{other, corrected + hiding}, {corrected + "; put y 1; forget", other + hiding}} {
			ours, db, common := diverged(t, base)
			must(must(ours.Snapshot()).Pin(t.Context())) // as the bookmark of a remote does
			play(t, ours, sides[0])
			play(t, db, sides[1])
			report := must(replay.Commits(t.Context(), ours, db, common))
			if summary(report.Conflicts) != want {
				t.Errorf("%q: %s, want %s; %s", sides, summary(report.Conflicts), want, published(db))
			}
		}
	}
	for _, sides := range [][2]string{{"publish s", "rm s; put y 1; forget"}, {"put w 1", merge + "put z 1" + hiding}, {"publish s", "put z 1" + hiding}} {
		_, report := replayed(t, base, sides[0], sides[1])
		if strings.Contains(summary(report.Conflicts), "forgotten_merge") {
			t.Errorf("%q: %s", sides, summary(report.Conflicts))
		}
	}
}

func TestAForgottenMoveAfterAMoveThatBothHaveMergedStays(t *testing.T) {
	t.Parallel()
	need.SlowUnderWine(t)
	for to, want := range map[string]string{"d/f/m": "d/a=0 d/b=0 d/f/m=0", "d/c": "d/a=0 d/b=0 d/c=0"} {
		db, report := replayed(t, unbranched+"; fork s; mv s/e s/f", "publish s; mv d/f/c "+to+"; forget", "publish s")
		if published(db) != want || len(report.Conflicts) > 0 {
			t.Errorf("%s, want %s; %s", published(db), want, summary(report.Conflicts))
		}
	}
}

func TestAReplayGoesOnWhereAFileHasReplacedTheParentOfABranch(t *testing.T) {
	t.Parallel()
	need.SlowUnderWine(t)
	db, report := replayed(t, unbranched+"; put p/x 0; fork p/s", "put p/s/a 1; publish p/s", "mv p q; put p 1")
	if !strings.Contains(show(db, db.Tree()), "q/s/a=1") {
		t.Errorf("%s; %s", show(db, db.Tree()), summary(report.Conflicts))
	}
}

func TestWorkStaysInItsDirectoryAndBlamesNobodyWrongly(t *testing.T) {
	t.Parallel()
	need.SlowUnderWine(t)
	const leftOut, refused = "put s/a 1; publish s; ", "/d/a merge /s /d"
	for _, c := range []struct{ ours, theirs, want, conflicts string }{
		{"put d/e/c 1", "rm d", "d/e/c~=1", "/d/e/c removed /d/e/c~"},
		{"put d/e/c 1", "rm d/e; put d/e 2", "d/a=0 d/b=0 d/e~/c~=1 d/e=2", "/d/e/c removed /d/e~/c~, /d/e removed /d/e~"},
		{"put d/e/c 1", "put d/e/c 2; mv d/e/c d/c; rm d/e", "d/a=0 d/b=0 d/c~=1 d/c=2", "/d/e/c content /d/c~ /d/c"},
		{"put d/e/n 1; rm d/e/n", "rm d", "", ""},
		{"put d/e/n 1; rm d/e/n", "rm d/e; put d/e 2", "d/a=0 d/b=0 d/e=2", ""},
		{"mv d/a d/e/a", "rm d/e", "d/a=0 d/b=0", "/d/e/a move /d/a"},
		{"put s/e/c 1; put s/e/n 1", "discard s", "d/a=0 d/b=0 d/e/c=0 s~/e/c~=1 s~/e/n~=1", "/s/e/c removed /s~/e/c~, /s removed /s~, /s/e/n directory /s~/e/n~"},
		{
			"put s/f/n 1; " + leftOut + "put d/f/n 2; put d/f/m 2; mv d/b d/f/b", "put d/a 2",
			"d/a=2 d/e/c=0 d/f/b=0 d/f/m=2 d/f/n~=2", refused + ", /d/f/n follows_left_out removed /d/f/n~",
		},
		{
			"put s/b 1; put s/e/c 1; " + leftOut + "put d/b 2; rm d/e/c", "put d/a 2", "d/a=2 d/b~=2 d/b=0 d/e/c=0",
			refused + ", /d/b follows_left_out content /d/b~ /d/b, /d/e/c follows_left_out removal /d/e/c",
		},
		{
			"rm s/b; " + leftOut + "put d/b 2; put d/a 3", "put d/a 2", "d/a~=3 d/a=2 d/b~=2 d/b=0 d/e/c=0",
			refused + ", /d/b follows_left_out name /d/b~ /d/b, /d/a content /d/a~ /d/a",
		},
	} {
		db, report := replayed(t, unbranched+"; fork s", c.ours, c.theirs)
		_ = do(db, "rm s") // the branch may be gone
		isOther := func(line string) bool { return !strings.Contains(line, "=") && (line != "d/" || c.want != "") }
		files := slices.DeleteFunc(strings.Fields(show(db, db.Tree())), isOther)
		if strings.Join(files, " ") != c.want || summary(report.Conflicts) != c.conflicts {
			t.Errorf("%s | %s: %s, want %s; %s", c.ours, c.theirs, files, c.want, summary(report.Conflicts))
		}
	}
}
