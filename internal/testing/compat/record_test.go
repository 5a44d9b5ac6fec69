package compat

import (
	"flag"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/kit"
)

var recordIn = flag.String("record", "", "directory with a release's source/ and its program, in which to write record/")

// TestRecord is a step of tools/record-release.sh.
func TestRecord(t *testing.T) {
	if *recordIn == "" {
		t.Skip("for tools/record-release.sh")
	}
	for name, facts := range map[string]facts{
		"exports.txt": loadExports(t, filepath.Join(*recordIn, "source")).facts,
		"program.txt": programFacts(t, filepath.Join(*recordIn, "stardust")),
	} {
		must(t, os.WriteFile(filepath.Join(*recordIn, "record", name), []byte(facts.String()), 0o666))
	}
}

// eachRelease runs a subtest for every recorded release, with its name.
func eachRelease(t *testing.T, test func(t *testing.T, release string)) {
	t.Helper()
	records, err := filepath.Glob("testdata/*/exports.txt")
	if err != nil || len(records) < 2 {
		t.Fatalf("records: %q, %v", records, err)
	}
	for _, record := range records {
		release := filepath.Base(filepath.Dir(record))
		t.Run(release, func(t *testing.T) { test(t, release) })
	}
}

// checkRecord reports the facts of a release's record that are not true and not listed as
// collisions, and listed ones that are true.
func checkRecord(t *testing.T, release, name string, isTrue func(fact string) bool) {
	t.Helper()
	collisions := readLines(t, "testdata/collisions.txt")
	recorded := readLines(t, filepath.Join("testdata", release, name))
	if len(recorded) < 100 {
		t.Fatalf("%s has only %d facts", name, len(recorded))
	}
	for _, fact := range recorded {
		switch holds, collides := isTrue(fact), slices.Contains(collisions, release+" "+fact); {
		case !holds && !collides:
			t.Errorf("gone or changed: %s", fact)
		case holds && collides:
			t.Errorf("listed as a collision, but true: %s", fact)
		}
	}
}

func readLines(t *testing.T, path string) []string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return strings.Split(strings.TrimSuffix(string(text), "\n"), "\n")
}

var must = kit.Must

// facts is a set of lines.
type facts map[string]bool

func (f facts) add(words ...string) { f[strings.Join(words, " ")] = true }

func (f facts) String() string { return strings.Join(slices.Sorted(maps.Keys(f)), "\n") + "\n" }
