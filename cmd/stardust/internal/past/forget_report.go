package past

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/treepath"
	"github.com/stardustdb/stardust/internal/db/retain"
)

// maxListed bounds the lines about purged data that stays, and about a pile; --json lists all.
const maxListed = 20

// printNotices prints notices about the effects of a forget that the user may not expect.
func (f *forgetCommand) printNotices(e *cli.Env, report *stardust.PurgeReport) {
	hasRuns := func(s stardust.Series) bool { return treepath.Within(s.Destination, f.In) }
	if f.In != "" && report.Forgotten == 0 && !slices.ContainsFunc(report.Series, hasRuns) {
		e.Notice("no series has its destination in %s; stardust info lists the series", ui.Quote(f.In))
	}
	for _, reason := range report.Overridden {
		e.Warn("warning: --revision overrides a reason to keep it: %s", reason)
	}
	f.noticeSeries(e, report.Series)
	for _, path := range report.Policies {
		e.Warn("warning: the policy of %s %s with its path; forget --in PATH --save stores one again", ui.Quote(path), f.didOrWould("went", "would go"))
	}
}

// reportRest lists what a forget could not delete, and returns the error that stands for it. A dry run ignores that error.
func (f *forgetCommand) reportRest(e *cli.Env, report *stardust.PurgeReport) error {
	for _, stay := range report.Stays[:min(len(report.Stays), maxListed)] {
		verb := "stays"
		if stay.Reason == stardust.StayNamesake || stay.Reason == stardust.StaySetAside {
			verb = "may stay"
		}
		e.Warn("%s: %s", verb, stay.Message)
	}
	for _, pile := range report.Piles {
		f.reportPile(e, report.Series, pile)
	}
	switch {
	case slices.ContainsFunc(report.Stays, func(s stardust.Stay) bool { return s.Reason != stardust.StayInUse }):
		return staysError(report.Stays)
	case len(report.Piles) > 0:
		return errors.New("the rules were applied, but some backups cannot expire until you end their series")
	}
	return nil
}

// staysError returns the error of a purge that has left something.
func staysError(stays []stardust.Stay) error {
	verb, advice := "may stay", "purge that too, if it must go"
	if slices.ContainsFunc(stays, func(s stardust.Stay) bool { return s.Reason == stardust.StayShared || s.Reason == stardust.StayUnnamed }) {
		verb, advice = "stays", "purge what stays too, if it must go"
	}
	if len(stays) > maxListed {
		advice = "--json lists all"
	}
	return fmt.Errorf("the purge is done, but some of the data %s in %s; %s", verb, ui.Plural(int64(len(stays)), "other place", "other places"), advice)
}

// reportPile lists the series of a pile, and the commands that end it.
func (f *forgetCommand) reportPile(e *cli.Env, all []stardust.Series, pile stardust.Pile) {
	e.Warn("%d series of imports into %s cannot expire, since a later one from another path, disk or host has followed each:", pile.Series, ui.Quote(pile.Destination))
	var ids []string
	others := 0
	for _, s := range all {
		switch {
		case s.Destination != pile.Destination || s.Name != "":
		case !s.Piled:
			others++
		default:
			if ids = append(ids, s.ID); len(ids) <= maxListed {
				e.Warn("  %s, last in revision %d at %s", e.Name(s.ID), s.Newest, s.NewestTime.Local().Format(time.DateTime))
			}
		}
	}
	if len(ids) > maxListed {
		e.Warn("  and %d more, which --json lists", len(ids)-maxListed)
	}
	if len(ids) > maxListed && others <= 1 { // the one that has followed them begins again with its next run
		ids = []string{pile.Destination}
	}
	e.Warn("If one of them is the only backup of something, first keep it with %s. If they are one job, add --series NAME to its import. "+
		"Newer runs of any job can expire a series that has ended, so wait until that job has the backups that you need. Then end them with: %s",
		ui.Command("tag", f.file, "NAME", "--at", "REVISION"), f.commandLineWith("--end-series", ids...))
}

// didOrWould returns what the command did, or in a dry run what it would do.
func (f *forgetCommand) didOrWould(did, would string) string {
	if f.DryRun {
		return would
	}
	return did
}

func (f *forgetCommand) print(e *cli.Env, s *open.Session, report *stardust.PurgeReport) {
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
			e.Printf("revision %-8d %s  %s\n", r.ID, cli.RevisionTimestamp(s, r.ID, r.Time), fate)
		}
	}
	f.printTotals(e, report)
	for _, id := range f.endSeries {
		e.Printf("%s the series %s; from now on, newer runs of any job can make its runs expire.\n", f.didOrWould("Ended", "Would end"), e.Name(id))
	}
	f.printRemotes(e)
	if f.hasRules() || !f.given {
		for _, series := range report.Series {
			if f.In != "" && series.Rule == cli.NoRule && series.Kept == series.Runs {
				series.Rule = "outside --in"
			}
			e.Println("Series: " + cli.DescribeSeries(e, &series) + ".")
		}
	}
}

func (f *forgetCommand) printTotals(e *cli.Env, report *stardust.PurgeReport) {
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
		e.Printf("Those have %s; compact frees the %s that nothing else shares.\n", f.FormatWithUnit(report.PayloadBytes), ui.Plural(report.Chunks, "chunk", "chunks"))
		return
	}
	e.Printf("%s in %s %s; %s %s.\n", f.FormatWithUnit(report.ChunkBytes), ui.Plural(report.Chunks, "chunk", "chunks"), free,
		f.FormatWithUnit(report.LeftBytes), stay)
}

// revisionOutcome is a revision as --json prints it.
type revisionOutcome struct {
	Revision int64     `json:"revision"`
	Time     time.Time `json:"time"`
	Kept     []string  `json:"kept,omitempty"`
}

func (f *forgetCommand) printJSON(e *cli.Env, report *stardust.PurgeReport) error {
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
		Revisions    []revisionOutcome  `json:"revisions,omitempty"`
		Paths        []string           `json:"paths,omitempty"`
		Series       []stardust.Series  `json:"series,omitempty"`
		Remnants     []stardust.Remnant `json:"remnants,omitempty"`
		Namesakes    []string           `json:"namesakes,omitempty"`
		Policies     []string           `json:"policies,omitempty"`
		Stays        []stardust.Stay    `json:"stays,omitempty"`
		Piles        []stardust.Pile    `json:"piles,omitempty"`
	}{
		f.DryRun, report.Kept, report.Forgotten, report.Versions, report.Payloads, report.PayloadBytes,
		report.Chunks, report.ChunkBytes, report.LeftBytes, nil, report.Paths, report.Series, report.Remnants, report.Namesakes, report.Policies,
		report.Stays, report.Piles,
	}
	for _, r := range report.Revisions {
		out.Revisions = append(out.Revisions, revisionOutcome{r.ID, r.Time, r.Reasons})
	}
	if err := e.PrintJSON(out); err != nil {
		return fmt.Errorf("print the report: %w", err)
	}
	return nil
}

const maxDeletedNotices = 3

// noticeSeries prints notices about the series that keep more than the user may expect.
func (f *forgetCommand) noticeSeries(e *cli.Env, all []stardust.Series) {
	notices := 0
	for _, s := range all {
		if s.Deleted != "" && notices < maxDeletedNotices {
			notices++
			f.noticeDeleted(e, &s)
		}
	}
	f.noticeIdle(e, all)
}

// noticeIdle offers to end the idle series that keep deleted files or are many, and explains many idle destinations.
func (f *forgetCommand) noticeIdle(e *cli.Env, all []stardust.Series) {
	idle := slices.DeleteFunc(slices.Clone(all), func(s stardust.Series) bool { return !s.Idle })
	revisions, destinations := make(map[int64]bool), make(map[string]bool)
	for _, s := range idle {
		revisions[s.Newest], destinations[s.Destination] = true, true
	}
	areMany := len(revisions) >= retain.IdlePile
	var stopped []string
	for _, s := range idle {
		// A job with one recent run may be healthy, and ending its series would expire its only backup.
		if e.Now().Sub(s.NewestTime) > retain.IdleTime && (areMany || s.Deleted != "") {
			stopped = append(stopped, s.ID)
		}
	}
	if stopped != nil {
		e.Notice("%s idle; a series keeps its last runs, so end those whose jobs have stopped for good, and forget again: %s",
			ui.Plural(int64(len(stopped)), "series looks", "series look"), f.commandLineWith("--end-series", stopped...))
		e.Notice(cli.UnchangedJobs)
	}
	if areMany && len(destinations) >= retain.IdlePile {
		e.Notice("%d directories get no new runs, so their files never expire; if they are snapshots with a new path each time, "+
			"import them to one PATH, without --into: %s", len(destinations),
			ui.Command("import", f.file, "SNAPSHOT", "/home", "--delete", "--series", "home"))
	}
}

func (f *forgetCommand) noticeDeleted(e *cli.Env, s *stardust.Series) {
	run := "import"
	if s.File {
		run = "put"
	}
	why := ""
	if !treepath.Within(s.Deleted, s.Destination) {
		why = ", since a kept run keeps the whole tree of its time"
	}
	e.Notice("%s was deleted, but the last %s of %s still has it%s; to purge it from all history: %s",
		ui.Quote(s.Deleted), run, ui.Quote(s.ID), why, f.commandLineWith(cli.PurgeFlagFor(s.Deleted)))
}

// commandLineWith returns a forget command line for the same database, with the flag once for each value.
func (f *forgetCommand) commandLineWith(flag string, values ...string) string {
	words := []string{"forget", f.file}
	for _, value := range values {
		words = append(words, flag, value)
	}
	return ui.Command(words...)
}
