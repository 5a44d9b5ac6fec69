package history_test

import (
	"fmt"
	"testing"

	"github.com/stardustdb/stardust/history"
)

func TestDeletionsAreWhatWasRemovedAndIsStillGone(t *testing.T) {
	db := empty(t)
	play(t, db,
		"put old/kept 1", "put old/early 1", "rm old/early", "mv old new",
		"put new/tmp 1", "mv new/tmp new/kept", // a save by renaming
		"put back 1", "rm back", "put back 2",
		"put tree/a/b 1", "rm tree",
		"put new/late 1", "rm new/late")
	list := func(path string) (lines []string) {
		for d, err := range history.Deletions(t.Context(), db, path, history.Scope{}) {
			if err != nil {
				t.Fatal(err)
			}
			if was, err := treeAt(t, db, d.At).Resolve(d.From); err != nil || was != d.Record {
				t.Errorf("%s is not at revision %d: %v", d.From, d.At, err)
			}
			lines = append(lines, fmt.Sprint(d.Path, " from ", d.From))
		}
		return lines
	}
	want(t, list(""), "/new/late from /new/late", "/tree from /tree", "/new/early from /old/early", "/0 from /0")
	want(t, list("new"), "/new/late from /new/late", "/new/early from /old/early")
}
