package replay_test

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/history/replay"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

func backUp(t *testing.T, db *stardust.DB, disk fstest.MapFS, night int, options stardust.ImportOptions) {
	t.Helper()
	options.Guards.AllowEmpty = true
	options.Delete, options.Time = true, time.Unix(int64(night)*86400, 0)
	disk["diary"] = &fstest.MapFile{Data: fmt.Append(nil, night)}
	for _, file := range disk {
		file.ModTime = cmp.Or(file.ModTime, options.Time)
	}
	must(db.Tree().Import(t.Context(), disk, "/", &options))
}

// pathWith returns the path of the file that has a content.
func pathWith(db *stardust.DB, content string) string {
	for entry, err := range db.Tree().Walk("/") {
		if must(entry, err).Record.Kind == stardust.KindFile && string(must(db.Tree().ReadFile(entry.Path))) == content {
			return entry.Path
		}
	}
	return ""
}

// describe lists the files with their content and attributes.
func describe(db *stardust.DB) (text string) {
	for entry, err := range db.Tree().Walk("/") {
		if must(entry, err).Record.Kind == stardust.KindFile {
			var all attributes.Set
			must(0, must(nodes.LatestAttributes(db, entry.Record.Entity)).Decode(&all))
			text += fmt.Sprintf("%s=%s %s\n", entry.Path, must(db.Tree().ReadFile(entry.Path)), all.Lasting().JSON())
		}
	}
	return text
}

// Two replicas back up one disk, label its files, and work in an excluded folder. A third database gets the work of both.
func TestAReplayOfBackupsEqualsTakingTurns(t *testing.T) {
	need.SlowUnderWine(t)
	need.Long(t)
	kit.EachSeed(t, need.Seeds(t, 30, 400), func(t *testing.T, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 105))
		job := stardust.ImportOptions{Exclude: []string{"/scans"}, Workers: 1}
		disk, paths := fstest.MapFS{"a": {Data: []byte("text0")}, "b": {Data: []byte("text1")}}, []string{"a", "b"}
		sides, turns := []*stardust.DB{open(t), open(t)}, open(t)
		for _, db := range append(sides, turns) {
			play(t, db, "put a text0; put b text1; put diary 0; patch a {by0 0 by1 0}; put scans/0-0 0; put scans/1-0 0")
			backUp(t, db, disk, 0, job)
		}
		common := latest(turns)
		for night := 1; night < 20; night++ {
			side, file := random.IntN(2), random.IntN(len(paths))
			db, scan := sides[side], fmt.Sprintf("scans/%d-%d", side, random.IntN(2))
			label := fmt.Sprintf(" {by%d %v}", side, []any{night, night, "null"}[random.IntN(3)])
			both := func(own, inTurns string) {
				t.Log(side, own)
				if do(db, own) == nil {
					play(t, turns, inTurns)
				}
			}
			switch what := random.IntN(10); what {
			case 0, 1:
				content := fmt.Sprint("text", file)
				both("patch "+pathWith(db, content)+label, "patch "+pathWith(turns, content)+label)
			case 2, 3, 4:
				step := []string{"patch diary" + label, "patch " + scan + label, fmt.Sprint("put ", scan, " scan", night), "rm " + scan}[random.IntN(4)]
				both(step, step)
			case 5:
				moved := fmt.Sprintf("d%d/f%d", side, night)
				disk[moved] = disk[paths[file]]
				delete(disk, paths[file])
				paths[file] = moved
			case 6:
				disk[fmt.Sprint("n", night)] = &fstest.MapFile{Data: fmt.Append(nil, "text", len(paths))}
				paths = append(paths, fmt.Sprint("n", night))
			default:
				t.Log(side, "backs up", paths, "and forgets:", what > 7)
				backUp(t, db, disk, night, job)
				backUp(t, turns, disk, night, job)
				if what > 7 {
					unpin := must(must(db.AsOf(common)).Pin(t.Context()))
					play(t, db, "forget")
					unpin()
				}
			}
		}
		report := must(replay.Commits(t.Context(), sides[0], sides[1], common))
		got, want := describe(sides[1]), describe(turns)
		if got != want || len(report.Conflicts) > 0 {
			t.Errorf("got\n%swant\n%sconflicts: %v", got, want, report.Conflicts)
		}
	})
}

func TestTheNewestBackupRemovesOnlyWhatItsImportCould(t *testing.T) {
	need.SlowUnderWine(t)
	tag := &fstest.MapFile{Data: []byte("Signature: 8a477f597d28d172789f06886806bc55")}
	for name, c := range map[string]struct {
		job       stardust.ImportOptions
		stays     bool
		conflicts []replay.Conflict
	}{
		"all":                  {},
		"a pattern":            {job: stardust.ImportOptions{Exclude: []string{"*.pdf"}}, stays: true},
		"deleted by a pattern": {job: stardust.ImportOptions{Exclude: []string{"*.pdf"}, DeleteExcluded: true}},
		"a cache":              {job: stardust.ImportOptions{SkipCaches: true}, stays: true},
		"not recorded":         {stardust.ImportOptions{Only: []string{"diary"}}, true, []replay.Conflict{{Name: "/d/a.pdf", Reason: replay.ReasonMaybeExcluded}}},
	} {
		for _, isOursNewer := range []bool{true, false} {
			ours, theirs, common := diverged(t, "put d/CACHEDIR.TAG "+string(tag.Data))
			older, newer := ours, theirs
			if isOursNewer {
				older, newer = theirs, ours
			}
			backUp(t, older, fstest.MapFS{"d/CACHEDIR.TAG": tag, "d/a.pdf": {Data: []byte("scan")}}, 1, stardust.ImportOptions{})
			backUp(t, newer, fstest.MapFS{"d/CACHEDIR.TAG": tag}, 2, c.job)
			report := must(replay.Commits(t.Context(), ours, theirs, common))
			stays := pathWith(theirs, "scan") != ""
			if stays != c.stays || !slices.Equal(report.Conflicts, c.conflicts) {
				t.Errorf("%s, ours newer %t: %v\n%s", name, isOursNewer, report.Conflicts, describe(theirs))
			}
		}
	}
}

func TestAnEditAfterAForgottenBackupStays(t *testing.T) {
	ours, theirs, common := diverged(t, "put diary 0; tag base")
	backUp(t, ours, fstest.MapFS{}, 1, stardust.ImportOptions{})
	play(t, ours, "put scans/forgotten 1; patch diary {my {a 1}}; put scans/kept 2")
	backUp(t, ours, fstest.MapFS{}, 2, stardust.ImportOptions{Exclude: []string{"/scans"}})
	play(t, ours, "forget")
	backUp(t, theirs, fstest.MapFS{}, 3, stardust.ImportOptions{})
	report := must(replay.Commits(t.Context(), ours, theirs, common))
	got := show(theirs, theirs.Tree())
	if got != "#base diary=3my:{a:1} scans/ scans/forgotten=1 scans/kept=2" || len(report.Conflicts) > 0 {
		t.Errorf("got %s, %v", got, report.Conflicts)
	}
}

// The forget moves the facts of the write to the label's commit, just as those of the import.
func TestALabeledWriteAfterAForgottenBackupStays(t *testing.T) {
	ours, theirs, common := diverged(t, "put diary 0; tag base")
	backUp(t, ours, fstest.MapFS{}, 1, stardust.ImportOptions{})
	must(ours.Tree().WriteFile("diary", []byte("written"), &stardust.PutOptions{File: &stardust.FileAttributes{ModTime: time.Unix(1, 0)}}))
	play(t, ours, "patch diary {my 1}; put other 2")
	backUp(t, ours, fstest.MapFS{}, 2, stardust.ImportOptions{Exclude: []string{"/diary"}})
	play(t, ours, "forget")
	backUp(t, theirs, fstest.MapFS{}, 3, stardust.ImportOptions{})
	must(replay.Commits(t.Context(), ours, theirs, common))
	if pathWith(theirs, "written") == "" {
		t.Errorf("the write is lost:\n%s", describe(theirs))
	}
}

// That the two files are one is a guess, so only a label follows it.
func TestEditsOfANewFileThatTheOtherSideHasUnderALaterName(t *testing.T) {
	for edit, want := range map[string]string{
		"patch first {my {a 1}}": "diary=2 later=textmy:{a:1}, 0 conflicts",
		"rm first":               "diary=2 later=text, 1 conflicts",
		"put first other":        "diary=2 first~=other later=text, 1 conflicts",
	} {
		ours, theirs, common := diverged(t, "put diary 0")
		backUp(t, ours, fstest.MapFS{"first": {Data: []byte("text")}}, 1, stardust.ImportOptions{})
		play(t, ours, edit)
		backUp(t, theirs, fstest.MapFS{"later": {Data: []byte("text")}}, 2, stardust.ImportOptions{})
		report := must(replay.Commits(t.Context(), ours, theirs, common))
		got := fmt.Sprintf("%s, %d conflicts", show(theirs, theirs.Tree()), len(report.Conflicts))
		if got != want {
			t.Errorf("%s: got %s, want %s", edit, got, want)
		}
	}
}

func TestARestoredBackupKeepsItsMovesAndNamesWhatIsPurged(t *testing.T) {
	ours, theirs, common := diverged(t, "put old text; put trash/junk 0")
	entity := must(nodes.Resolve(theirs.Tree(), "old")).Entity
	backUp(t, theirs, fstest.MapFS{"old": {Data: []byte("text")}}, 1, stardust.ImportOptions{Exclude: []string{"/trash"}})
	play(t, theirs, "purge trash")
	backUp(t, ours, fstest.MapFS{"new": {Data: []byte("text")}, "trash/ticket": {Data: []byte("ticket")}}, 2, stardust.ImportOptions{})
	report := must(replay.Commits(t.Context(), ours, theirs, common))
	if !slices.Contains(report.Conflicts, replay.Conflict{Name: "/trash/ticket", Reason: replay.ReasonPurged}) {
		t.Errorf("conflicts: %v", report.Conflicts)
	}
	if must(nodes.Resolve(theirs.Tree(), "new")).Entity != entity {
		t.Error("the moved file is a new one")
	}
	for commit, err := range theirs.Tree().Commits(0) {
		for _, fact := range must(commit, err).Facts {
			value, isDocument := fact.Value.(*stardust.Document)
			if isDocument && bytes.Contains(must(value.JSON()), []byte("trash")) {
				t.Errorf("%s has the purged name", fact.Attribute)
			}
		}
	}
}

// The forget moves the facts of the first move to the label's commit, which then looks like a move by hand.
func TestALabeledFileThatWasBackedUpAgainFollowsANewerBackup(t *testing.T) {
	ours, theirs, common := diverged(t, "put a text; put diary 0; tag base")
	file := &fstest.MapFile{Data: []byte("text")}
	backUp(t, theirs, fstest.MapFS{"b": file}, 1, stardust.ImportOptions{})
	play(t, theirs, "patch b {my {a 1}}; tag labeled")
	backUp(t, theirs, fstest.MapFS{"b": file}, 2, stardust.ImportOptions{})
	play(t, theirs, "forget")
	backUp(t, ours, fstest.MapFS{"c": file}, 3, stardust.ImportOptions{})
	report := must(replay.Commits(t.Context(), ours, theirs, common))
	got := show(theirs, theirs.Tree())
	if got != "#base #labeled c=textmy:{a:1} diary=3" || len(report.Conflicts) > 0 {
		t.Errorf("got %s, %v", got, report.Conflicts)
	}
}

// The label leaves no fact of its own, so its commit looks like a move by hand.
func TestARemovedLabelAfterAForgottenBackupMeetsNoConflict(t *testing.T) {
	ours, theirs, common := diverged(t, "put a text; put diary 0; tag base")
	file := &fstest.MapFile{Data: []byte("text")}
	backUp(t, ours, fstest.MapFS{"old/b": file}, 1, stardust.ImportOptions{})
	play(t, ours, "patch old/b {my 1}; patch old/b {my null}; tag unlabeled")
	backUp(t, theirs, fstest.MapFS{"new/c": file}, 2, stardust.ImportOptions{})
	backUp(t, ours, fstest.MapFS{"new/c": file}, 3, stardust.ImportOptions{})
	play(t, ours, "forget")
	report := must(replay.Commits(t.Context(), ours, theirs, common))
	got := show(theirs, theirs.Tree())
	if got != "#base #unlabeled diary=3 new/ new/c=text" || len(report.Conflicts) > 0 {
		t.Errorf("got %s, %v", got, report.Conflicts)
	}
}

func TestAMoveByHandAfterAForgottenBackupLeavesAPathThatNoLaterBackupCovers(t *testing.T) {
	ours, theirs, common := diverged(t, "put diary 0; tag base")
	file := &fstest.MapFile{Data: []byte("text")}
	later := stardust.ImportOptions{Exclude: []string{"/inbox"}}
	backUp(t, ours, fstest.MapFS{"inbox/a": file}, 1, stardust.ImportOptions{})
	play(t, ours, "tag first")
	backUp(t, ours, fstest.MapFS{"inbox/a": file}, 2, stardust.ImportOptions{})
	play(t, ours, "mv inbox/a b; tag moved")
	backUp(t, theirs, fstest.MapFS{"inbox/a": file}, 3, stardust.ImportOptions{})
	backUp(t, ours, fstest.MapFS{"b": file}, 4, later)
	play(t, ours, "forget")
	report := must(replay.Commits(t.Context(), ours, theirs, common))
	got := show(theirs, theirs.Tree())
	if got != "#base #first #moved b=text diary=4 inbox/" || len(report.Conflicts) > 0 {
		t.Errorf("got %s, %v", got, report.Conflicts)
	}
}
