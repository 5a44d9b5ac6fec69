package history_test

import (
	"fmt"
	"math/rand/v2"
	"path"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/kit"
)

func TestTheLogNamesEachMergeAndNoTagOfABranch(t *testing.T) {
	s := newStory(t)
	s.tell("branch app one alpha; branch app two; branch app three; put one/a 1; put two/b 2; put three/c 3; tag reviewed; merge one app")
	s.tell("begin; merge two app; delete two; merge three app; commit; mv one moved")
	describe := func(e *history.Entry) string { return fmt.Sprint(e.Changes.Merges, e.Tags, e.EditedTags()) }
	var scoped, all []string
	for entry, err := range history.Runs(t.Context(), s.db, 0, &history.ChangesOptions{Scope: history.Scope{Path: "app"}}) {
		kit.Must(t, err)
		scoped = append(scoped, describe(&entry.Entry))
	}
	want(t, scoped, "[{/two /app} {/three /app}] [] []", "[{/one /app}] [] []", "[] [reviewed] []", "[] [] []", "[] [] []")
	for entry, err := range history.Log(t.Context(), s.db, nil) {
		kit.Must(t, err)
		if text := describe(&entry); text != "[] [] []" {
			all = append(all, text)
		}
	}
	want(t, all, "[] [] [alpha]", "[] [reviewed] []", "[] [] [reviewed]", "[{/one /app}] [] []", "[{/two /app} {/three /app}] [] []")
}

func TestThePathsLogTellsOnceOfEachDifferenceBetweenKeptRevisions(t *testing.T) {
	var paths []string
	for _, top := range []string{"/a", "/b"} {
		paths = append(paths, top, top+"/a", top+"/b", top+"/a/a", top+"/a/b", top+"/b/a", top+"/b/b")
	}
	for seed := range uint64(12) {
		db, r := empty(t), rand.New(rand.NewPCG(seed, 0))
		kept := []int64{0}
		for step := range 80 {
			at, to := paths[r.IntN(len(paths))], paths[r.IntN(len(paths))]
			switch r.IntN(8) { // an edit that the tree refuses is as good as none
			case 0, 1:
				_, _ = db.Tree().WriteFile(path.Join(at, "f"), fmt.Append(nil, step), &stardust.PutOptions{Parents: true})
			case 2:
				_ = db.Tree().Delete(at, &stardust.DeleteOptions{Recursive: true})
			default:
				_, _ = db.Tree().Rename(at, to, nil)
			}
			if now, _ := db.Snapshot(); step%16 == 15 && now.Revision() != kept[len(kept)-1] {
				kept = append(kept, now.Revision())
				kit.Must(t, db.SetTag(t.Context(), fmt.Sprint("kept", step), now.Revision()))
			}
		}
		_, err := db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1})
		kit.Must(t, err)
		for _, at := range paths {
			checkLogOfPath(t, db, at, kept, seed)
			checkLogOfPath(t, db, at+"/f", kept, seed)
		}
	}
}

// checkLogOfPath checks that the log has one arrival and one departure for each time that a path has got another node.
func checkLogOfPath(t *testing.T, db *stardust.DB, at string, kept []int64, seed uint64) {
	t.Helper()
	type event struct {
		revision int64
		action   history.Action
		entity   int64
	}
	told := make(map[event]int)
	for entry, err := range history.Runs(t.Context(), db, 0, &history.ChangesOptions{Scope: history.Scope{Path: at}, OmitUnchanged: true}) {
		kit.Must(t, err)
		for _, c := range entry.Changes.List {
			told[event{entry.Commit.ID, c.Action, c.Record.Entity}]++
		}
	}
	var before stardust.Record
	for _, revision := range kept[1:] {
		then, err := db.AsOf(revision)
		kit.Must(t, err)
		now, _ := nodes.Resolve(then.Tree(), at)                   // zero if the path is free
		isTold := func(action history.Action, entity int64) bool { // a node that stays within the path has moved
			count := told[event{revision, action, entity}]
			return entity == 0 || count == 1 || count == 0 && told[event{revision, history.Moved, entity}] > 0
		}
		if now.Entity != before.Entity && (!isTold(history.Removed, before.Entity) || !isTold(history.Created, now.Entity)) {
			t.Errorf("seed %d: at revision %d, %s has %d in place of %d, and its log has %v", seed, revision, at, now.Entity, before.Entity, told)
		}
		before = now
	}
}
