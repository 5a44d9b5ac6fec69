package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/history/replay"
	"github.com/stardustdb/stardust/objectstore"
)

// settleLost sends or gives up the commits that only the cache has. The check finds those that are left.
func (f *fsck) settleLost(ctx context.Context, e *env, cache *bucketdb.Cache, store objectstore.Store) error {
	if f.mends {
		report, err := cache.Resend(ctx, store)
		f.resent = append(f.resent, report)
		for _, path := range report.Unsure {
			e.Warn("warning: a later import from further up may have excluded %s, so the repair went by the imports into that directory; "+
				"back it up again, so that the latest revision is exact", ui.Quote(path))
		}
		if report.UnlistedPurge {
			e.Warn("warning: a purge in the bucket did not record its paths, so the lost commits may have brought back a purged file; run your purges again")
		}
		if report.PatternPurge {
			e.Warn("warning: the bucket was purged by a pattern, and the lost commits may have brought back other files that match it; run that purge again")
		}
		if report.Commits > 0 {
			e.Warn("run your backups again: one that found nothing to change has left no trace, so the latest revision may show an older one")
		}
		if isForgotten(err) {
			err = errors.New("some of their content is neither in the cache nor in the bucket; " +
				"run the repair on the other machines, or a new backup of the same files, and then repair again")
		}
		if err != nil {
			e.Warn("lost commits could not be sent again: %s", ui.Explain(err))
		}
	}
	if e.AcceptMissingLog {
		return cache.GiveUp(ctx, store)
	}
	return nil
}

// resentCommits counts the lost commits that were sent.
func (f *fsck) resentCommits() (n int64) {
	for _, report := range f.resent {
		n += report.Commits
	}
	return n
}

// notRepeated returns a command for each forget, purge and policy that a repair has left out.
func (f *fsck) notRepeated(at open.Place) (commands []string) {
	forget := "stardust forget " + ui.ShellWord(open.Redacted(at.Text))
	for _, report := range f.resent {
		for _, path := range report.Purged {
			pattern := strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`, ` `, `\ `).Replace(path)
			commands = append(commands, forget+" --path "+ui.ShellWord(pattern))
		}
		for _, policy := range report.Policies {
			commands = append(commands, forget+flagsOfPolicy(&policy))
		}
		for _, revision := range report.Forgotten {
			commands = append(commands, fmt.Sprint(forget, " --revision ", revision))
		}
	}
	return commands
}

// flagsOfPolicy returns those of the forget that stores a policy, or removes it if it has no rules.
func flagsOfPolicy(o *stardust.ForgetOptions) string {
	var flags strings.Builder
	if o.In != "" {
		flags.WriteString(" --in " + ui.ShellWord(o.In))
	}
	if *o == (stardust.ForgetOptions{In: o.In}) {
		return flags.String() + " --clear"
	}
	counts := []int{o.KeepLast, o.KeepHourly, o.KeepDaily, o.KeepWeekly, o.KeepMonthly, o.KeepYearly}
	for i, period := range []string{"last", "hourly", "daily", "weekly", "monthly", "yearly"} {
		if counts[i] != 0 {
			fmt.Fprintf(&flags, " --keep-%s %d", period, counts[i])
		}
	}
	if o.KeepWithin != 0 {
		fmt.Fprintf(&flags, " --keep-within %.0fs", o.KeepWithin.Seconds())
	}
	if o.Unnamed {
		flags.WriteString(" --unnamed")
	}
	return flags.String() + " --save"
}

// printResent says what came back from the cache, and what did not.
func (f *fsck) printResent(e *env, at open.Place) {
	if f.resentCommits() > 0 {
		e.Printf("Sent %s from this machine's cache again.\n", ui.Plural(f.resentCommits(), "lost commit", "lost commits"))
	}
	for _, report := range f.resent {
		for _, c := range report.Conflicts {
			printRescueConflict(e, c)
		}
	}
	commands := f.notRepeated(at)
	if len(commands) > 0 {
		e.Println("The bucket also lost a forget, a purge or a policy. A repair repeats none of these. If you still want them, run:")
	}
	for _, command := range commands {
		e.Println("  " + command)
	}
}

func printRescueConflict(e *env, c replay.Conflict) {
	name := e.Name(c.Name)
	switch {
	case c.Reason == replay.ReasonPurged:
		e.Printf("left out: %s, which the bucket has purged since\n", name)
	case c.Tag && c.KeptAs != "":
		e.Printf("conflict: the bucket has another tag %s, so the lost one is now %s\n", name, e.Name(c.KeptAs))
	case c.Tag:
		e.Printf("left out: the tag %s, whose revision is gone\n", name)
	case c.KeptAs != "":
		e.Printf("conflict: %s keeps its newer state; the lost one is %s\n", name, e.Name(c.KeptAs))
	default:
		e.Printf("conflict: %s keeps its newer state; any lost content is in its history\n", name)
	}
}
