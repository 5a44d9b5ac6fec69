package main

import (
	"fmt"
	"os"
	"strings"
)

// row is a result beside its goal. Rows are printed, and never written to the page.
type row struct {
	what    string
	ratio   float64
	bar     float64 // the goal; zero means none
	atMost  bool    // the bar is an upper one
	details string

	of     string // the case; add sets it
	absent string // why there is no ratio, if there is none
}

// cells returns the row's columns.
func (r row) cells() []string {
	if r.absent != "" {
		return []string{r.of, r.what, "", "", r.absent, r.details}
	}
	goal, verdict := "", ""
	if r.bar != 0 {
		goal, verdict = fmt.Sprintf("≥ %.4g", r.bar), "MISSED"
		if r.atMost {
			goal = fmt.Sprintf("≤ %.4g", r.bar)
		}
		if r.atMost && r.ratio <= r.bar || !r.atMost && r.ratio >= r.bar {
			verdict = "met"
		}
	}
	return []string{r.of, r.what, fmt.Sprintf("%.2f", r.ratio), goal, verdict, r.details}
}

// table returns the rows in Markdown.
func table(rows []row) string {
	var text strings.Builder
	text.WriteString("| case | what | result | goal | | figures |\n| --- | --- | --- | --- | --- | --- |\n")
	for _, r := range rows {
		for _, cell := range r.cells() {
			cell = strings.Join(strings.Fields(cell), " ") // an error may have several lines
			text.WriteString("| " + strings.ReplaceAll(cell, "|", `\|`) + " ")
		}
		text.WriteString("|\n")
	}
	return text.String()
}

// figures are small tables for the page, in Markdown. Lower is better in all of them.
type figures struct{ strings.Builder }

// begin starts a table. The first heading is that of the lines' names.
func (f *figures) begin(headings ...string) {
	f.WriteString("\n")
	f.line(headings...)
	f.WriteString(strings.Repeat("| --- ", len(headings)) + "|\n")
}

func (f *figures) line(cells ...string) {
	f.WriteString("| " + strings.Join(cells, " | ") + " |\n")
}

// section is the part of a page that runs with one value of -only write. It has all of one run and
// nothing else, so its command and conditions hold for each row.
type section struct{ page, only string }

const endMarker = "<!-- end of results -->\n"

// beginMarker returns the line after which the results stand.
func (s section) beginMarker() string {
	return "<!-- results: written by go run ./bench -only " + s.only + " -page -->\n"
}

// split returns what the page has before and after the results, markers included.
func (s section) split() (before, after string, err error) {
	page, err := os.ReadFile(s.page)
	if err != nil {
		return "", "", err
	}
	before, rest, _ := strings.Cut(string(page), s.beginMarker())
	_, after, found := strings.Cut(rest, endMarker)
	if !found {
		return "", "", fmt.Errorf("%s needs the line %q and, after it, %q", s.page, s.beginMarker(), endMarker)
	}
	return before + s.beginMarker(), endMarker + after, nil
}

// write replaces the results. They get the paragraph about their machine only if the page's introduction lacks it.
func (s section) write(machine, results string) error {
	before, after, err := s.split()
	if err != nil {
		return err
	}
	introduction, _, _ := strings.Cut(before, "## ")
	if !strings.Contains(introduction, machine) {
		results = machine + results
	}
	return os.WriteFile(s.page, []byte(before+"\n"+results+"\n"+after), 0o600)
}
