package apitest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
)

// bytesRead returns how much the process has read. Parallel tests wait while it is used.
func bytesRead(t *testing.T) (n int64) {
	t.Helper()
	text, err := os.ReadFile("/proc/self/io")
	if err == nil {
		_, err = fmt.Sscanf(string(text), "rchar: %d", &n)
	}
	if err != nil {
		t.Skipf("the kernel does not count reads: %v", err)
	}
	return n
}

func TestASmallJobDoesNotReadTheWholeDatabase(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	db := openAt(t, path, withObjects())
	importTiny(t, db, "d", 5000)
	imported, err := db.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	// cost returns what a job reads in a database that was just opened.
	cost := func(job func(stardust.Tree) error) int64 {
		t.Helper()
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
		db = openAt(t, path, withObjects())
		before := bytesRead(t)
		if err := job(db.Tree()); err != nil {
			t.Fatal(err)
		}
		return bytesRead(t) - before
	}
	walk := cost(func(tree stardust.Tree) error {
		recordsAt(t, tree, "")
		return nil
	})
	for _, c := range []struct {
		name string
		most int64
		job  func(stardust.Tree) error
	}{
		{"put", walk / 4, func(tree stardust.Tree) error {
			_, err := tree.Put("d/050/new", strings.NewReader("one more"), nil)
			return err
		}},
		{"diff", walk / 4, func(tree stardust.Tree) error {
			then, err := db.AsOf(imported.Revision())
			if err != nil {
				return err
			}
			for _, err = range tree.Compare(then.Tree(), "") {
			}
			return err
		}},
		{"info", walk / 4, func(stardust.Tree) error {
			_, errInfo := db.Info()
			_, errSeries := db.Series(t.Context(), nil)
			return errors.Join(errInfo, errSeries)
		}},
		{"du", 3 * walk / 2, func(tree stardust.Tree) error {
			_, _, err := tree.Usage(0)
			return err
		}},
	} {
		if got := cost(c.job); got > c.most {
			t.Errorf("%s reads %d bytes, a walk %d", c.name, got, walk)
		} else {
			t.Logf("%s reads %d bytes, a walk %d", c.name, got, walk)
		}
	}
}
