package main

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/base/treepath"
	"github.com/stardustdb/stardust/internal/db/retain"
	"github.com/stardustdb/stardust/internal/db/tree"
)

// maxRemnantNotices bounds the notices about purged content that stays; --json lists all of it.
const maxRemnantNotices = 20

// printNotices prints notices about the effects of a forget that the user may not expect.
func (f *forgetCommand) printNotices(e *env, report *stardust.PurgeReport) {
	hasRuns := func(s stardust.Series) bool { return treepath.Within(s.Destination, f.In) }
	if f.In != "" && report.Forgotten == 0 && !slices.ContainsFunc(report.Series, hasRuns) {
		e.Notice("no series has its destination in %s; stardust info lists the series", ui.Quote(f.In))
	}
	for _, reason := range report.Overridden {
		e.Warn("warning: --revision overrides a reason to keep it: %s", reason)
	}
	f.noticeSeries(e, report.Series)
	f.warnOfLostPuts(e, report.LostPuts)
	for _, path := range report.Policies {
		e.Warn("warning: the policy of %s %s with its path; forget --in PATH --save stores one again", ui.Quote(path), f.didOrWould("went", "would go"))
	}
	if report.BarsOldReleases {
		e.Warn("warning: a file had moved into the purged directory and out again, so forgets, purges and policies %s release 0.8 or later", f.didOrWould("now need", "would need"))
	}
	for _, path := range report.Namesakes {
		e.Warn("warning: %s, and stays; if that is an earlier version, purge this path as well with --path", tree.DescribeNamesake(path, ui.Quote(path)))
	}
	for i, r := range report.Remnants {
		if i == maxRemnantNotices {
			e.Notice("and more in %s; --json lists all", ui.Plural(int64(len(report.Remnants)-i), "other place", "other places"))
			break
		}
		if r.Chunks > 0 {
			e.Notice("purged content stays, %s in %s: %s", f.formatWithUnit(r.Bytes), ui.Plural(r.Chunks, "chunk", "chunks"), describeRemnant(r))
		}
		if r.Moved {
			e.Notice("%s keeps its versions, since only an import took it for a purged file that moved; give this path to --path too if it must go", ui.Quote(r.Path))
		}
	}
}

func describeRemnant(r stardust.Remnant) string {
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

// didOrWould returns what the command did, or in a dry run what it would do.
func (f *forgetCommand) didOrWould(did, would string) string {
	if f.DryRun {
		return would
	}
	return did
}

func (f *forgetCommand) print(e *env, s *open.Session, report *stardust.PurgeReport) {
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
		e.Printf("%s the series %s; from now on, newer runs of any job can make its runs expire.\n", f.didOrWould("Ended", "Would end"), e.Name(id))
	}
	f.printRemotes(e)
	if f.hasRules() || !f.given {
		for _, series := range report.Series {
			if f.In != "" && series.Rule == noRule && series.Kept == series.Runs {
				series.Rule = "outside --in"
			}
			e.Println("Series: " + describeSeries(e, &series) + ".")
		}
	}
}

func (f *forgetCommand) printTotals(e *env, report *stardust.PurgeReport) {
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
		e.Printf("Those have %s; compact frees the %s that nothing else shares.\n", f.formatWithUnit(report.PayloadBytes), ui.Plural(report.Chunks, "chunk", "chunks"))
		return
	}
	e.Printf("%s in %s %s; %s %s.\n", f.formatWithUnit(report.ChunkBytes), ui.Plural(report.Chunks, "chunk", "chunks"), free,
		f.formatWithUnit(report.LeftBytes), stay)
}

// revisionOutcome is a revision as --json prints it.
type revisionOutcome struct {
	Revision int64     `json:"revision"`
	Time     time.Time `json:"time"`
	Kept     []string  `json:"kept,omitempty"`
}

func (f *forgetCommand) printJSON(e *env, report *stardust.PurgeReport) error {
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
		LostPuts     []string           `json:"lostPuts,omitempty"`
	}{
		f.DryRun, report.Kept, report.Forgotten, report.Versions, report.Payloads, report.PayloadBytes,
		report.Chunks, report.ChunkBytes, report.LeftBytes, nil, report.Paths, report.Series, report.Remnants, report.Namesakes, report.Policies,
		report.LostPuts,
	}
	for _, r := range report.Revisions {
		out.Revisions = append(out.Revisions, revisionOutcome{r.ID, r.Time, r.Reasons})
	}
	if err := e.PrintJSON(out); err != nil {
		return fmt.Errorf("print the report: %w", err)
	}
	return nil
}

// jobFlags say which series a command's run belongs to.
type jobFlags struct {
	host   string
	series string
}

func (j *jobFlags) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&j.host, "host", "", "record this `name` in place of the host name; forget counts each host's backups separately")
	cmd.Flags().StringVar(&j.series, "series", "", "give the job this `name`; forget counts runs with one name together, whatever their host and destination")
}

// runOptions returns the options of a command's run, with the host and series from the flags.
func (j *jobFlags) runOptions(command string, destinations ...string) *stardust.RunOptions {
	return &stardust.RunOptions{Command: command, Host: j.host, Series: j.series, Destinations: destinations}
}

// checkSeries refuses a --series that no job may have, with a list of those that the database has.
func checkSeries(e *env, cmd *cobra.Command, args []string) error {
	flag := cmd.Flags().Lookup("series")
	if flag == nil || !flag.Changed {
		return nil
	}
	bad := retain.CheckName(flag.Value.String())
	if cmd.Name() == "forget" {
		bad = errors.New("forget applies its rules to every series; --in limits them to a path, and --end-series ends one")
	}
	if bad == nil {
		return nil
	}
	var ids []string
	_ = e.Read(cmd.Context(), args[0], nil, func(s *open.Session) error { // on failure the message just lacks the list
		all, err := s.DB.Series(cmd.Context(), nil)
		for i := range all {
			ids = append(ids, strconv.Quote(all[i].ID))
		}
		return err
	})
	if ids == nil {
		return ui.Usagef("--series: %v", bad)
	}
	return ui.Usagef("--series: %v; the series are %s", bad, strings.Join(ids, ", "))
}

const unchangedJobs = "a job that finds nothing to change records no run, so an old series need not have stopped; monitor the job's exit code"

// noRule is the Rule of a series that no policy holds for.
var noRule = retain.Policy{}.String()

// describeSeries describes in one line what is kept of a series of runs.
func describeSeries(e *env, s *stardust.Series) string {
	kind := "imports into"
	if s.File {
		kind = "puts to"
	}
	if s.Source != "" {
		kind = "imports of " + e.Name(s.Source) + " into"
	}
	job := fmt.Sprintf("%s %s from %s", kind, e.Name(s.Destination), e.Name(cmp.Or(s.Host, "any host")))
	if s.Name != "" {
		job = "named " + e.Name(s.Name)
	}
	rule := s.Rule
	if rule == noRule && s.Kept < s.Runs { // a named job's earlier runs went elsewhere
		rule = "the rules of each run's path"
	}
	return fmt.Sprintf("%s (%s): %d of %s kept, the newest at %s", job,
		rule, s.Kept, ui.Plural(int64(s.Runs), "run", "runs"), s.NewestTime.Local().Format(time.DateTime))
}

const maxDeletedNotices = 3

// noticeSeries prints notices about the series that keep more than the user may expect.
func (f *forgetCommand) noticeSeries(e *env, all []stardust.Series) {
	newestAt := make(map[string]stardust.Series) // by destination
	notices := 0
	for _, s := range all {
		if s.Newest > newestAt[s.Destination].Newest {
			newestAt[s.Destination] = s
		}
		if s.Deleted != "" && notices < maxDeletedNotices {
			notices++
			f.noticeDeleted(e, &s)
		}
	}
	f.noticeIdle(e, all, newestAt)
	noticeRotatingSources(e, all, newestAt)
}

// noticeIdle offers to end the idle series that keep deleted files or have piled up, and explains such a pile.
func (f *forgetCommand) noticeIdle(e *env, all []stardust.Series, newestAt map[string]stardust.Series) {
	idle := slices.DeleteFunc(slices.Clone(all), func(s stardust.Series) bool { return !s.Idle })
	revisions := make(map[int64]bool)
	for _, s := range idle {
		revisions[s.Newest] = true
	}
	isPile, hostChanges := len(revisions) >= retain.IdlePile, false
	var stopped []string
	for _, s := range idle {
		// A job with one recent run may be healthy, and ending its series would expire its only backup.
		hasRested := e.Now().Sub(s.NewestTime) > retain.IdleTime
		isSuperseded := isPile && newestAt[s.Destination].Host != s.Host
		hostChanges = hostChanges || isSuperseded
		if isSuperseded || hasRested && (isPile || s.Deleted != "") {
			stopped = append(stopped, s.ID)
		}
	}
	if stopped != nil {
		e.Notice("%s idle; a series keeps its last runs, so end those whose jobs have stopped for good, and forget again: %s",
			ui.Plural(int64(len(stopped)), "series looks", "series look"), f.commandLineWith("--end-series", stopped...))
		e.Notice(unchangedJobs)
	}
	switch {
	case hostChanges:
		e.Notice("a job whose host name changes begins a series each time, unless it is run with --series NAME")
	case isPile:
		e.Notice("%d series get no new runs, so their files never expire; if they are snapshots with a new path each time, "+
			"import them to one PATH, without --into: stardust import %s SNAPSHOT /home --delete", len(idle), ui.ShellWord(f.file))
	}
}

// noticeRotatingSources names the destinations in which several sources each keep their own runs. It is silent once the
// job has a name.
func noticeRotatingSources(e *env, all []stardust.Series, newestAt map[string]stardust.Series) {
	sources := make(map[string]int) // by destination
	for _, s := range all {
		if s.Source != "" && !s.Idle && newestAt[s.Destination].Name == "" {
			sources[s.Destination]++
		}
	}
	for _, path := range slices.Sorted(maps.Keys(sources)) {
		if sources[path] > 1 {
			e.Notice("%d folders take turns in %s, and each keeps its own backups; if they are one job, such as a snapshot for each weekday, "+
				"import them with --series NAME to keep fewer", sources[path], ui.Quote(path))
		}
	}
}

func (f *forgetCommand) noticeDeleted(e *env, s *stardust.Series) {
	run := "import"
	if s.File {
		run = "put"
	}
	why := ""
	if !treepath.Within(s.Deleted, s.Destination) {
		why = ", since a kept run keeps the whole tree of its time"
	}
	e.Notice("%s was deleted, but the last %s of %s still has it%s; to purge it from all history: %s",
		ui.Quote(s.Deleted), run, ui.Quote(s.ID), why, f.commandLineWith("--path", exactPatternFor(s.Deleted)))
}

// warnOfLostPuts warns of deleted files that their owner may believe a series to keep.
func (f *forgetCommand) warnOfLostPuts(e *env, paths []string) {
	if len(paths) == 0 {
		return
	}
	what := ui.Quote(paths[0])
	if len(paths) > 1 {
		what += " and " + ui.Plural(int64(len(paths)-1), "other file", "other files")
	}
	e.Warn("warning: %s, deleted after a single put, %s for good; one put is no series, so give it --series NAME to keep it",
		what, f.didOrWould("went", "would go"))
}

// exactPatternFor returns the pattern that matches just one path of the tree.
func exactPatternFor(path string) string {
	pattern := strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`, "\r", "[\r]").Replace(localname.Unescape(path))
	pattern, endsInSpace := strings.CutSuffix(pattern, " ")
	if endsInSpace {
		return pattern + `\ `
	}
	return pattern
}

// commandLineWith returns a forget command line for the same database, with the flag once for each value.
func (f *forgetCommand) commandLineWith(flag string, values ...string) string {
	words := []string{"stardust", "forget", ui.ShellWord(f.file)}
	for _, value := range values {
		words = append(words, flag, ui.ShellWord(value))
	}
	return strings.Join(words, " ")
}
