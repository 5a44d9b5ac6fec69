package programs

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

var ok = kit.Must

// errorOf drops a result.
func errorOf[T any](_ T, err error) error { return err }

func newPath(t *testing.T) string { return filepath.Join(need.FastDir(t), "db") }

func openAt(t *testing.T, path string, options *stardust.Options) (*stardust.DB, stardust.Tree) {
	t.Helper()
	db, tree, err := stardust.OpenTree(path, options)
	ok(t, err)
	t.Cleanup(func() { _ = db.Close() })
	return db, tree
}

func write(t *testing.T, tree stardust.Tree, path, text string) stardust.Record {
	t.Helper()
	record, err := tree.WriteFile(path, []byte(text), &stardust.PutOptions{Parents: true})
	ok(t, err)
	return record
}

func wantContent(t *testing.T, tree stardust.Tree, path, want string) {
	t.Helper()
	got, err := tree.ReadFile(path)
	if err != nil || string(got) != want {
		t.Fatalf("%s has %.40q, %v; want %.40q", path, got, err, want)
	}
}

func codeOf(err error) string {
	e, is := errors.AsType[*stardust.Error](err)
	if is {
		return cmp.Or(e.Code, e.Status.String())
	}
	return fmt.Sprint(err)
}

// wantCode checks an error's code, or its status if it has none.
func wantCode(t *testing.T, err error, want string) {
	t.Helper()
	if codeOf(err) != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func infoOf(t *testing.T, db *stardust.DB) stardust.Info {
	t.Helper()
	info, err := db.Info()
	ok(t, err)
	return info
}

func wantSound(t *testing.T, db *stardust.DB) {
	t.Helper()
	report, err := db.Check(t.Context(), nil)
	if err != nil || len(report.Problems) > 0 {
		t.Fatalf("check: %+v, %v", report, err)
	}
}

// childPath returns the database of a test that runs as another process, and skips it in this one.
func childPath(t *testing.T) string { return kit.ChildArgs(t)[0] }

// child returns the command that runs one test as another process.
func child(t *testing.T, test, path string) *exec.Cmd {
	cmd := kit.Child(t, test, path)
	cmd.Stderr = os.Stderr
	return cmd
}
