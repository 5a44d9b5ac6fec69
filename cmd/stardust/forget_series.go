package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/db/retain"
)

// jobFlags say which series a command's run belongs to.
type jobFlags struct {
	host   string
	series string
}

func (j *jobFlags) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&j.host, "host", "", "record this `name` in place of the host name; forget counts each host's backups separately")
	cmd.Flags().StringVar(&j.series, "series", "", "give the job this `name`; forget counts runs with one name together, whatever their host and destination")
}

// runOptions returns those of a command's run.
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
	_ = e.Read(cmd.Context(), args[0], nil, func(s *open.Session) error { // the list is only a help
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

// describeSeries says in one line what a job has left.
func describeSeries(e *env, s *stardust.Series) string {
	kind := "imports into"
	if s.File {
		kind = "puts to"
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

// noticeSeries tells of the series that keep what their owner may believe to be gone.
func (f *forget) noticeSeries(e *env, all []stardust.Series) {
	var keepers, idle []string
	notices := 0
	idleRevisions := make(map[int64]bool)
	for _, s := range all {
		if s.Idle {
			idle = append(idle, s.ID)
			idleRevisions[s.Newest] = true
		}
		if s.Deleted == "" {
			continue
		}
		// Ending a job that may be healthy is too high a price for another job's file.
		if s.Idle || isOwn(&s, s.Deleted) {
			keepers = append(keepers, s.ID)
		}
		if notices < maxDeletedNotices {
			notices++
			f.noticeDeleted(e, &s)
		}
	}
	if keepers != nil {
		e.Notice("%s deleted files; if a job has stopped for good, end its series and forget again: %s",
			ui.Plural(int64(len(keepers)), "series keeps", "series keep"), f.command("--end-series", keepers...))
	}
	if len(idleRevisions) < retain.IdlePile {
		return
	}
	if !slices.Equal(idle, keepers) {
		e.Notice("%d series look idle, and keep their last runs; end those whose jobs have stopped for good, and forget again: %s",
			len(idle), f.command("--end-series", idle...))
	}
	e.Notice(unchangedJobs)
	e.Notice("a job whose host or destination changes begins a series each time, unless it is run with --series NAME")
}

func (f *forget) noticeDeleted(e *env, s *stardust.Series) {
	run := "import"
	if s.File {
		run = "put"
	}
	why := ""
	if !isOwn(s, s.Deleted) {
		why = ", since a kept run keeps the whole tree of its time"
	}
	e.Notice("%s was deleted, but the last %s of %s still has it%s; to purge it from all history: %s",
		ui.Quote(s.Deleted), run, ui.Quote(s.ID), why, f.command("--path", patternOf(s.Deleted)))
}

// warnOfLostPuts tells of deleted files that their owner may believe a series to keep.
func (f *forget) warnOfLostPuts(e *env, paths []string) {
	if len(paths) == 0 {
		return
	}
	what := ui.Quote(paths[0])
	if len(paths) > 1 {
		what += " and " + ui.Plural(int64(len(paths)-1), "other file", "other files")
	}
	e.Warn("warning: %s, deleted after a single put, %s for good; one put is no series, so give it --series NAME to keep it",
		what, f.tense("went", "would go"))
}

// isOwn reports whether a path is a series' destination, or beneath it.
func isOwn(s *stardust.Series, path string) bool {
	return strings.HasPrefix(path+"/", strings.TrimSuffix(s.Destination, "/")+"/")
}

// patternOf returns the pattern that matches just one path of the tree.
func patternOf(path string) string {
	pattern := strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`, "\r", "[\r]").Replace(localname.Unescape(path))
	pattern, endsInSpace := strings.CutSuffix(pattern, " ")
	if endsInSpace {
		return pattern + `\ `
	}
	return pattern
}

// command returns a forget of the same database for a shell, with a flag for each value.
func (f *forget) command(flag string, values ...string) string {
	words := []string{"stardust", "forget", ui.ShellWord(f.file)}
	for _, value := range values {
		words = append(words, flag, ui.ShellWord(value))
	}
	return strings.Join(words, " ")
}
