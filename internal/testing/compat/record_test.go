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
		known := recordedUpTo(t, "", name)
		maps.DeleteFunc(facts, func(fact string, _ bool) bool { return known[fact] })
		must(t, os.WriteFile(filepath.Join(*recordIn, "record", name), []byte(facts.String()), 0o666))
	}
}

// releases returns the commits of the releases, the oldest first.
func releases(t *testing.T) (commits []string) {
	t.Helper()
	for _, line := range readLines(t, "testdata/releases.txt") {
		_, commit, _ := strings.Cut(line, " ")
		commits = append(commits, commit)
	}
	if records, _ := filepath.Glob("testdata/*/exports.txt"); len(records) != len(commits) {
		t.Fatalf("testdata/releases.txt has %q, but the records are %q", commits, records)
	}
	return commits
}

// eachRelease runs a subtest for every release, with its commit.
func eachRelease(t *testing.T, test func(t *testing.T, release string)) {
	t.Helper()
	for _, release := range releases(t) {
		t.Run(release, func(t *testing.T) { test(t, release) })
	}
}

// recordedUpTo returns the facts in one file of a release's record and of all earlier ones. "" means the latest.
func recordedUpTo(t *testing.T, last, name string) facts {
	t.Helper()
	all := facts{}
	for _, release := range releases(t) {
		for _, fact := range readLines(t, filepath.Join("testdata", release, name)) {
			all.add(fact)
		}
		if release == last {
			break
		}
	}
	return all
}

// checkRecord reports the facts of a release's record that are not true and not listed as
// collisions, and listed ones that are true.
func checkRecord(t *testing.T, release, name string, isTrue func(fact string) bool) {
	t.Helper()
	collisions := readLines(t, "testdata/collisions.txt")
	if n := len(recordedUpTo(t, release, name)); n < 100 {
		t.Fatalf("%s has only %d facts", name, n)
	}
	for _, fact := range readLines(t, filepath.Join("testdata", release, name)) {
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
	return strings.FieldsFunc(string(text), func(r rune) bool { return r == '\n' })
}

var must = kit.Must

// facts is a set of lines.
type facts map[string]bool

func (f facts) add(words ...string) { f[strings.Join(words, " ")] = true }

func (f facts) String() string { return strings.Join(slices.Sorted(maps.Keys(f)), "\n") + "\n" }
