//go:build unix

package load

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/kit"
)

// figures are the results of a load run.
type figures struct {
	WriteBytes, ReadBytes     float64 // per second
	WriteSeconds, ReadSeconds float64 // CPU time per GiB
	Refused, Failed           int64
}

// library measures the library alone in a separate process, with the same number of callers.
func library(t *testing.T, d time.Duration) figures {
	t.Helper()
	cmd := kit.Child(t, "TestLibraryAlone", d.String())
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	var f figures
	if err := json.NewDecoder(bytes.NewReader(out)).Decode(&f); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return f
}

// TestLibraryAlone is the process that library starts.
func TestLibraryAlone(t *testing.T) {
	d, err := time.ParseDuration(kit.ChildArgs(t)[0])
	kit.Must(t, err)
	// As in "stardust serve", callers take turns, or the library would refuse them for lack
	// of memory.
	const memory, turns = 96 << 20, 12
	db, err := stardust.Open(filepath.Join(t.TempDir(), "db"), &stardust.Options{MemoryBudget: memory, Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}})
	if err != nil {
		t.Fatal(err)
	}
	tree, turn := db.Tree(), make(chan struct{}, turns)
	f := measure(t, d, &target{
		put: func(name string, body []byte) error {
			turn <- struct{}{}
			defer func() { <-turn }()
			_, err := tree.Put(name, bytes.NewReader(body), &stardust.PutOptions{Parents: true})
			return err
		},
		get: func(name string) (int64, error) {
			turn <- struct{}{}
			defer func() { <-turn }()
			record, err := tree.Resolve(name)
			if err != nil {
				return 0, err
			}
			r, err := tree.Open(record.Digest)
			if err != nil {
				return 0, err
			}
			defer func() { _ = r.Close() }()
			return io.Copy(struct{ io.Writer }{io.Discard}, struct{ io.Reader }{r})
		},
		cpu: func() time.Duration {
			var u syscall.Rusage
			if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
				t.Fatal(err)
			}
			return time.Duration(u.Utime.Nano() + u.Stime.Nano())
		},
	})
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	if err := json.NewEncoder(os.Stdout).Encode(f); err != nil {
		t.Fatal(err)
	}
	fmt.Println()
}
