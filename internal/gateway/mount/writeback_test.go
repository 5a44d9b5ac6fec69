//go:build linux

package mount

import (
	"errors"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/testing/kit"
)

// awaitCommit waits for a revision after the given one.
func (f *fixture) awaitCommit(after int64) {
	f.t.Helper()
	kit.Eventually(f.t, "something is committed", func() bool { return f.revision() != after })
}

func TestAFileThatStaysOpenIsCommitted(t *testing.T) {
	f := mounted(t, &Options{WriteBack: 40 * time.Millisecond})
	log, err := os.Create(f.path("log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	write := func(line string) {
		t.Helper()
		before := f.revision()
		if _, err := log.WriteString(line); err != nil {
			t.Fatal(err)
		}
		f.awaitCommit(before)
	}
	write("one ")
	write("two ")
	if got := f.content("log"); got != "one two " {
		t.Errorf("the database has %q", got)
	}
	f.put("log", "another's")
	write("three")
	if err := log.Sync(); !errors.Is(err, syscall.ESTALE) || f.content("log") != "another's" {
		t.Errorf("the program is not told of the conflict: %v", err)
	}
}
