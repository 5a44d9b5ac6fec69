package main

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestAResultAtItsGoalMeetsIt(t *testing.T) {
	for _, c := range []struct {
		row  row
		want string
	}{
		{row{ratio: 1, bar: 1}, "met"},
		{row{ratio: 1, bar: 1, atMost: true}, "met"},
		{row{ratio: 0.9, bar: 1}, "MISSED"},
		{row{ratio: 1.1, bar: 1, atMost: true}, "MISSED"},
		{row{ratio: math.NaN(), bar: 1}, "MISSED"},
		{row{ratio: 1}, ""},
	} {
		if got := c.row.cells()[4]; got != c.want {
			t.Errorf("%+v: %q", c.row, got)
		}
	}
}

func TestARunReplacesOnlyTheResultsOfThePage(t *testing.T) {
	page, err := os.ReadFile("../docs/benchmarks.md")
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "page.md")
	for _, s := range []section{{path, ""}, {path, "backup"}} {
		if err := errors.Join(os.WriteFile(path, page, 0o600), s.write("first\n"), s.write("second\n")); err != nil {
			t.Fatal(err)
		}
		results := regexp.MustCompile("(?s)" + s.beginMarker() + ".*?" + endMarker)
		want := results.ReplaceAllString(string(page), s.beginMarker()+"\nsecond\n\n"+endMarker)
		if got, err := os.ReadFile(path); err != nil || string(got) != want {
			t.Errorf("the page is %s, %v", got, err)
		}
		if err := os.WriteFile(path, []byte(s.beginMarker()), 0o600); err != nil {
			t.Fatal(err)
		}
		if s.write("third\n") == nil {
			t.Error("a page without an end marker was written")
		}
	}
}

func TestACaseWithItsOwnSectionIsWrittenOnlyThere(t *testing.T) {
	for only, want := range map[string]string{"": "upload", "backup": "backup"} {
		chosen := slices.DeleteFunc([]benchCase{{name: "upload"}, {name: "backup"}}, func(c benchCase) bool { return !strings.Contains(c.name, only) })
		got, err := section{"../docs/benchmarks.md", only}.casesOf(chosen)
		if err != nil || len(got) != 1 || got[0].name != want {
			t.Errorf("-only %q runs %v, %v", only, got, err)
		}
	}
}
