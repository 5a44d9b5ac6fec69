package care

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/history/replay"
	"github.com/stardustdb/stardust/objectstore"
)

// fsckOutcome is a bucket's report as --json prints it.
type fsckOutcome struct {
	Revision     int64         `json:"revision"`
	Batches      int64         `json:"batches"`
	Packs        int64         `json:"packs"`
	Chunks       int64         `json:"chunks"`
	Payloads     int64         `json:"payloads"`
	Transactions int64         `json:"transactions"`
	Bytes        int64         `json:"bytes"`
	Stored       int64         `json:"stored"`
	Unnamed      int64         `json:"unnamed"`
	Bundles      int64         `json:"bundles"`
	Snapshots    int64         `json:"snapshots"`
	Damaged      int64         `json:"damaged"`
	Problems     []string      `json:"problems,omitempty"`
	Lost         []lostVersion `json:"lost,omitempty"`
	// Repaired counts the problems that --repair has mended.
	Repaired int64 `json:"repaired,omitempty"`
	// Resent counts the lost commits that --repair has sent from the cache.
	Resent int64 `json:"resent,omitempty"`
	// NotRepeated has a command for each lost forget, purge and policy.
	NotRepeated []string `json:"notRepeated,omitempty"`
}

// lostVersion is a bucketdb.LostFile as --json prints it.
type lostVersion struct {
	Path     string `json:"path"`
	Revision int64  `json:"revision"`
	Current  bool   `json:"current"`
}

// fsckCommand holds the flags of the fsck command.
type fsckCommand struct {
	read, json bool
	repair     string
	// mends says that a repair was asked for, with or without a file.
	mends  bool
	resent []*bucketdb.ResendReport
}

func newFsckCommand(e *cli.Env) *cobra.Command {
	var f fsckCommand
	cmd := &cobra.Command{
		Use:   "fsck URL",
		Short: "Verify the database in a bucket",
		Long: `Read the log of a database in a bucket, and check that every pack it references
exists. With --read, also read all packs and verify every chunk against its digest.
Any problems are listed, with the files that they affect, and the exit code is then 1.

--repair repairs the bucket from a file that was pushed there or cloned from it. Lost
content is sent again. A damaged log is replaced by a snapshot of the file's tables.`,
		Example: `  stardust fsck s3://backups/photos
  stardust fsck s3://backups/photos --read
  stardust fsck s3://backups/photos --repair photos.stardust`,
		Args:    cli.RequireArguments(1, 1),
		Hidden:  true, // check does the same
		GroupID: cli.GroupBuckets,
		RunE: func(cmd *cobra.Command, args []string) error {
			from, err := open.FindRemote(args[0])
			if err != nil {
				return err
			}
			if from.File != "" {
				return ui.Usagef("%s is not a bucket; stardust check verifies a database file", ui.Quote(from.Text))
			}
			return f.check(cmd.Context(), e, from)
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteLocal),
	}
	cmd.Flags().BoolVar(&f.read, "read", false, "read and verify all packs")
	cmd.Flags().StringVar(&f.repair, "repair", "", "repair the bucket from this database `file`")
	cli.AddJSONFlag(cmd, &f.json)
	return cmd
}

// check checks a bucket. A repair takes what it needs from the file that the flags name, or else from the cache.
func (f *fsckCommand) check(ctx context.Context, e *cli.Env, at open.Remote) error {
	f.mends = f.mends || f.repair != ""
	var cache *bucketdb.Cache
	// If the bucket does not open, the check below reports why.
	_ = at.InStore(ctx, &e.Opener, false, func(store objectstore.Store) error {
		cache = at.Cache(store)
		return nil
	})
	if cache.HasReplicas() && (f.mends || e.AcceptMissingLog) {
		_ = at.InBucket(ctx, &e.Opener, nil, func(store objectstore.Store) error { return f.resolveLostCommits(ctx, e, cache, store) })
	}
	file := f.repair
	if f.mends && file == "" && cache != nil {
		file = cache.File()
	}
	if file == "" {
		return f.run(ctx, e, at, nil)
	}
	e.Keys.AllowPlain(file)
	return e.ReadBeside(ctx, file, func(db *stardust.DB) error { return f.run(ctx, e, at, db) })
}

// nextStepAdvice returns the command to run for the damage that is left.
func (f *fsckCommand) nextStepAdvice(at open.Remote, left *bucketdb.CheckReport) string {
	url := open.Redacted(at.Text)
	if f.mends && hasOnlyLostCommits(left) {
		return " still; run this again, or give up those commits with " + ui.Command("check", "--accept-missing-log", url)
	}
	if hasOnlyLostCommits(left) {
		return ". " + ui.LostChoices(url)
	}
	if !f.mends {
		repair := ui.Command("check", "--repair", url)
		if f.read {
			repair = ui.Command("check", "--repair", "--read", url)
		}
		return "; run " + repair + ", followed by a database file with the content if there is one"
	}
	return " still; unless another file has the content, take what is left: run " + ui.Command("clone", "--salvage", url, "rescued.stardust")
}

// hasOnlyLostCommits reports whether the only problem is that the bucket has lost commits which the cache has. A report lists
// such problems last.
func hasOnlyLostCommits(r *bucketdb.CheckReport) bool {
	return len(r.Problems) > 0 && errors.Is(r.Problems[0], bucketdb.ErrLostCommits)
}

// run checks a bucket, or repairs it. db, which may be nil, is a file to repair from.
func (f *fsckCommand) run(ctx context.Context, e *cli.Env, at open.Remote, db *stardust.DB) error {
	return at.InBucket(ctx, &e.Opener, db, func(store objectstore.Store) (err error) {
		b := e.NewBar("fsck", 0)
		options := checkOptionsWithBar(b, f.read)
		done := new(bucketdb.RepairReport)
		options.Cache = at.Cache(store)
		if !f.mends {
			done.Found, err = bucketdb.Check(ctx, store, options)
			done.Left = done.Found
		} else {
			done, err = bucketdb.Repair(ctx, db, store, options)
		}
		if err == nil && done.Found != done.Left && hasOnlyLostCommits(done.Left) { // lost commits can be sent only once the log is repaired
			err = f.resolveLostCommits(ctx, e, options.Cache, store)
			if err == nil {
				done.Left, err = bucketdb.Check(ctx, store, options)
			}
		}
		b.Done(done.Found.Bytes)
		if err != nil {
			return ui.Stopped(ctx, err, "the check did not finish")
		}
		return f.report(e, at, done)
	})
}

// checkOptionsWithBar returns options with which a check shows its progress and its problems on a
// progress bar.
func checkOptionsWithBar(b *ui.Bar, read bool) *bucketdb.CheckOptions {
	return &bucketdb.CheckOptions{
		Read:    read,
		Problem: func(err error) { b.Printf("damaged: %s", ui.Explain(err)) },
		Progress: func(p bucketdb.Progress) {
			b.SetTotal(p.Bytes)
			b.Set(p.Bytes)
		},
	}
}

func (f *fsckCommand) report(e *cli.Env, at open.Remote, done *bucketdb.RepairReport) (err error) {
	r := done.Left
	if done.Forgot {
		e.Warn("warning: only the file could stand for the missing commits, so the bucket has also forgotten the revisions that the file had forgotten")
	}
	if done.Unread > 0 {
		e.Warn("warning: %s at the log's end could not be read; if a replica has later revisions than %d, push it or run check --repair on its machine",
			ui.Plural(done.Unread, "batch", "batches"), r.Revision)
	}
	if f.json {
		outcome := fsckOutcome{
			r.Revision, r.Batches, r.Packs, r.Chunks, r.Payloads, r.Transactions,
			r.Bytes, r.Stored, r.Unnamed, r.Bundles, r.Snapshots, r.Damaged, nil, lostVersions(r), max(0, done.Found.Damaged-r.Damaged),
			f.resentCommits(), f.commandsToRepeat(at),
		}
		for _, problem := range r.Problems {
			outcome.Problems = append(outcome.Problems, ui.Explain(problem))
		}
		err = e.PrintJSON(outcome)
	} else {
		f.printResent(e, at)
		if done.Chunks > 0 {
			e.Printf("Sent %s (%s) again.\n", ui.Plural(done.Chunks, "chunk", "chunks"), ui.Size(done.Bytes))
		}
		if done.Base {
			e.Println("A snapshot now stands for the damaged log.")
		}
		if printLostFiles(e, r); r.Damaged == 0 {
			e.Println(fsckSummary(r, f.read))
		}
	}
	if err == nil && r.Damaged > 0 {
		err = errors.New(ui.Plural(r.Damaged, "thing is damaged", "things are damaged") + f.nextStepAdvice(at, r))
	}
	return errors.Join(err, f.checkPurgesHold())
}

// checkPurgesHold returns an error if a purged file may be back after a repair.
func (f *fsckCommand) checkPurgesHold() error {
	for _, report := range f.resent {
		switch {
		case len(report.Purged) > 0:
			return errors.New("the bucket has lost a purge, so it has those files again; repeat the purge with the command that the repair lists")
		case report.UnlistedPurge:
			return errors.New("a purge in the bucket did not record its paths, so the repair may have brought back a purged file; run your purges again, with stardust forget")
		case report.PatternPurge:
			return errors.New("the bucket was purged by a pattern, and the repair may have brought back other files that match it; run that purge again, with stardust forget")
		}
	}
	return nil
}

func lostVersions(r *bucketdb.CheckReport) (files []lostVersion) {
	for _, lost := range r.Lost {
		files = append(files, lostVersion(lost))
	}
	return files
}

// printLostFiles lists the files that are lost through damage to a bucket.
func printLostFiles(e *cli.Env, r *bucketdb.CheckReport) {
	for _, lost := range r.Lost {
		if lost.Current {
			e.Printf("lost: %s\n", e.Name(lost.Path))
		} else {
			e.Printf("lost: %s as of revision %d\n", e.Name(lost.Path), lost.Revision)
		}
	}
}

// fsckSummary returns the summary of a bucket's check that found no problems.
func fsckSummary(r *bucketdb.CheckReport, read bool) string {
	text := "No damage: " + ui.Plural(r.Batches, "batch", "batches") + " up to revision " + strconv.FormatInt(r.Revision, 10) + ", " +
		ui.Plural(r.Packs, "pack", "packs") + " of " + ui.Plural(r.Chunks, "chunk", "chunks")
	if read {
		return text + ", all read back."
	}
	return text + ", all there; --read reads them back."
}

// resolveLostCommits resends or gives up the commits that the bucket has lost and the cache still
// has. The bucket's check reports any that remain.
func (f *fsckCommand) resolveLostCommits(ctx context.Context, e *cli.Env, cache *bucketdb.Cache, store objectstore.Store) error {
	if f.mends {
		report, err := cache.Resend(ctx, store)
		f.resent = append(f.resent, report)
		for _, path := range report.Unsure {
			e.Warn("warning: a later import from further up may have excluded %s, so the repair went by the imports into that directory; "+
				"back it up again, so that the latest revision is exact", ui.Quote(path))
		}
		if report.Commits > 0 {
			e.Warn("run your backups again: one that found nothing to change has left no trace, so the latest revision may show an older one")
		}
		if cli.IsForgotten(err) {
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
func (f *fsckCommand) resentCommits() (n int64) {
	for _, report := range f.resent {
		n += report.Commits
	}
	return n
}

// commandsToRepeat returns a command for each forget, purge and policy that a repair has left out.
func (f *fsckCommand) commandsToRepeat(at open.Remote) (commands []string) {
	forget := func(flags ...string) string {
		return ui.Command(append([]string{"forget", open.Redacted(at.Text)}, flags...)...)
	}
	for _, report := range f.resent {
		for _, path := range report.Purged {
			commands = append(commands, forget(cli.PurgeFlagFor(path)))
		}
		for _, policy := range report.Policies {
			commands = append(commands, forget(flagsOfPolicy(&policy)...))
		}
		for _, revision := range report.Forgotten {
			commands = append(commands, forget("--revision", fmt.Sprint(revision)))
		}
	}
	return commands
}

// flagsOfPolicy returns the flags with which forget stores a policy, or removes it if it has no rules.
func flagsOfPolicy(o *stardust.ForgetOptions) (flags []string) {
	if o.In != "" {
		flags = append(flags, "--in", o.In)
	}
	if *o == (stardust.ForgetOptions{In: o.In}) {
		return append(flags, "--clear")
	}
	counts := []int{o.KeepLast, o.KeepHourly, o.KeepDaily, o.KeepWeekly, o.KeepMonthly, o.KeepYearly}
	for i, period := range []string{"last", "hourly", "daily", "weekly", "monthly", "yearly"} {
		if counts[i] != 0 {
			flags = append(flags, "--keep-"+period, fmt.Sprint(counts[i]))
		}
	}
	if o.KeepWithin != 0 {
		flags = append(flags, "--keep-within", fmt.Sprintf("%.0fs", o.KeepWithin.Seconds()))
	}
	if o.Unnamed {
		flags = append(flags, "--unnamed")
	}
	return append(flags, "--save")
}

// printResent prints which lost commits a repair has resent from the cache, and what it has left
// out.
func (f *fsckCommand) printResent(e *cli.Env, at open.Remote) {
	if f.resentCommits() > 0 {
		e.Printf("Sent %s from this machine's cache again.\n", ui.Plural(f.resentCommits(), "lost commit", "lost commits"))
	}
	for _, report := range f.resent {
		for _, c := range report.Conflicts {
			printRescueConflict(e, c)
		}
	}
	commands := f.commandsToRepeat(at)
	if len(commands) > 0 {
		e.Println("The bucket also lost a forget, a purge or a policy. A repair repeats none of these. If you still want them, run:")
	}
	for _, command := range commands {
		e.Println("  " + command)
	}
}

func printRescueConflict(e *cli.Env, c replay.Conflict) {
	name := e.Name(c.Name)
	switch {
	case c.Reason == replay.ReasonPurged:
		e.Printf("left out: %s, which the bucket has purged since\n", name)
	case c.Reason == replay.ReasonMaybeExcluded:
		e.Printf(maybeExcludedFormat+"\n", name)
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
