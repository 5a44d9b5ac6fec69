package past

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/transfer"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/base/parse"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/db/retain"
	"github.com/stardustdb/stardust/objectstore"
)

// forgetCommand holds the flags and arguments of the forget command.
type forgetCommand struct {
	stardust.ForgetOptions
	file        string       // the FILE argument, without credentials
	remotes     []core.Place // the file's remotes before the command
	paths       []purgeArgument
	endSeries   []string
	revision    cli.RevisionFlag
	save, clear bool
	compact     bool
	oneRevision bool // --revision is given, if only as latest
	given       bool // a flag says what to forget, if only with a zero
	json        bool
	inBucket    bool // FILE is a URL
	// incomplete is what the command fails with after it has done all its work, or nil.
	incomplete error
	cli.SizeFormat
}

// compactFunc gives back the free space of a file or a bucket, and prints the outcome.
type compactFunc func(ctx context.Context, e *cli.Env, file string, asJSON bool) error

func newForgetCommand(e *cli.Env, compact compactFunc) *cobra.Command {
	var f forgetCommand
	cmd := &cobra.Command{
		Use:   "forget FILE [REMOTE]",
		Short: "Forget old revisions, and free the space that only they used",
		Long: `Permanently drop all revisions that no rule keeps, and free the content that only
they used. Try it with --dry-run first, which lists what would be kept and forgotten.

The rules count runs. A run is one command, such as an import. --keep-daily 7 keeps
the newest run from each of the last seven days that have one, in the local time zone.
Hours, weeks, months and years work the same way, and -1 means no limit.
--keep-within 30d keeps every revision that was the latest at some moment of the last
30 days. It takes a duration such as 90min, 36h, 30d, 8w, 6mo or 2y.

So that one job cannot push out the backups of another, the runs of each job are counted
separately, as a series. Imports are a series if they have the same host, source, file
system and destination. So are repeated puts to one path, and runs with the same --series.
The rules are also applied to all runs together. A revision stays if either count keeps it.

Without --series, a job whose path or host changes leaves a series behind each time. If
more than seven in one destination have not run since a later one began there, forget
does its work, lists them, and exits with 1.

A job that has stopped keeps its last runs. To let them expire, give
--end-series with the name of the series, with HOST:PATH, or with PATH for all hosts.

The latest revision always stays. So do tagged ones, and those that a reader or a share
link needs. The file also keeps the last revision that it has in common with each
remote, which is a bucket or file that it pushes to or pulls from. --detach REMOTE lets
that revision expire. --detach alone does so for all remotes. stardust info lists the
remotes, in the lines that begin with "place".

--save only stores the rules in the database, as its policy. forget without rules then
applies the policy, and so do serve, mount and watch.

--in PATH drops only runs that import or put to PATH, or beneath it. With --save, the
rules become the policy of PATH, which replaces the general one for those runs.

--path purges one path from every revision, including the latest. --pattern takes a pattern
as in .gitignore. A --path that would match other files as a pattern is refused. If some
of the data stays in another file, forget does its work, names that file and exits with 1.

A file is purged under all names that it has had. But an import only infers moves, from
equal content. The purge of a directory, or of DIR/*, follows no such move into or out of
it, so the versions outside stay.

--revision drops one revision, with the rest of its run. Without rules, --revision and
--end-series drop no other revision. --path and --pattern take no rules.

Content that never belonged to a file is kept, unless you give --unnamed. Don't give
that if a program looks up content by its digest alone.

The forgotten bytes stay in the file until compact, or --compact, wipes them and
returns the space. The next push repeats the forget in the bucket. There it can be
undone for a day, so compact frees the space only after that day. For a URL, --json
counts the bytes before compression.`,
		Example: `  stardust forget photos.stardust --keep-last 3 --keep-daily 7 --keep-weekly 8 --dry-run
  stardust forget photos.stardust --keep-within 90d --keep-monthly -1 --save
  stardust forget homes.stardust --in /laptop2 --keep-daily 30 --save
  stardust forget s3://backups/home --in /laptop2 --keep-daily 7 --compact
  stardust forget homes.stardust --end-series laptop1:/home --keep-daily 7
  stardust forget photos.stardust --detach /mnt/usb/photos.stardust
  stardust forget photos.stardust --path /secrets.env`,
		Args:    cli.RequireArguments(1, 2),
		GroupID: cli.GroupPast,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			if err := f.parseArguments(args); err != nil {
				return err
			}
			if err := f.parse(cmd.Flags()); err != nil {
				return err
			}
			f.inBucket = e.UsesBucket(args[0])
			run := func(s *open.Session) error { return f.run(ctx, e, s) }
			if f.DryRun {
				return e.Read(ctx, args[0], nil, run)
			}
			if err := e.Write(ctx, args[0], false, run); err != nil || !f.compact {
				return cmp.Or(err, f.incomplete)
			}
			return errors.Join(compact(ctx, e, args[0], f.json), f.incomplete)
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile),
	}
	flags := cmd.Flags()
	flags.IntVar(&f.KeepLast, "keep-last", 0, "keep this many of the newest runs")
	flags.IntVar(&f.KeepHourly, "keep-hourly", 0, "keep the newest run of each of this many hours")
	flags.IntVar(&f.KeepDaily, "keep-daily", 0, "keep the newest run of each of this many days")
	flags.IntVar(&f.KeepWeekly, "keep-weekly", 0, "keep the newest run of each of this many weeks")
	flags.IntVar(&f.KeepMonthly, "keep-monthly", 0, "keep the newest run of each of this many months")
	flags.IntVar(&f.KeepYearly, "keep-yearly", 0, "keep the newest run of each of this many years")
	flags.Var((*retentionFlag)(&f.KeepWithin), "keep-within", "keep every revision that was the latest at some moment within this duration")
	flags.StringVar(&f.In, "in", "", "drop only runs that import or put to this `path`, or beneath it")
	flags.BoolVar(&f.Unnamed, "unnamed", false, "also free content that no file ever referenced")
	flags.BoolVarP(&f.DryRun, "dry-run", "n", false, "only list what would be kept and forgotten")
	flags.BoolVar(&f.Detach, "detach", false, "stop keeping a revision for REMOTE; without REMOTE, detach all remotes, including the origin")
	flags.String("series", "", "refused, with a list of the series")
	flags.Lookup("series").Hidden = true
	flags.StringArrayVar(&f.endSeries, "end-series", nil, "end this `series` of a job that has stopped, so that its last runs can expire; may be repeated")
	flags.Var(purgeFlag{&f.paths, false}, "path", "remove this path from all history; may be repeated")
	flags.Var(purgeFlag{&f.paths, true}, "pattern", "remove what matches this pattern, as in .gitignore, from all history; may be repeated")
	flags.Var(&f.revision, "revision", "forget this revision, and the other commits of its run")
	flags.BoolVar(&f.save, "save", false, "store the rules in the database as its policy, without applying them")
	flags.BoolVar(&f.compact, "compact", false, "then give the space back, as stardust compact does")
	flags.BoolVar(&f.clear, "clear", false, "remove the stored general policy, or that of --in, and forget nothing")
	cli.AddJSONFlag(cmd, &f.json)
	f.AddFlags(cmd)
	return cmd
}

func (f *forgetCommand) parseArguments(args []string) error {
	f.file = open.Redacted(args[0])
	f.DetachFrom = cli.OptionalArgument(args, 1)
	switch {
	case len(args) == 2 && !f.Detach:
		return ui.Usagef("a second argument is the REMOTE of --detach; --path removes files from the history")
	case len(args) == 2 && f.DetachFrom == "": // probably a shell variable that is not set
		return ui.Usagef(`REMOTE is empty; stardust info lists the remotes, in the lines that begin with "place"`)
	}
	return nil
}

// parse checks the flags of forget, and completes its options from them.
func (f *forgetCommand) parse(flags *pflag.FlagSet) error {
	flags.Visit(func(flag *pflag.Flag) {
		f.given = f.given || strings.HasPrefix(flag.Name, "keep-") || slices.Contains([]string{"unnamed", "path", "pattern", "revision", "end-series"}, flag.Name)
	})
	f.oneRevision = flags.Changed("revision")
	for _, rule := range []struct {
		flag string
		n    int
	}{
		{"last", f.KeepLast},
		{"hourly", f.KeepHourly},
		{"daily", f.KeepDaily},
		{"weekly", f.KeepWeekly},
		{"monthly", f.KeepMonthly},
		{"yearly", f.KeepYearly},
	} {
		if rule.n < -1 {
			return ui.Usagef("--keep-%s %d: must be 0 or more, or -1 for all", rule.flag, rule.n)
		}
	}
	switch {
	case flags.Changed("in") && f.In == "": // probably a shell variable that is not set
		return ui.Usagef("--in is empty; it takes a path in the database, such as /laptop2")
	case f.In != "" && (f.paths != nil || f.oneRevision || f.Unnamed):
		return ui.Usagef("--in limits the --keep rules; it does not go with --path, --revision or --unnamed")
	case f.paths != nil && f.hasRules(): // in restic, --path selects the backups that the rules count
		return ui.Usagef("--path and --pattern erase files from every revision, and take no --keep rules; " +
			"to apply the rules to one directory, write --in PATH, and to do both, run two commands")
	case f.clear && (f.hasRules() || f.Unnamed || f.save || f.paths != nil || f.oneRevision):
		return ui.Usagef("--clear forgets nothing, so it takes no rules")
	case f.endSeries != nil && (f.paths != nil || f.clear):
		return ui.Usagef("--end-series does not go with --path or --clear")
	case f.save && !f.hasRules():
		return ui.Usagef("--save needs rules, such as --keep-daily 7; --clear removes the stored ones")
	}
	if f.In != "" {
		f.In = cli.AbsolutePath(cli.CleanPath(f.In))
	}
	return nil
}

// hasRules reports whether a --keep flag keeps anything.
func (f *forgetCommand) hasRules() bool {
	return f.ForgetOptions != stardust.ForgetOptions{In: f.In, Unnamed: f.Unnamed, Detach: f.Detach, DetachFrom: f.DetachFrom, DryRun: f.DryRun}
}

// options returns the options that the flags ask for. Flags that select nothing mean the stored policies.
func (f *forgetCommand) options(db *stardust.DB) (*stardust.ForgetOptions, error) {
	o := new(f.ForgetOptions)
	o.Zone = time.Local
	selects := f.hasRules() || f.Unnamed || f.paths != nil || f.oneRevision || f.endSeries != nil
	if !f.given {
		stored, err := db.Retentions()
		if err != nil {
			return nil, err
		}
		selects = len(stored) > 0
		o.Stored = true
		o.Unnamed = selects && f.In == "" && stored[0].Unnamed
		selects = selects || f.Detach
	}
	if !selects {
		return nil, ui.Usagef("say what to keep, such as --keep-last 10 or --keep-within 90d; --keep-last 1 keeps only the latest run of each series")
	}
	if !f.oneRevision {
		return o, nil
	}
	var err error
	o.Revision, err = history.Resolve(db, cmp.Or(f.revision.Text, history.Latest), time.Now())
	if err == nil && o.Revision == 0 {
		err = ui.Usagef("--revision 0 is the empty tree, which has nothing to forget")
	}
	return o, err
}

// apply runs the forget or the purge that the flags ask for. Its report is nil if it has only saved a policy.
func (f *forgetCommand) apply(ctx context.Context, e *cli.Env, db *stardust.DB, o *stardust.ForgetOptions) (*stardust.PurgeReport, error) {
	patterns, err := f.patterns(ctx, db)
	if err != nil {
		return nil, err
	}
	if f.save && !f.DryRun {
		if err := f.savePolicy(ctx, e, db, o); err != nil || f.endSeries == nil && !f.oneRevision && !f.Detach {
			return nil, err
		}
		o = &stardust.ForgetOptions{Zone: o.Zone, Revision: o.Revision, Detach: o.Detach, DetachFrom: o.DetachFrom}
	}
	if f.paths != nil {
		report, err := db.Purge(ctx, patterns, o)
		if errors.Is(err, stardust.StatusNotFound) {
			return nil, fmt.Errorf("%s; if it has expired, its bytes may still be stored: compact erases them in the file, and gc --repack all in a bucket", ui.Explain(err))
		}
		return report, transfer.UnlessIncomplete(err)
	}
	report, err := f.forgetOrEndSeries(ctx, db, o)
	if report == nil {
		return nil, err
	}
	return &stardust.PurgeReport{ForgetReport: *report}, nil
}

func (f *forgetCommand) savePolicy(ctx context.Context, e *cli.Env, db *stardust.DB, o *stardust.ForgetOptions) error {
	if err := f.checkNames(ctx, db); err != nil {
		return err
	}
	if err := db.SetRetention(ctx, o); err != nil {
		return err
	}
	window := retain.FormatWindow(cmp.Or(o.KeepWithin, retain.UnattendedWindow))
	e.Notice("saved the policy %s; forget without rules applies it, and so do serve, mount and watch, which keep every state of the last %s",
		cli.DescribePolicy(e, o), window)
	return nil
}

func (f *forgetCommand) forgetOrEndSeries(ctx context.Context, db *stardust.DB, o *stardust.ForgetOptions) (*stardust.ForgetReport, error) {
	if f.endSeries != nil {
		return db.EndSeries(ctx, f.endSeries, o)
	}
	return db.Forget(ctx, o)
}

// checkNames refuses an unknown series or remote, before a policy is saved.
func (f *forgetCommand) checkNames(ctx context.Context, db *stardust.DB) error {
	if f.endSeries == nil && f.DetachFrom == "" {
		return nil
	}
	_, err := f.forgetOrEndSeries(ctx, db, &stardust.ForgetOptions{DetachFrom: f.DetachFrom, DryRun: true})
	return err
}

// checkRootScope refuses "--in /" in a bucket whose machines have directories of their own. It is probably "--in /$HOST"
// with an empty variable.
func (f *forgetCommand) checkRootScope(ctx context.Context, db *stardust.DB) error {
	if !f.inBucket || f.In != "/" {
		return nil
	}
	all, err := db.Series(ctx, nil)
	for _, series := range all {
		if series.Host != all[0].Host && series.Destination != all[0].Destination {
			return ui.Usagef("--in / would thin the backups of every host, and may come from an empty host name; name one directory, such as %s, or leave --in out", ui.Quote(series.Destination))
		}
	}
	return err
}

// clearPolicy removes one retention policy. The other policies stay, since they may belong to other
// machines.
func (f *forgetCommand) clearPolicy(ctx context.Context, e *cli.Env, db *stardust.DB) error {
	stored, unreadable := db.Retentions()
	for i := range stored {
		if stored[i].In != f.In {
			e.Notice("the policy %s stays", cli.DescribePolicy(e, &stored[i]))
		}
	}
	switch {
	case f.DryRun:
		return nil
	case unreadable != nil && f.In == "": // the only way to be rid of a newer release's rules
		return db.SetRetention(ctx, nil)
	}
	return db.RemoveRetention(ctx, f.In)
}

func (f *forgetCommand) run(ctx context.Context, e *cli.Env, s *open.Session) error {
	if f.clear {
		return f.clearPolicy(ctx, e, s.DB)
	}
	if err := f.checkRootScope(ctx, s.DB); err != nil {
		return err
	}
	if err := f.readRemotes(ctx, s.DB); err != nil {
		return err
	}
	options, err := f.options(s.DB)
	if err != nil {
		return err
	}
	report, err := f.apply(ctx, e, s.DB, options)
	if err != nil {
		return ui.Stopped(ctx, err, "the history is valid, and a part of it may be forgotten; run the command again to finish")
	}
	if report == nil && f.json {
		return f.printJSON(e, new(stardust.PurgeReport))
	}
	if report == nil {
		return nil
	}
	f.noticeOriginKept(ctx, e, s.DB)
	if err := f.useBucketSizes(s.DB, report); err != nil {
		return err
	}
	f.printNotices(e, report)
	f.incomplete = f.reportRest(e, report)
	if f.json {
		return f.printJSON(e, report)
	}
	f.print(e, s, report)
	return nil
}

// useBucketSizes corrects a report for a bucket: it gives the size of the forgotten content, not of what the local
// cache held.
func (f *forgetCommand) useBucketSizes(db *stardust.DB, report *stardust.PurgeReport) error {
	if !f.inBucket {
		return nil
	}
	info, err := db.Info()
	report.ChunkBytes, report.LeftBytes = report.ContentBytes, info.ChunkBytes
	if f.DryRun {
		report.LeftBytes -= report.ContentBytes
	}
	return err
}

// printForgets ends the log of a bucket with the forgets that can still be undone, since these make no revision.
func (h *logFlags) printForgets(ctx context.Context, e *cli.Env, db *stardust.DB, file string) error {
	at, isBucket, err := cli.BucketAt(file)
	if err != nil || !isBucket {
		return err
	}
	position, err := (*core.DB)(db).Replica().Position(ctx)
	if err != nil || position.Forgets == 0 {
		return err
	}
	return at.InBucket(ctx, &e.Opener, db, func(store objectstore.Store) error {
		list, err := bucketdb.Forgets(ctx, store, h.last)
		for i := range list {
			if list[i].Revision >= h.from.Number {
				e.Printf("%-17s %s  (not final yet)\n", "forget", cli.DescribeForget(&list[i]))
			}
		}
		return err
	})
}

// readRemotes reads the file's remotes, and finds REMOTE among them. The remotes of a bucket's cache are not the
// user's.
func (f *forgetCommand) readRemotes(ctx context.Context, db *stardust.DB) (err error) {
	if !f.inBucket {
		f.remotes, err = (*core.DB)(db).Places(ctx)
	}
	if f.DetachFrom != "" {
		f.DetachFrom = recordedRemoteName(f.remotes, f.DetachFrom)
	}
	return err
}

// recordedRemoteName returns the name under which a file knows a remote that the user has typed, or else the typed text.
// The remote need not exist any more.
func recordedRemoteName(remotes []core.Place, text string) string {
	spellings := []string{text}
	typed, err := open.FindRemote(text)
	if err == nil {
		name, _ := typed.Absolute() // on failure the name matches no remote
		spellings = append(spellings, name)
	}
	for _, remote := range remotes {
		same := func(name string) bool { return strings.TrimSuffix(name, "/") == strings.TrimSuffix(remote.Name, "/") }
		if slices.ContainsFunc(spellings, same) {
			return remote.Name
		}
	}
	return text
}

// detaches reports whether the command detaches the file from a remote.
func (f *forgetCommand) detaches(remote core.Place) bool {
	return f.Detach && (f.DetachFrom == "" || f.DetachFrom == remote.Name)
}

// noticeOriginKept prints a notice if the file could not be detached from its origin.
func (f *forgetCommand) noticeOriginKept(ctx context.Context, e *cli.Env, db *stardust.DB) {
	if !slices.ContainsFunc(f.remotes, func(p core.Place) bool { return p.Origin && f.detaches(p) }) {
		return
	}
	keep, err := bucketdb.Kept(ctx, db)
	if err == nil && keep != bucketdb.KeepAll {
		e.Notice("the file keeps its origin, since some of its content is only there; run stardust pull --keep all, and then detach again")
	}
}

func (f *forgetCommand) printRemotes(e *cli.Env) {
	for _, remote := range f.remotes {
		switch {
		case f.detaches(remote):
			e.Println(f.didOrWould("Detached from ", "Would detach from ") + e.Name(open.Redacted(remote.Name)) + ".")
		case f.DryRun:
			e.Println("Place: " + cli.DescribeRemote(e, remote) + ".")
		}
	}
}

// retentionFlag is a flag that says for how long revisions are kept.
type retentionFlag time.Duration

func (r *retentionFlag) Set(text string) error {
	if text == "" { // probably a shell variable that is not set
		*r = 0
		return nil
	}
	d, err := parse.Retention(text)
	if err == nil && d <= 0 {
		err = errors.New("must be longer than zero")
	}
	*r = retentionFlag(d)
	return err
}

func (r *retentionFlag) String() string {
	if *r == 0 {
		return ""
	}
	return time.Duration(*r).String()
}

func (r *retentionFlag) Type() string { return "period" }
