package main

import (
	"bufio"
	"context"
	"errors"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// The commits follow each other within a second, in a zone that only POSIX defines.
func TestEveryPrintedTimeSelectsItsRevision(t *testing.T) {
	need.SlowUnderWine(t)
	t.Setenv("TZ", "<+0530>-5:30")
	dir := t.TempDir()
	must := func(args ...string) string {
		t.Helper()
		code, stdout, stderr := stardustCommand(t, dir, args...)
		if code != 0 {
			t.Fatalf("%q: %s", args, stderr)
		}
		return stdout
	}
	for _, content := range []string{"one", "two", "three"} {
		must("put", "db", saved(t, content), "f")
		must("tag", "db", content)
	}
	printed := regexp.MustCompile(`revision +(\d+)\s+(?:changed +)?(\d{4}-\S+ \S+)`)
	for _, line := range []string{"log db", "log db -n 2 --at two", "log db f", "tag db", "stat db f --at one", "forget db -n --keep-last 1"} {
		found := printed.FindAllStringSubmatch(must(strings.Fields(line)...), -1)
		if len(found) == 0 {
			t.Errorf("%s prints no time", line)
		}
		for _, m := range found {
			if got := must("log", "db", "-n", "1", "--json", "--at", m[2]); !strings.HasPrefix(got, `{"revision":`+m[1]+",") {
				t.Errorf("%s prints %s for revision %s, which selects %s", line, m[2], m[1], got)
			}
		}
	}
	first := printed.FindStringSubmatch(must("log", "db"))
	if got := must("cat", "db", "f", "--at", first[2]+"+05:30"); got != "one" {
		t.Errorf("%s is not in the zone of TZ: it selects %s", first[2], got)
	}
}

func TestATimeInTheMiddleOfARunSaysSo(t *testing.T) {
	dir := t.TempDir()
	now := time.Date(2020, 1, 1, 12, 0, 0, 0, time.Local)
	db, err := stardust.Open(filepath.Join(dir, "db"), &stardust.Options{
		Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}, Now: func() time.Time { return now },
	})
	if err != nil {
		t.Fatal(err)
	}
	err = (*core.DB)(db).Run(t.Context(), nil, func(ctx context.Context) error {
		_, _, err := nodes.MakeDirectories(db.Tree().WithContext(ctx), "half")
		now = now.AddDate(0, 0, 1)
		return err
	})
	if err = errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
	for at, want := range map[string]bool{"2020-01-01": true, "2020-01-02": false, "2": false} {
		code, _, stderr := stardustCommand(t, dir, "ls", "db", "--at", at)
		if code != 0 || strings.Contains(stderr, "middle of a run") != want {
			t.Errorf("--at %s: exit %d, %q", at, code, stderr)
		}
	}
}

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
			command := func(e *cli.Env, line string) int {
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
