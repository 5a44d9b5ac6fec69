package programs

import (
	"context"
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

func eachKind(t *testing.T, test func(*testing.T, *stardust.DB)) {
	for name, open := range map[string]func(*testing.T) *stardust.DB{"a file": openPlain, "a guest": openGuest, "a bucket": openLive} {
		t.Run(name, func(t *testing.T) { test(t, open(t)) })
	}
}

func TestABatchReadsOneSnapshotWithItsOwnEdits(t *testing.T) {
	eachKind(t, func(t *testing.T, db *stardust.DB) {
		tree, large := db.Tree(), noise.Bytes(1, 3<<20)
		plantTree(t, tree)
		b := tree.NewBatch(nil)
		defer b.Close()
		ok(t, b.WriteFile("d/large", large, nil))
		ok(t, b.Rename("f", "d/f", nil))
		wantCode(t, errorOf(b.Stat("f")), "not_found")
		write(t, tree, "d/g", "later")
		write(t, tree, "d/other", "later")

		var listed []string
		for child, err := range b.List("d") {
			ok(t, err)
			data, err := b.ReadFile("d/" + child.Name)
			ok(t, err)
			listed = append(listed, fmt.Sprint(child.Name, "=", len(data)))
		}
		if got := strings.Join(listed, " "); got != "f=1 g=1 large=3145728" {
			t.Errorf("it lists %s", got)
		}
		file, err := b.OpenFile("d/large")
		ok(t, err)
		part := make([]byte, 100_000)
		ok(t, errorOf(file.ReadAt(part, 1<<20)))
		ok(t, iotest.TestReader(strings.NewReader(string(part)), large[1<<20:][:len(part)]))
		ok(t, file.Close())
		wantCode(t, errorOf(b.Commit()), stardust.CodeStaleRevision)
		wantContent(t, tree, "f", "f")
	})
}

func TestACommitChecksWhatWasReadAndNothingElse(t *testing.T) {
	eachKind(t, func(t *testing.T, db *stardust.DB) {
		tree := db.Tree()
		for _, c := range []struct {
			read, meanwhile string
			conflicts       bool
		}{
			{"stat f", "put f", true},
			{"stat f", "patch f", true},
			{"stat f", "rm f", true},
			{"stat f", "put d/g", false},
			{"stat d/g", "mv d n", true},
			{"stat d/g", "put d/h", false},
			{"stat n/x", "put n/x", true},
			{"stat n/x", "put n/y", false},
			{"list d", "put d/h", true},
			{"list d", "rm d/g", true},
			{"list d", "put e/h", false},
			{"list e", "mv f e/f", true},
			{"list n", "mkdir n", true},
		} {
			plantTree(t, tree)
			_, err := tree.Transact(func(b *stardust.Batch) error {
				verb, path, _ := strings.Cut(c.read, " ")
				if verb == "stat" {
					_, _ = b.Stat(path) // it may be absent
				} else {
					_, _ = b.ReadDir(path)
				}
				ok(t, parseRequest(c.meanwhile).alone(db))
				return b.WriteFile("result", []byte(c.read+c.meanwhile), nil)
			})
			if c.conflicts && codeOf(err) != stardust.CodeStaleRevision || !c.conflicts && err != nil {
				t.Errorf("%s, and meanwhile %s: %v", c.read, c.meanwhile, err)
			}
		}
	})
}

func increment(b *stardust.Batch) error {
	text, err := b.ReadFile("count")
	if err != nil {
		return err
	}
	count, _ := strconv.Atoi(string(text))
	return b.WriteFile("count", fmt.Append(nil, count+1), nil)
}

func TestARetriedBatchRunsAgainUntilItsDeadline(t *testing.T) {
	eachKind(t, func(t *testing.T, db *stardust.DB) {
		tree := db.Tree()
		write(t, tree, "count", "0")
		var group errgroup.Group
		for range 24 {
			group.Go(func() error { return errorOf(nodes.RetryBatch(tree, increment)) })
		}
		ok(t, group.Wait())
		wantContent(t, tree, "count", "24")

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		runs := 0
		_, err := nodes.RetryBatch(tree.WithContext(ctx), func(b *stardust.Batch) error {
			runs++
			defer write(t, tree, "count", fmt.Sprint(-runs))
			return increment(b)
		})
		if runs > 1 && codeOf(err) != stardust.CodeUnknownOutcome { // a slow machine may not get so far
			wantCode(t, err, stardust.CodeStaleRevision)
		}
		if err == nil || ctx.Err() == nil {
			t.Errorf("it has ended with %v after %d runs, before its deadline", err, runs)
		}
	})
}

func TestABatchThatReadsVeryMuchDependsOnTheDirectoriesThatItHasEntered(t *testing.T) {
	need.SlowUnderWine(t)
	need.NoRace(t)
	tree := openGuest(t).Tree()
	_, err := tree.Transact(func(b *stardust.Batch) error {
		for i := range 1000 {
			_ = b.Mkdir(fmt.Sprint("large/", i), &stardust.MkdirOptions{Parents: true})
		}
		return nil
	})
	ok(t, err)
	for changed, want := range map[string]string{"far/f": "", "in/read": stardust.CodeStaleRevision, "in/absent": stardust.CodeStaleRevision, "from/f": stardust.CodeStaleRevision} {
		_, err := tree.Transact(func(b *stardust.Batch) error {
			for _, path := range []string{"far/f", "in/read", "from/f", "to/other"} {
				_ = b.WriteFile(path, nil, &stardust.PutOptions{Parents: true})
			}
			return b.Delete("in/absent", &stardust.DeleteOptions{IfExists: true})
		})
		ok(t, err)
		b := tree.NewBatch(nil)
		ok(t, b.Rename("from/f", "to/f", nil))
		for range stardust.MaxReads / 1000 {
			ok(t, b.Require("large", 0)) // or the next listing would count as the same
			ok(t, drain(b.List("large")))
		}
		ok(t, errorOf(b.ReadFile("in/read")))
		ok(t, errorOf(b.ReadFile("to/f")))
		wantCode(t, errorOf(b.Stat("in/absent")), "not_found")
		write(t, tree, changed, "changed")
		_, err = b.Commit()
		if (err == nil) != (want == "") || err != nil && codeOf(err) != want {
			t.Errorf("after a change of %s: %v", changed, err)
		}
	}
}

func TestAPatternConflictsOnlyOverWhatItMatches(t *testing.T) {
	eachKind(t, func(t *testing.T, db *stardust.DB) {
		tree := db.Tree()
		for changed, conflicts := range map[string]bool{"in/b.csv": false, "in/new/c.csv": false, "out/d.tmp": false, "in/a.tmp": true, "in/deep/er/e.tmp": true} {
			ok(t, errorOf(tree.WriteFile("in/a.tmp", []byte("old"), &stardust.PutOptions{Parents: true})))
			b := tree.NewBatch(nil)
			ok(t, b.WriteFile("in/own/f.tmp", []byte(changed), &stardust.PutOptions{Parents: true}))
			matches, err := nodes.Glob(b, "in/**/?.tmp")
			if err != nil || matches["/in/a.tmp"].Name != "a.tmp" || matches["/in/own/f.tmp"].Size != int64(len(changed)) {
				t.Fatalf("it matches %v: %v", matches, err)
			}
			wantCode(t, errorOf(nodes.Glob(b, "in/[")), "invalid_argument")
			ok(t, errorOf(tree.WriteFile(changed, []byte("new"), &stardust.PutOptions{Parents: true})))
			_, err = b.Commit()
			if (err != nil) != conflicts {
				t.Errorf("after a change of %s: %v", changed, err)
			}
		}
	})
}

func TestARefreshKeepsTheChecksOfEarlierReadsAndAPeekHasNone(t *testing.T) {
	eachKind(t, func(t *testing.T, db *stardust.DB) {
		tree := db.Tree()
		write(t, tree, "read", "old")
		b := tree.NewBatch(nil)
		ok(t, b.Rename("read", "moved", nil))
		ok(t, errorOf(b.ReadFile("moved")))
		wantCode(t, errorOf(b.Peek("later")), "not_found")
		write(t, tree, "later", "text")
		ok(t, (*core.Batch)(b).Refresh())
		ok(t, errorOf(b.Stat("later")))
		write(t, tree, "read", "new")
		wantCode(t, (*core.Batch)(b).Refresh(), stardust.CodeStaleRevision)
		wantCode(t, errorOf(b.Commit()), stardust.CodeStaleRevision)
	})
}

func TestAGlobReadsOneRevision(t *testing.T) {
	tree := openPlain(t).Tree()
	for i := range 30 {
		write(t, tree, fmt.Sprint(i, "/other"), "")
	}
	write(t, tree, "0/token", "")
	var group errgroup.Group
	ctx, done := context.WithCancel(t.Context())
	group.Go(func() (err error) {
		defer done()
		for i := 0; i < 300 && err == nil; i++ {
			_, err = tree.Rename(fmt.Sprint(i*7%30, "/token"), fmt.Sprint((i+1)*7%30, "/token"), nil)
		}
		return err
	})
	for ctx.Err() == nil {
		found, err := fs.Glob(tree.FS(), "*/token")
		if err != nil || len(found) != 1 {
			t.Errorf("found %q, %v", found, err)
			break
		}
	}
	ok(t, group.Wait())
}
