package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/db/tree"
)

// maxRemnantNotices bounds the notices about purged content that stays; --json lists all of it.
const maxRemnantNotices = 20

// notice says what a forget has left that its user may not expect.
func (f *forget) notice(e *env, report *stardust.PurgeReport) {
	hasRuns := func(s stardust.Series) bool { return isAtOrBeneath(s.Destination, f.In) }
	if f.In != "" && report.Forgotten == 0 && !slices.ContainsFunc(report.Series, hasRuns) {
		e.Notice("no series has its destination in %s; stardust info lists the series", ui.Quote(f.In))
	}
	for _, reason := range report.Overridden {
		e.Warn("warning: --revision overrides a reason to keep it: %s", reason)
	}
	f.noticeSeries(e, report.Series)
	f.warnOfLostPuts(e, report.LostPuts)
	for _, path := range report.Policies {
		e.Warn("warning: the policy of %s %s with its path; forget --in PATH --save stores one again", ui.Quote(path), f.tense("went", "would go"))
	}
	if report.BarsOldReleases {
		e.Warn("warning: a file had moved into the purged directory and out again, so forgets, purges and policies %s release 0.8 or later", f.tense("now need", "would need"))
	}
	for _, path := range report.Namesakes {
		e.Warn("warning: %s, and stays; if that is an earlier version, purge this path as well", tree.DescribeNamesake(path, ui.Quote(path)))
	}
	for i, r := range report.Remnants {
		if i == maxRemnantNotices {
			e.Notice("and more in %s; --json lists all", ui.Plural(int64(len(report.Remnants)-i), "other payload", "other payloads"))
			break
		}
		if r.Chunks > 0 {
			e.Notice("purged content stays, %s in %s: %s", f.phrase(r.Bytes), ui.Plural(r.Chunks, "chunk", "chunks"), describeKeeper(r))
		}
		if r.Moved {
			e.Notice("%s keeps its versions, since only an import took it for a purged file that moved; purge this path too if it must go", ui.Quote(r.Path))
		}
	}
}

func isAtOrBeneath(path, top string) bool {
	return strings.HasPrefix(path+"/", strings.TrimSuffix(top, "/")+"/")
}

func describeKeeper(r stardust.Remnant) string {
	switch {
	case r.Path == "":
		return fmt.Sprintf("the payload %s, which no file names, has it too; forget --unnamed frees that", r.Digest)
	case r.Revision != 0:
		return fmt.Sprintf("%s has it too, at revision %d", ui.Quote(r.Path), r.Revision)
	}
	return ui.Quote(r.Path) + " has it too"
}

// describePolicy says what a policy keeps, and where.
func describePolicy(e *env, o *stardust.ForgetOptions) string {
	text := o.Rule()
	if o.Unnamed {
		text += ", frees unnamed content"
	}
	if o.In != "" {
		text += " in " + e.Name(o.In)
	}
	return text
}

// tense returns what the command did, or in a dry run what it would do.
func (f *forget) tense(did, would string) string {
	if f.DryRun {
		return would
	}
	return did
}

func (f *forget) print(e *env, s *open.Session, report *stardust.PurgeReport) {
	for _, path := range report.Paths {
		if _, other := slices.BinarySearch(report.OtherPaths, path); other {
			e.Println("- " + e.Name(path) + "  (another name of what matches)")
		} else {
			e.Println("- " + e.Name(path))
		}
	}
	if f.DryRun && (f.paths == nil || report.Forgotten > 0) {
		for _, r := range report.Revisions {
			fate := "forget"
			if r.Reasons != nil {
				fate = "keep    " + e.Name(strings.Join(r.Reasons, ", "))
			}
			e.Printf("revision %-8d %s  %s\n", r.ID, revisionTimestamp(s, r.ID, r.Time), fate)
		}
	}
	f.printTotals(e, report)
	for _, id := range f.endSeries {
		e.Printf("%s the series %s; from now on, newer runs of any job can make its runs expire.\n", f.tense("Ended", "Would end"), e.Name(id))
	}
	f.printPlaces(e)
	if f.hasRules() || !f.given {
		for _, series := range report.Series {
			if f.In != "" && series.Rule == noRule && series.Kept == series.Runs {
				series.Rule = "outside --in"
			}
			e.Println("Series: " + describeSeries(e, &series) + ".")
		}
	}
}

func (f *forget) printTotals(e *env, report *stardust.PurgeReport) {
	if report.Forgotten == 0 && report.Payloads+report.Chunks == 0 && report.Paths == nil {
		e.Printf("Nothing to forget: %s kept.\n", ui.Plural(report.Kept, "revision is", "revisions are"))
		return
	}
	verb, free, stay := "Forgot", "are free for new content", "are left"
	if f.DryRun {
		verb, free, stay = "Would forget", "would become free", "would be left"
	}
	e.Printf("%s %s of %d: %s and %s.\n", verb, ui.Plural(report.Forgotten, "revision", "revisions"), report.Forgotten+report.Kept,
		ui.Plural(report.Versions, "earlier version", "earlier versions"), ui.Plural(report.Payloads, "payload", "payloads"))
	if f.inBucket {
		e.Printf("Those have %s; compact frees the %s that nothing else shares.\n", f.phrase(report.PayloadBytes), ui.Plural(report.Chunks, "chunk", "chunks"))
		return
	}
	e.Printf("%s in %s %s; %s %s.\n", f.phrase(report.ChunkBytes), ui.Plural(report.Chunks, "chunk", "chunks"), free,
		f.phrase(report.LeftBytes), stay)
}

// forgetFate is a revision as --json prints it.
type forgetFate struct {
	Revision int64     `json:"revision"`
	Time     time.Time `json:"time"`
	Kept     []string  `json:"kept,omitempty"`
}

func (f *forget) printJSON(e *env, report *stardust.PurgeReport) error {
	out := struct {
		DryRun       bool               `json:"dryRun"`
		Kept         int64              `json:"kept"`
		Forgotten    int64              `json:"forgotten"`
		Versions     int64              `json:"versions"`
		Payloads     int64              `json:"payloads"`
		PayloadBytes int64              `json:"payloadBytes"`
		Chunks       int64              `json:"chunks"`
		ChunkBytes   int64              `json:"chunkBytes"`
		LeftBytes    int64              `json:"leftBytes"`
		Revisions    []forgetFate       `json:"revisions,omitempty"`
		Paths        []string           `json:"paths,omitempty"`
		Series       []stardust.Series  `json:"series,omitempty"`
		Remnants     []stardust.Remnant `json:"remnants,omitempty"`
		Namesakes    []string           `json:"namesakes,omitempty"`
		Policies     []string           `json:"policies,omitempty"`
		LostPuts     []string           `json:"lostPuts,omitempty"`
	}{
		f.DryRun, report.Kept, report.Forgotten, report.Versions, report.Payloads, report.PayloadBytes,
		report.Chunks, report.ChunkBytes, report.LeftBytes, nil, report.Paths, report.Series, report.Remnants, report.Namesakes, report.Policies,
		report.LostPuts,
	}
	for _, r := range report.Revisions {
		out.Revisions = append(out.Revisions, forgetFate{r.ID, r.Time, r.Reasons})
	}
	if err := e.PrintJSON(out); err != nil {
		return fmt.Errorf("print the report: %w", err)
	}
	return nil
}
