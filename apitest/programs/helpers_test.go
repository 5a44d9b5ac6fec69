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
	"github.com/stardustdb/stardust/internal/testing/need"
)

func ok(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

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

// childVariable has the database of a test that runs as another process.
const childVariable = "STARDUST_TEST_CHILD"

// childPath returns that database, and skips the test in any other process.
func childPath(t *testing.T) string {
	if os.Getenv(childVariable) == "" {
		t.Skip("runs as the child of another test")
	}
	return os.Getenv(childVariable)
}

// child returns the command that runs one test as another process.
func child(t *testing.T, test, path string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+test+"$", "-test.timeout=10m")
	cmd.Env, cmd.Stderr = append(os.Environ(), childVariable+"="+path), os.Stderr
	return cmd
}
