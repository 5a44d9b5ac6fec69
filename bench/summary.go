package main

import (
	"cmp"
	"errors"
	"fmt"
	"html"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// The README's table and its chart are both made from the tables of docs/benchmarks.md, so the three cannot disagree.
const (
	summarySource = "docs/benchmarks.md"
	summaryChart  = "docs/benchmarks.svg"
	summaryPage   = "README.md"
	summaryBegin  = "<!-- results: written by go run ./bench -summary -->\n"
	modelsBegin   = "<!-- results for models: written by go run ./bench -summary -->\n"
)

// headline is a row of the page that the README quotes.
type headline struct {
	task       string
	table, row string  // the first cell of the table's header, and that of the row
	unit       float64 // of the cells, in seconds
	ours       string
	peers      []string // their columns; the fastest counts
	peerName   string   // empty means the name of that column
}

func headlines() []headline {
	const us, ms = 1e-6, 1e-3
	const files, queries, rows = "µs for each file", "µs of CPU among 100,000 files", "µs for a row"
	const bucket = "ms (requests, round trips, MB)"
	inBuckets := []string{"s3fs", "icechunk", "DVC"}
	sqlite, backups, slate := []string{"SQLite"}, []string{"restic", "borg", "kopia"}, []string{"SlateDB's mirror"}
	return []headline{
		{"Back up Go's source tree", "Go's source tree", "first backup", 1, "stardust", backups, ""},
		{"Restore Go's source tree", "Go's source tree", "restore", 1, "stardust", backups, ""},
		{"Write a 64 MiB file", files, "64 MiB: put", us, "Stardust", sqlite, ""},
		{"Read a 1 KB file again", files, "1 KB: read again", us, "Stardust", sqlite, ""},
		{"Search with facets", queries, "a search page with facets", us, "Stardust", sqlite, ""},
		{"Read 200 small files from a bucket", bucket, "read 200 such files", ms, "Stardust", inBuckets, ""},
		{"Polars query through the mirror", "ms for a query", "Polars reads the Parquet files directly", ms, "sidecar", []string{"direct"}, "bucket"},
		{"SlateDB get, with the Rust crate", rows, "get, one caller", us, "with the crate", slate, ""},
		{"Write a 1 KB file durably", files, "1 KB: put", us, "Stardust", sqlite, ""},
		{"Run a small transaction", files, "1 KB: transaction", us, "Stardust", sqlite, ""},
		{"Read a 1 KB file the first time", files, "1 KB: read, the first time", us, "Stardust", sqlite, ""},
		{"Read a 100 MB file from a bucket", bucket, "read a file of 100 MB", ms, "Stardust", inBuckets, ""},
		{"Find a rare label", queries, "files with a rare label", us, "Stardust", sqlite, ""},
		{"SlateDB get, over HTTP", rows, "get, one caller", us, "sidecar alone", slate, ""},
	}
}

// comparison is a headline with its times, in seconds.
type comparison struct {
	task, peer   string
	ours, theirs float64
}

// compare looks a headline up in the page.
func (h headline) compare(page string) (c comparison, err error) {
	c = comparison{task: h.task, theirs: math.Inf(1)}
	c.ours, err = h.figure(page, h.ours)
	for _, peer := range h.peers {
		seconds, missing := h.figure(page, peer)
		err = errors.Join(err, missing)
		if seconds < c.theirs {
			c.peer, c.theirs = peer, seconds
		}
	}
	if h.peerName != "" {
		c.peer = h.peerName
	}
	return c, err
}

// figure returns the time with which a cell of the headline's row begins.
func (h headline) figure(page, column string) (seconds float64, _ error) {
	figures, err := h.figures(page, column)
	if err != nil {
		return 0, err
	}
	return figures[0] * h.unit, nil
}

// figures returns the numbers in a cell of the headline's row, of which there is at least one.
func (h headline) figures(page, column string) (all []float64, _ error) {
	var header []string
	for line := range strings.Lines(page) {
		cells := strings.Split(strings.Trim(line, "| \n"), " | ")
		if !strings.HasPrefix(line, "|") {
			header = nil
		} else if header == nil {
			header = cells
		}
		at := slices.Index(header, column)
		if at < 0 || at >= len(cells) || header[0] != h.table || cells[0] != h.row {
			continue
		}
		for word := range strings.FieldsSeq(strings.NewReplacer(", ", " ", ";", "", ",", "", "(", "", ")", "").Replace(cells[at])) {
			if value, err := strconv.ParseFloat(word, 64); err == nil {
				all = append(all, value)
			}
		}
		if all != nil {
			return all, nil
		}
	}
	return nil, fmt.Errorf("%s has no table %q with the row %q and the column %q", summarySource, h.table, h.row, column)
}

// summarize returns the new content of the README and the chart, by their paths below root.
func summarize(root string) (map[string]string, error) {
	page, errPage := os.ReadFile(filepath.Join(root, summarySource))
	readme, errReadme := os.ReadFile(filepath.Join(root, summaryPage))
	if err := errors.Join(errPage, errReadme); err != nil {
		return nil, err
	}
	var all []comparison
	for _, h := range headlines() {
		c, err := h.compare(string(page))
		if err != nil {
			return nil, err
		}
		all = append(all, c)
	}
	models, errModels := modelsTable(string(page))
	text, errFirst := withResults(string(readme), modelsBegin, models)
	text, errSecond := withResults(text, summaryBegin, summaryTable(all))
	if err := cmp.Or(errModels, errFirst, errSecond); err != nil {
		return nil, err
	}
	return map[string]string{summaryPage: text, summaryChart: chart(all)}, nil
}

// withResults replaces what the README has between a marker and the end of its results.
func withResults(readme, begin, results string) (string, error) {
	before, rest, _ := strings.Cut(readme, begin)
	_, after, found := strings.Cut(rest, endMarker)
	if !found {
		return "", fmt.Errorf("%s lacks the marker %q, or the end of its results", summaryPage, begin)
	}
	return before + begin + "\n" + results + "\n" + endMarker + after, nil
}

// modelsTable quotes the times and the traffic of the case models, with both peers.
func modelsTable(page string) (string, error) {
	var out strings.Builder
	out.WriteString("| Task | Stardust | Plain S3 | DVC |\n|---|---|---|---|\n")
	for _, h := range []headline{
		{task: "Save a model", row: "1 Gbit/s, weights: save"},
		{task: "Save it with a tenth changed", row: "1 Gbit/s, weights: save with a tenth changed"},
		{task: "Load it on a new machine", row: "1 Gbit/s, weights: load"},
		{task: "Load it again", row: "1 Gbit/s, weights: load again"},
		{task: "Read 2,000 samples in a shuffled order, on a fast line", row: "no limit, 2,000 samples: a shuffled epoch"},
		{task: "Save the model on a fast line", row: "no limit, weights: save"},
	} {
		h.table = modelsHeading
		out.WriteString("| " + h.task)
		for _, tool := range []string{"Stardust", "obstore", "DVC"} {
			figures, err := h.figures(page, tool)
			if err != nil {
				return "", err
			}
			fmt.Fprintf(&out, " | %.1f s, %.0f MB", figures[0]/1e3, figures[len(figures)-1])
		}
		out.WriteString(" |\n")
	}
	return out.String(), nil
}

func writeSummary() error {
	files, err := summarize(".")
	for path, text := range files {
		err = errors.Join(err, os.WriteFile(path, []byte(text), 0o600))
	}
	return err
}

func summaryTable(all []comparison) string {
	var out strings.Builder
	out.WriteString("| Task | Stardust | Alternative |\n|---|---|---|\n")
	for _, c := range all {
		fmt.Fprintf(&out, "| %s | %s | %s %s |\n", c.task, inUnit(c.ours), c.peer, inUnit(c.theirs))
	}
	return out.String()
}

// inUnit writes a time in the largest unit of which it has at least one.
func inUnit(seconds float64) string {
	switch {
	case seconds >= 1:
		return rounded(seconds) + " s"
	case seconds >= 1e-3:
		return rounded(seconds*1e3) + " ms"
	}
	return rounded(seconds*1e6) + " µs"
}

func rounded(value float64) string {
	if value < 10 {
		return fmt.Sprintf("%.1f", value)
	}
	return fmt.Sprintf("%.0f", value)
}

// chart draws a bar for each ratio, on a logarithmic scale. It points right where Stardust is faster.
func chart(all []comparison) string {
	const width, top, rowHeight, axis, longestBar = 820, 44, 26, 560, 165
	all = slices.Clone(all)
	slices.SortStableFunc(all, func(a, b comparison) int { return cmp.Compare(a.ours/a.theirs, b.ours/b.theirs) })
	widest := 0.0
	for _, c := range all {
		widest = max(widest, math.Abs(math.Log(c.theirs/c.ours)))
	}
	height := top + len(all)*rowHeight + 30
	var out strings.Builder
	fmt.Fprintf(&out, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" width="%[1]d" height="%[2]d" font-family="sans-serif" font-size="13" fill="#1c2430">
<rect width="%[1]d" height="%[2]d" rx="8" fill="#fff"/>
<text x="%[3]d" y="26" text-anchor="end" font-weight="bold" fill="#b4500f">Stardust is slower</text>
<text x="%[4]d" y="26" font-weight="bold" fill="#2563a8">Stardust is faster</text>
<text x="%[5]d" y="%[6]d" text-anchor="middle" font-size="11" fill="#55606e">logarithmic scale</text>
`, width, height, axis-10, axis+10, axis, height-10)
	for i, c := range all {
		y, ratio := top+i*rowHeight, math.Max(c.theirs/c.ours, c.ours/c.theirs)
		length := int(math.Round(longestBar * math.Log(ratio) / widest))
		x, label, anchor, color := axis, axis+length+6, "start", "#2563a8"
		if c.ours > c.theirs {
			x, label, anchor, color = axis-length, axis-length-6, "end", "#b4500f"
		}
		fmt.Fprintf(&out, `<text x="14" y="%d">%s <tspan fill="#55606e">vs. %s</tspan></text>`, y+13, html.EscapeString(c.task), html.EscapeString(c.peer))
		fmt.Fprintf(&out, `<rect x="%d" y="%d" width="%d" height="18" fill="%s"/>`, x, y, length, color)
		fmt.Fprintf(&out, "<text x=\"%d\" y=\"%d\" text-anchor=\"%s\">%s×</text>\n", label, y+13, anchor, rounded(ratio))
	}
	fmt.Fprintf(&out, "<path d=\"M%d %dV%d\" stroke=\"#1c2430\"/>\n</svg>\n", axis, top-8, top+len(all)*rowHeight)
	return out.String()
}
