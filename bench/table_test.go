package main

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"regexp"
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
	for _, s := range []section{{path, "slatedb-rust"}, {path, "backup"}} {
		if err := errors.Join(os.WriteFile(path, page, 0o600), s.write("", "first\n"), s.write("", "second\n")); err != nil {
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
		if s.write("", "third\n") == nil {
			t.Error("a page without an end marker was written")
		}
	}
}

func TestResultsNameTheirMachineOnlyIfItIsNotThePages(t *testing.T) {
	const usual, other = "The machine: a Xeon.\n\n", "The machine: a laptop.\n\n"
	s := section{filepath.Join(t.TempDir(), "page.md"), "case"}
	for _, machine := range []string{usual, other} {
		err := os.WriteFile(s.page, []byte(usual+"## Case\n"+s.beginMarker()+endMarker), 0o600)
		if err != nil {
			t.Fatal(err)
		}
		err = s.write(machine, "figures\n")
		page, _ := os.ReadFile(s.page)
		if err != nil || strings.Count(string(page), machine) != 1 {
			t.Errorf("%v, and the page is\n%s", err, page)
		}
	}
}

func TestThePageGetsOnlyTheFiguresOfAWholeRun(t *testing.T) {
	for name, end := range map[string]func(*bench) error{
		"whole":          func(*bench) error { return nil },
		"failed":         func(*bench) error { return errors.New("broken") },
		"without a peer": func(b *bench) error { b.lacks("restic"); return nil },
	} {
		into := section{filepath.Join(t.TempDir(), "page.md"), "case"}
		if err := os.WriteFile(into.page, []byte(into.beginMarker()+endMarker), 0o600); err != nil {
			t.Fatal(err)
		}
		b := &bench{top: t.TempDir()}
		err := b.report([]benchCase{{"case", func(b *bench) error {
			b.figures.begin("seconds", "ours")
			b.figures.line("a read", "2")
			b.add(row{what: "a read", ratio: 2, bar: 1, atMost: true})
			return end(b)
		}}}, 0, into)
		page, _ := os.ReadFile(into.page)
		written := strings.Contains(string(page), "| seconds | ours |\n| --- | --- |\n| a read | 2 |\n")
		if written != (name == "whole") || written != (err == nil) || strings.Contains(string(page), "MISSED") {
			t.Errorf("%s: %v, and the page is\n%s", name, err, page)
		}
	}
}
