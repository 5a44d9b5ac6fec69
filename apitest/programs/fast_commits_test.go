package programs

import (
	"bytes"
	"os"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// withoutFastCommits returns a copy of options, which may be nil, that makes a new file without fast commits.
func withoutFastCommits(options *stardust.Options) *stardust.Options {
	var without stardust.Options
	if options != nil {
		without = *options
	}
	access.CreateWithoutFastCommits(&without)
	return &without
}

func wantFastCommits(t *testing.T, what, file string, want bool) {
	t.Helper()
	db, _ := openAt(t, file, nil)
	if got := infoOf(t, db).FastCommits; got != want {
		t.Errorf("%s: fast commits are %t, want %t", what, got, want)
	}
	ok(t, db.Close())
}

func TestANewFileHasFastCommitsAndACopyFollowsItsSource(t *testing.T) {
	for _, isFast := range []bool{true, false} {
		ctx, file, store := t.Context(), newPath(t), memory.New(nil)
		options := &stardust.Options{Upgraded: func(u stardust.Upgrade) { t.Errorf("a new file reports %+v", u) }}
		if !isFast {
			options = withoutFastCommits(options)
		}
		db, tree := openAt(t, file, options)
		write(t, tree, "/shared", "both have this")
		ok(t, db.Backup(ctx, file+".backup", nil), errorOf(bucketdb.CloneFile(ctx, db, file+".clone", nil)))
		ok(t, errorOf(bucketdb.Push(ctx, db, store, nil)), errorOf(bucketdb.Clone(ctx, store, file+".from-bucket", nil)))
		write(t, tree, "/own", "to be replayed")
		ok(t, db.Close(), errorOf(stardust.Salvage(ctx, file, file+".salvaged", nil)))
		for _, suffix := range []string{"", ".backup", ".clone", ".salvaged"} {
			wantFastCommits(t, "the file"+suffix, file+suffix, isFast)
		}
		wantFastCommits(t, "a bucket's clone", file+".from-bucket", true)

		other, otherTree := openAt(t, file+".from-bucket", nil)
		write(t, otherTree, "/other", "makes the histories differ")
		ok(t, other.SetFastCommits(ctx, !isFast), errorOf(bucketdb.ReplayFile(ctx, file, other, nil)))
		wantFastCommits(t, "a replayed file", file, isFast)
		ok(t, errorOf(stardust.Repair(ctx, file, nil)))
		wantFastCommits(t, "a repaired file", file, isFast)
	}
}

func TestAnExistingFileGetsNoFastCommits(t *testing.T) {
	file := newPath(t)
	db, tree := openAt(t, file, withoutFastCommits(nil))
	write(t, tree, "/first", "content")
	ok(t, db.Close())
	db, tree = openAt(t, file, &stardust.Options{FastCommits: false})
	write(t, tree, "/second", "content")
	ok(t, errorOf(db.Compact(t.Context(), nil)), db.Close())
	stored, err := os.ReadFile(file)
	if err != nil || bytes.Contains(stored, []byte("carried")) {
		t.Errorf("the file has the table of fast commits: %v", err)
	}
	wantFastCommits(t, "an existing file", file, false)
}
