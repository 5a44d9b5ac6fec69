package main

import (
	"context"
	"errors"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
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
	err = db.Run(t.Context(), nil, func(ctx context.Context) error {
		_, _, err := db.Tree().WithContext(ctx).MakeDirectories("half")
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
