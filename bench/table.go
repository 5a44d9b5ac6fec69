package main

import (
	"fmt"
	"os"
	"strings"
)

// row is a line of the table.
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

// The lines of a page between which a run writes its results.
const (
	beginMarker = "<!-- results: written by go run ./bench -page -->\n"
	endMarker   = "<!-- end of results -->\n"
)

// splitPage returns what a page has before and after its results, markers included.
func splitPage(path string) (before, after string, err error) {
	page, err := os.ReadFile(path)
	if err != nil {
		return "", "", err
	}
	before, rest, _ := strings.Cut(string(page), beginMarker)
	_, after, found := strings.Cut(rest, endMarker)
	if !found {
		return "", "", fmt.Errorf("%s needs the line %q and, after it, %q", path, beginMarker, endMarker)
	}
	return before + beginMarker, endMarker + after, nil
}

// writePage replaces the results in a page.
func writePage(path, results string) error {
	before, after, err := splitPage(path)
	if err != nil {
		return err
	}
	return os.WriteFile(path, []byte(before+"\n"+results+"\n"+after), 0o600)
}
