package main

import (
	"bufio"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/testing/need"
)

type writerFunc func(p []byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

// A log that a forget overtakes, as while it waits for a pager, says so.
func TestOvertakenLogSaysWhatWasForgotten(t *testing.T) {
	need.SlowUnderWine(t)
	for name, test := range map[string]struct{ log, forget string }{
		"the revision":     {"log", "--keep-last=1"},
		"the state before": {"log --from=5", "--keep-last=2"},
		"the last few":     {"log --last=9", "--keep-last=1"},
		"versions":         {"log c --at=5", "--keep-last=1"}, // which are all read before the first is printed
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "db")
			command := func(e *env, line string) int {
				words := strings.Fields(line)
				return run(t.Context(), e, append([]string{words[0], file, "--quiet"}, words[1:]...))
			}
			must := func(line string) {
				e, _ := testEnv()
				if command(e, line) != ui.ExitOK {
					t.Fatalf("%s: %v", line, e.Err)
				}
			}
			// Revisions 2, 4, 5, 6 and 7.
			for _, line := range []string{"mkdir a", "mkdir b", "mv b c", "rm -r c", "rm -r a"} {
				must(line)
			}
			e, _ := testEnv()
			forget := sync.OnceFunc(func() { must("forget " + test.forget) })
			var out strings.Builder
			e.Out = bufio.NewWriterSize(writerFunc(func(p []byte) (int, error) { forget(); return out.Write(p) }), 1)
			code := command(e, test.log)
			if name == "versions" {
				if code != ui.ExitOK || !strings.Contains(out.String(), " /b\n") || !strings.Contains(out.String(), " /c  (removed by revision 6)") {
					t.Errorf("exit code %d, %q", code, &out)
				}
				return
			}
			// The first entry was read before the forget. What follows it is marked, or is what a later log shows.
			var later strings.Builder
			e, _ = testEnv()
			e.Out = bufio.NewWriterSize(&later, 1)
			command(e, "log")
			entries := strings.Split(out.String(), "revision ")
			if code != ui.ExitOK || len(entries) < 4 {
				t.Fatalf("exit code %d, %q", code, &out)
			}
			for _, entry := range entries[2:] {
				if !strings.Contains(entry, "(forgotten)") && !strings.Contains(later.String(), "revision "+entry) {
					t.Errorf("revision %s is not marked, and a later log has\n%s", entry, &later)
				}
			}
		})
	}
}
