package history_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/kit"
)

// backUp makes a run into /d, with another writer's steps after its first commit, and returns its last revision.
func backUp(t *testing.T, db *stardust.DB, text string, others ...string) int64 {
	t.Helper()
	kit.Must(t, (*core.DB)(db).Run(t.Context(), &core.RunOptions{Command: text, Destinations: []string{"/d"}}, func(ctx context.Context) error {
		for _, path := range []string{"d/sub/a", "d/b", "d/" + text} {
			_, err := db.Tree().WithContext(ctx).Put(path, strings.NewReader(text), &stardust.PutOptions{Parents: true})
			kit.Must(t, err)
			play(t, db, others...)
			others = nil
		}
		return nil
	}))
	now, err := db.Snapshot()
	kit.Must(t, err)
	return now.Revision()
}

// runsAt lists the runs that changed a path, in pages of one.
func runsAt(t *testing.T, db *stardust.DB, path string, before int64) []string {
	t.Helper()
	for run, err := range history.Runs(t.Context(), db, before, &history.ChangesOptions{Scope: history.Scope{Path: path}, Limit: 1}) {
		kit.Must(t, err)
		if run.Changes.Total == 0 {
			continue
		}
		line := fmt.Sprint(run.Changes.Total)
		if run.Run != nil {
			line += " " + run.Run.Command
		}
		incomplete, err := history.IsIncomplete(db, run.Commit.ID, path)
		kit.Must(t, err)
		if incomplete {
			line += " incomplete"
		}
		return append([]string{line}, runsAt(t, db, path, run.Commit.ID)...)
	}
	return nil
}

func TestARunIsOneEntry(t *testing.T) {
	db := empty(t)
	backUp(t, db, "good")
	backUp(t, db, "bad", "put d/other 1", "put elsewhere 1")
	want(t, runsAt(t, db, "", 0)[:4], "3 bad", "1 incomplete", "1 incomplete", "5 good")
	want(t, runsAt(t, db, "d", 0), "3 bad", "1 incomplete", "5 good")
	want(t, runsAt(t, db, "d/sub", 0), "1 bad", "2 good")
	want(t, runsAt(t, db, "elsewhere", 0), "1")
}

func TestARunIsTheDifferenceBetweenTwoKeptStates(t *testing.T) {
	db := empty(t)
	backUp(t, db, "good")
	bad := backUp(t, db, "bad", "put elsewhere 1")
	play(t, db, "put later 1", "put later 2")
	_, err := db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 2})
	kit.Must(t, err)
	want(t, runsAt(t, db, "d", 0), "3 bad", "5 good")
	var logged []string
	for entry, err := range history.Log(t.Context(), db, &history.LogOptions{Until: bad}) {
		kit.Must(t, err)
		logged = append(logged, fmt.Sprint(entry.Changes.Total, " ", entry.Run.Command))
	}
	want(t, logged, "5 good", "4 bad")
	kit.Must(t, kit.ErrorOf(history.TakeBack(t.Context(), db, bad, &history.UndoOptions{Run: true})))
	want(t, []string{contents(t, db)}, "d/ d/b=good d/good=good d/sub/ d/sub/a=good elsewhere=1 later=2")
}

func TestAnUndoTakesNoForgottenCommitOfAnother(t *testing.T) {
	db := empty(t)
	play(t, db, "put f 1", "put f 2")
	kit.Must(t, (*core.DB)(db).Run(t.Context(), &core.RunOptions{Command: "put", Stepwise: true}, func(ctx context.Context) error {
		_, err := db.Tree().WithContext(ctx).Put("f", strings.NewReader("3"), nil)
		return err
	}))
	now, err := db.Snapshot()
	kit.Must(t, err)
	_, err = db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1})
	kit.Must(t, err)
	want(t, []string{codeOf(kit.ErrorOf(history.TakeBack(t.Context(), db, now.Revision(), &history.UndoOptions{Run: true})))}, stardust.CodeForgotten)
}

func TestUndoOfARunKeepsOthersWork(t *testing.T) {
	db, whole := empty(t), &history.UndoOptions{Run: true}
	backUp(t, db, "good")
	kit.Must(t, kit.ErrorOf(history.TakeBack(t.Context(), db, backUp(t, db, "bad", "put d/other 1"), whole)))
	want(t, []string{contents(t, db)}, "d/ d/b=good d/good=good d/other=1 d/sub/ d/sub/a=good")
	kit.Must(t, kit.ErrorOf(history.TakeBack(t.Context(), db, backUp(t, db, "bad", "patch d/sub/a {by them}"), whole)))
	want(t, []string{withAttributes(t, db)}, `d/ d/b=good d/good=good d/other=1 d/sub/ d/sub/a=good{"by":"them"}`)
	err := kit.ErrorOf(history.TakeBack(t.Context(), db, backUp(t, db, "bad", "put d/sub/a theirs"), whole))
	want(t, []string{codeOf(err)}, history.CodeChangedSince)
}

func TestAnExactCopyLeavesNothingElse(t *testing.T) {
	for path, beside := range map[string]string{"": "", "d": " e=1"} {
		db := empty(t)
		good := treeAt(t, db, backUp(t, db, "good"))
		then := contents(t, db)
		play(t, db, "mv d/sub d/moved", "put d/sub file", "rm d/b", "put d/b/deep/er 1", "put d/good bad", "put e 1")
		_, err := history.Copy(t.Context(), db, good, path, path, &history.CopyOptions{Merge: true, Exact: true})
		kit.Must(t, err)
		want(t, []string{contents(t, db)}, then+beside)
	}
}

func TestAWholeStateThatComesBackIsComplete(t *testing.T) {
	db := empty(t)
	cut := func(text string) (last stardust.Record) {
		_ = (*core.DB)(db).Run(t.Context(), &core.RunOptions{Destinations: []string{"/d"}}, func(ctx context.Context) (err error) {
			last, err = db.Tree().WithContext(ctx).Put("d/sub/a", strings.NewReader(text), nil)
			kit.Must(t, err)
			return context.Canceled
		})
		return last
	}
	restore := func(at int64, path string) {
		_, err := history.Copy(t.Context(), db, treeAt(t, db, at), path, path, &history.CopyOptions{Merge: true, Exact: true, Revision: at})
		kit.Must(t, err)
	}
	undo := func(at int64) {
		kit.Must(t, kit.ErrorOf(history.TakeBack(t.Context(), db, at, &history.UndoOptions{Run: true})))
	}
	good := backUp(t, db, "good")
	undo(backUp(t, db, "bad"))
	half := cut("half").Revision
	unfinished, err := (*core.DB)(db).UnfinishedRuns(half)
	kit.Must(t, err)
	_, err = nodes.Resolve(treeAt(t, db, unfinished[0].LastFinished), "d/bad")
	if err == nil {
		t.Error("the undone backup is advised")
	}
	restore(good, "d/sub")
	restore(half, "d")
	undo(cut("again").Revision)
	restore(good, "")
	undo(cut("once more").Revision)
	play(t, db, "put d/later 1")
	want(t, runsAt(t, db, "d", 0)[:8], "1", "1 undo", "1  incomplete", "1 restore", "1 undo incomplete", "1  incomplete", "1 restore incomplete", "1 restore incomplete")
	for commit, err := range db.Tree().Commits(half) {
		kit.Must(t, err)
		run := commit.Run()
		if run != nil && run.Stepwise && len(run.Destinations)+len(run.Files) > 0 {
			t.Errorf("retention would count %+v in a series", run)
		}
	}
}
