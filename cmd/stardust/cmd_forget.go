package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/history"
)

// forget holds the flags of the command.
type forget struct {
	stardust.ForgetOptions
	paths       []string
	revision    revision
	save, clear bool
	oneRevision bool // --revision is given, if only as latest
	given       bool // a flag says what to forget, if only with a zero
	detach      bool
	json        bool
	sizes
}

func newForgetCommand(e *env) *cobra.Command {
	var f forget
	cmd := &cobra.Command{
		Use:   "forget FILE",
		Short: "Forget old revisions, and free the space that only they used",
		Long: `Permanently drop all revisions that no rule keeps, and free the content that only
they used. Rules count runs: finished commands such as an import, for each
destination on its own. Tagged revisions and the latest revision are always kept.

--keep-daily 7 keeps the newest run from each of the last seven days that have one,
in the local time zone. Hours, weeks, months and years work the same way, and -1
means no limit. --keep-within takes a duration such as 90min, 36h, 30d, 8w, 6mo or
2y, counted back from the latest run.

--save stores the rules in the database: forget without rules then applies them.

--path removes matching files from every revision, the latest included. --revision
drops one revision. Both leave everything else, unless rules are given too.

Content that no file ever referenced is kept unless --unnamed is given. Use it for a
database served over S3, where each part of a large upload is such content. Don't
use it if a program looks up content by digest alone.

The bytes stay in the file until compact erases them and returns the space. The next
push passes the forget on, and gc then frees the space in the bucket. --dry-run lists
what would be kept and forgotten.`,
		Example: `  stardust forget photos.stardust --keep-last 3 --keep-daily 7 --keep-weekly 8 --dry-run
  stardust forget photos.stardust --keep-within 90d --keep-monthly -1 --save
  stardust forget photos.stardust --path /secrets.env`,
		Args:    arguments(1, 1),
		GroupID: groupPast,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			cmd.Flags().Visit(func(flag *pflag.Flag) {
				f.given = f.given || strings.HasPrefix(flag.Name, "keep-") || slices.Contains([]string{"unnamed", "path", "revision"}, flag.Name)
			})
			f.oneRevision = cmd.Flags().Changed("revision")
			if err := f.parse(); err != nil {
				return err
			}
			run := func(s *open.Session) error { return f.run(ctx, e, s) }
			if f.DryRun {
				return e.Read(ctx, args[0], nil, run)
			}
			return e.Write(ctx, args[0], false, run)
		},
		ValidArgsFunction: complete(e, completeFile),
	}
	flags := cmd.Flags()
	flags.IntVar(&f.KeepLast, "keep-last", 0, "keep this many of the newest runs")
	flags.IntVar(&f.KeepHourly, "keep-hourly", 0, "keep the newest run of each of this many hours")
	flags.IntVar(&f.KeepDaily, "keep-daily", 0, "keep the newest run of each of this many days")
	flags.IntVar(&f.KeepWeekly, "keep-weekly", 0, "keep the newest run of each of this many weeks")
	flags.IntVar(&f.KeepMonthly, "keep-monthly", 0, "keep the newest run of each of this many months")
	flags.IntVar(&f.KeepYearly, "keep-yearly", 0, "keep the newest run of each of this many years")
	flags.Var((*retention)(&f.KeepWithin), "keep-within", "keep all runs within this duration of the latest")
	flags.BoolVar(&f.Unnamed, "unnamed", false, "also free content that no file ever referenced")
	flags.BoolVarP(&f.DryRun, "dry-run", "n", false, "only list what would be kept and forgotten")
	flags.BoolVar(&f.detach, "detach", false, "also clear the list of places that the file was pushed to")
	flags.StringArrayVar(&f.paths, "path", nil, "remove what matches this pattern, as in .gitignore, from all history; may be repeated")
	flags.Var(&f.revision, "revision", "forget this revision, and the other commits of its run")
	flags.BoolVar(&f.save, "save", false, "store the rules in the database as its policy")
	flags.BoolVar(&f.clear, "clear", false, "remove the stored policy, and forget nothing")
	jsonFlag(cmd, &f.json)
	f.addFlags(cmd)
	return cmd
}

// parse completes the options.
func (f *forget) parse() error {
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
	case f.clear && (f.hasRules() || f.save || f.paths != nil || f.oneRevision):
		return ui.Usagef("--clear forgets nothing, so it takes no rules")
	case f.save && (f.ForgetOptions == stardust.ForgetOptions{DryRun: f.DryRun, Unnamed: f.Unnamed}):
		return ui.Usagef("--save needs rules, such as --keep-daily 7; --clear removes the stored ones")
	}
	return nil
}

func (f *forget) hasRules() bool { return f.ForgetOptions != stardust.ForgetOptions{DryRun: f.DryRun} }

// options returns those of the flags, or the stored policy if the flags ask for nothing.
func (f *forget) options(db *stardust.DB) (o *stardust.ForgetOptions, err error) {
	o = new(f.ForgetOptions)
	if !f.given {
		if o, err = db.Retention(); err != nil {
			return nil, err
		}
	}
	if o == nil || f.given && !f.hasRules() && f.paths == nil && !f.oneRevision {
		return nil, ui.Usagef("say what to keep, such as --keep-last 10 or --keep-within 90d; --keep-last 1 keeps only the latest revision")
	}
	o.DryRun, o.Zone = f.DryRun, time.Local
	if !f.oneRevision {
		return o, nil
	}
	if o.Revision, err = history.Resolve(db, cmp.Or(f.revision.text, history.Latest), time.Now()); err == nil && o.Revision == 0 {
		err = ui.Usagef("--revision 0 is the empty tree, which has nothing to forget")
	}
	return o, err
}

// apply forgets or purges.
func (f *forget) apply(ctx context.Context, e *env, db *stardust.DB, o *stardust.ForgetOptions) (*stardust.PurgeReport, error) {
	if f.save && !f.DryRun {
		if err := db.SetRetention(ctx, o); err != nil {
			return nil, err
		}
	}
	if f.paths == nil {
		report, err := db.Forget(ctx, o)
		if err != nil {
			return nil, err
		}
		return &stardust.PurgeReport{ForgetReport: *report}, nil
	}
	report, err := db.Purge(ctx, f.paths, o)
	if err == nil && report.Shared > 0 {
		e.Notice("%s, since other files have the same content; stardust find --digest finds those", ui.Plural(report.Shared, "payload stays", "payloads stay"))
	}
	return report, err
}

func (f *forget) run(ctx context.Context, e *env, s *open.Session) error {
	if f.clear {
		if f.DryRun {
			return nil
		}
		return s.DB.SetRetention(ctx, nil)
	}
	options, err := f.options(s.DB)
	if err != nil {
		return err
	}
	report, err := f.apply(ctx, e, s.DB, options)
	if err != nil {
		return ui.Stopped(ctx, err, "nothing was forgotten")
	}
	if f.detach && !f.DryRun {
		if err := bucketdb.ClearPushes(s.DB); err != nil {
			return err
		}
	}
	if f.json {
		return f.printJSON(e, report)
	}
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
	if report.Forgotten == 0 && report.Payloads+report.Chunks == 0 && report.Paths == nil {
		e.Printf("Nothing to forget: %s kept.\n", ui.Plural(report.Kept, "revision is", "revisions are"))
		return nil
	}
	verb, free, stay := "Forgot", "are free for new content", "are left"
	if f.DryRun {
		verb, free, stay = "Would forget", "would become free", "would be left"
	}
	e.Printf("%s %s of %d: %s and %s.\n", verb, ui.Plural(report.Forgotten, "revision", "revisions"), report.Forgotten+report.Kept,
		ui.Plural(report.Versions, "earlier version", "earlier versions"), ui.Plural(report.Payloads, "payload", "payloads"))
	e.Printf("%s in %s %s; %s %s.\n", f.phrase(report.ChunkBytes), ui.Plural(report.Chunks, "chunk", "chunks"), free,
		f.phrase(report.LeftBytes), stay)
	return nil
}

// forgetFate is a revision as --json prints it.
type forgetFate struct {
	Revision int64     `json:"revision"`
	Time     time.Time `json:"time"`
	Kept     []string  `json:"kept,omitempty"`
}

func (f *forget) printJSON(e *env, report *stardust.PurgeReport) error {
	out := struct {
		DryRun       bool         `json:"dryRun"`
		Kept         int64        `json:"kept"`
		Forgotten    int64        `json:"forgotten"`
		Versions     int64        `json:"versions"`
		Payloads     int64        `json:"payloads"`
		PayloadBytes int64        `json:"payloadBytes"`
		Chunks       int64        `json:"chunks"`
		ChunkBytes   int64        `json:"chunkBytes"`
		LeftBytes    int64        `json:"leftBytes"`
		Revisions    []forgetFate `json:"revisions,omitempty"`
		Paths        []string     `json:"paths,omitempty"`
	}{
		f.DryRun, report.Kept, report.Forgotten, report.Versions, report.Payloads, report.PayloadBytes,
		report.Chunks, report.ChunkBytes, report.LeftBytes, nil, report.Paths,
	}
	for _, r := range report.Revisions {
		out.Revisions = append(out.Revisions, forgetFate{r.ID, r.Time, r.Reasons})
	}
	if err := e.PrintJSON(out); err != nil {
		return fmt.Errorf("print the report: %w", err)
	}
	return nil
}
