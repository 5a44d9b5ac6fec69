package apitest

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
)

func TestACommitNamesItsOwnAuthorAlone(t *testing.T) {
	t.Parallel()
	db, err := stardust.Open(filepath.Join(t.TempDir(), "db"), &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = db.Close() }()
	put := func(author, path string) int64 {
		record, err := db.Tree().WithContext(stardust.WithAuthor(t.Context(), author)).Put(path, strings.NewReader(path), nil)
		if err != nil {
			t.Fatal(err)
		}
		return record.Revision
	}
	want := make(map[int64]string)
	var last int64
	for i, author := range []string{"ann", "ann", `"Zoë" <z>`, ""} {
		last = put(author, string(rune('a'+i)))
		want[last] = author
	}
	put("bob", "a")
	if now, err := db.Snapshot(); err != nil || now.Revision() != last {
		t.Errorf("a write that changed nothing made a commit: %v", err)
	}
	check := func(forgotten bool) {
		for tx, err := range db.Transactions(0) {
			name, failed := db.RevisionAuthor(tx.ID)
			if err != nil || failed != nil || name != tx.Author() || name != want[tx.ID] && (!forgotten || name != "") {
				t.Errorf("revision %d is by %q and %q, want %q: %v, %v", tx.ID, name, tx.Author(), want[tx.ID], err, failed)
			}
		}
	}
	check(false)
	if _, err := db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1}); err != nil {
		t.Fatal(err)
	}
	check(true)
}
