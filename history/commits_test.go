package history_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stardustdb/stardust/history"
)

func TestCommitsOfADirectoryCostNothingForThoseElsewhere(t *testing.T) {
	db := empty(t)
	play(t, db, "put old/in/a 1", "mv old top", "put top/in/a 2", "patch top/in/a {color red}", "mv top/in/a b")
	for i := range 300 {
		play(t, db, fmt.Sprintf("put other/%d 1", i))
	}
	last := play(t, db, "put top/in/c 1")[0]
	list := func(path string, before int64) (lines []string, revisions []int64) {
		for c, err := range history.Commits(t.Context(), db, before, &history.ChangesOptions{Scope: history.Scope{Path: path}}) {
			if err != nil {
				t.Fatal(err)
			}
			revisions = append(revisions, c.Commit.ID)
			for _, change := range c.Changes.List {
				lines = append(lines, fmt.Sprint(change.Action, " ", change.Path))
			}
		}
		return lines, revisions
	}
	lines, read := list("top/in", last+1)
	if want(t, lines, "created /c", "removed /a", "patched /a", "changed /a", "created "); len(read) != 5 {
		t.Errorf("%d commits were read", len(read))
	}
	var all []int64
	for transaction, err := range db.Tree().Commits(0) {
		if err != nil {
			panic(err)
		}
		all = append(all, transaction.ID)
	}
	slices.Reverse(all)
	if _, got := list("", last); !slices.Equal(got, all[1:]) {
		t.Errorf("the whole log backward is %v", got)
	}
}
