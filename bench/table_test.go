package main

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"regexp"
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
	if err := errors.Join(os.WriteFile(path, page, 0o600), writePage(path, "first\n"), writePage(path, "second\n")); err != nil {
		t.Fatal(err)
	}
	want := regexp.MustCompile("(?s)"+beginMarker+".*"+endMarker).ReplaceAllString(string(page), beginMarker+"\nsecond\n\n"+endMarker)
	if got, err := os.ReadFile(path); err != nil || string(got) != want {
		t.Errorf("the page is %s, %v", got, err)
	}
	if err := os.WriteFile(path, []byte(beginMarker), 0o600); err != nil {
		t.Fatal(err)
	}
	if writePage(path, "third\n") == nil {
		t.Error("a page without an end marker was written")
	}
}
