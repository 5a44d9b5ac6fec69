package programs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
)

// drain returns the first error of a sequence.
func drain[T any](all iter.Seq2[T, error]) error {
	for _, err := range all {
		if err != nil {
			return err
		}
	}
	return nil
}

// churn replaces /d and /d/f by renames until ctx ends, and expires all but the last few states.
func churn(ctx context.Context, db *stardust.DB, rounds *int) error {
	for ; ctx.Err() == nil; *rounds++ {
		_, err := db.Tree().Transact(func(b *stardust.Batch) error {
			_ = b.WriteFile("/new/f", fmt.Append(nil, *rounds), &stardust.PutOptions{Parents: true})
			if *rounds%2 == 0 {
				return b.Rename("/new/f", "/d/f", nil)
			}
			return cmp.Or(b.Delete("/d", &stardust.DeleteOptions{Recursive: true}), b.Rename("/new", "/d", nil))
		})
		if err == nil {
			_, err = db.Forget(context.WithoutCancel(ctx), &stardust.ForgetOptions{KeepLast: 1 + *rounds%3})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// The bindings' calls are raced by cmd/libstardust.
func TestACallByPathNeverMissesAFileThatIsAlwaysThere(t *testing.T) {
	db, tree := openAt(t, newPath(t), nil)
	write(t, tree, "/d/f", "first")
	patch, _ := stardust.Parse([]byte(`{"seen": true}`), stardust.JSON)
	ctx, stop := context.WithCancel(t.Context())
	calls := map[string]func() error{
		"read":       func() error { return errorOf(tree.ReadFile("/d/f")) },
		"stat":       func() error { return errorOf(tree.Stat("/d/f")) },
		"list":       func() error { return drain(tree.List("/d")) },
		"read dir":   func() error { return errorOf(fs.ReadDir(tree.FS(), "d")) },
		"walk":       func() error { return drain(tree.Walk("/")) },
		"attributes": func() error { return errorOf(tree.Attributes("/d/f")) },
		"patch":      func() error { return errorOf(tree.Patch("/d/f", patch, nil)) },
		"batch": func() error {
			return errorOf(tree.Transact(func(b *stardust.Batch) error { return errorOf(b.ReadFile("/d/f")) }))
		},
		"versions": func() error {
			versions, err := history.Versions(ctx, db, "/d/f", history.Scope{})
			if err == nil && len(versions) == 0 {
				return errors.New("there are none")
			}
			return err
		},
		"previous": func() error {
			_, _, err := history.Previous(ctx, db, "/d/f")
			if codeOf(err) == "not_found" { // it has expired
				return nil
			}
			return err
		},
		"commits": func() error {
			return drain(history.Commits(ctx, db, 1<<20, &history.ChangesOptions{Scope: history.Scope{Path: "/d"}}))
		},
		"commits before the latest": func() error {
			latest, err := db.Snapshot()
			return cmp.Or(err, drain(history.Commits(ctx, db, latest.Revision(), &history.ChangesOptions{Scope: history.Scope{Path: "/d"}})))
		},
		"runs": func() error {
			return drain(history.Runs(ctx, db, 0, &history.ChangesOptions{Scope: history.Scope{Path: "/d"}}))
		},
		"log":       func() error { return drain(history.Log(ctx, db, nil)) },
		"deleted":   func() error { return drain(history.Deleted(tree, "/d")) },
		"deletions": func() error { return drain(history.Deletions(ctx, db, "/d", history.Scope{})) },
		"diff":      func() error { return errorOf(history.Diff(tree, tree, "/d")) },
		"copy": func() error {
			return errorOf(history.Copy(ctx, db, tree, "/d", "/copy", &history.CopyOptions{Merge: true}))
		},
	}
	var writer errgroup.Group
	rounds := 0
	writer.Go(func() error { return churn(ctx, db, &rounds) })
	for name, call := range calls {
		for i := range 150 {
			if err := call(); err != nil {
				t.Errorf("%s, call %d: %v", name, i, err)
				break
			}
		}
	}
	stop()
	ok(t, writer.Wait())
	if rounds == 0 {
		t.Error("nothing has raced the calls")
	}
}
