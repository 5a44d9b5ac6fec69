package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
)

// forget holds the flags of the command.
type forget struct {
	stardust.ForgetOptions
	detach bool
	json   bool
	sizes
}

func newForgetCommand(e *env) *cobra.Command {
	var f forget
	cmd := &cobra.Command{
		Use:   "forget FILE",
		Short: "Forget old revisions, and free the space that only they used",
		Long: `Permanently drop all revisions that no rule keeps, and free the content that only
they used. A revision is kept if any rule matches it. Tagged revisions and the
latest revision are always kept, so the current state never changes. Revisions that
only set a tag are not counted.

Content that no file ever referenced is kept unless --unnamed is given. Use it for a
database served over S3, where each part of a large upload is such content. Don't
use it if a program looks up content by digest alone. On its own, it keeps all
revisions.

--keep-daily 7 keeps the newest revision from each of the last seven days that have
one, in the local time zone. Hours, weeks, months and years work the same way, and
-1 means no limit. --keep-within takes a duration such as 90min, 36h, 30d, 8w, 6mo
or 2y, counted back from the latest revision.

Reading a forgotten revision returns an error, and a database with forgotten
revisions can't be pushed to a bucket. Freed space is reused for new content;
compact returns it to the file system. --dry-run lists what would be kept and
forgotten.`,
		Example: `  stardust forget photos.stardust --keep-last 3 --keep-daily 7 --keep-weekly 8 --dry-run
  stardust forget photos.stardust --keep-within 90d --keep-monthly -1`,
		Args:    arguments(1, 1),
		GroupID: groupPast,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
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
	flags.IntVar(&f.KeepLast, "keep-last", 0, "keep this many of the newest revisions")
	flags.IntVar(&f.KeepHourly, "keep-hourly", 0, "keep the newest revision of each of this many hours")
	flags.IntVar(&f.KeepDaily, "keep-daily", 0, "keep the newest revision of each of this many days")
	flags.IntVar(&f.KeepWeekly, "keep-weekly", 0, "keep the newest revision of each of this many weeks")
	flags.IntVar(&f.KeepMonthly, "keep-monthly", 0, "keep the newest revision of each of this many months")
	flags.IntVar(&f.KeepYearly, "keep-yearly", 0, "keep the newest revision of each of this many years")
	flags.Var((*retention)(&f.KeepWithin), "keep-within", "keep all revisions within this duration of the latest")
	flags.BoolVar(&f.Unnamed, "unnamed", false, "also free content that no file ever referenced")
	flags.BoolVarP(&f.DryRun, "dry-run", "n", false, "only list what would be kept and forgotten")
	flags.BoolVar(&f.detach, "detach", false, "forget even if the file is a clone or was pushed; it can then never push or pull again")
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
	if f.ForgetOptions == (stardust.ForgetOptions{DryRun: f.DryRun}) {
		return ui.Usagef("say what to keep, such as --keep-last 10 or --keep-within 90d; --keep-last 1 keeps only the latest revision")
	}
	f.Zone = time.Local
	return nil
}

func (f *forget) run(ctx context.Context, e *env, s *open.Session) error {
	if !f.detach && e.Upstream == "" {
		if err := checkUnattached(ctx, s.DB); err != nil && f.DryRun {
			e.Notice("%s", ui.Explain(err))
		} else if err != nil {
			return err
		}
	}
	report, err := s.DB.Forget(ctx, &f.ForgetOptions)
	if err != nil {
		return ui.Stopped(ctx, err, "nothing was forgotten")
	}
	if !f.DryRun && report.Forgotten > 0 {
		if err := bucketdb.ClearPushes(s.DB); err != nil {
			return err
		}
	}
	if f.json {
		return f.printJSON(e, report)
	}
	if f.DryRun {
		for _, r := range report.Revisions {
			fate := "forget"
			if r.Reasons != nil {
				fate = "keep    " + e.Name(strings.Join(r.Reasons, ", "))
			}
			e.Printf("revision %-8d %s  %s\n", r.ID, revisionTimestamp(s, r.ID, r.Time), fate)
		}
	}
	if report.Forgotten == 0 && report.Payloads == 0 {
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

// checkUnattached refuses a file that exchanges commits with another place.
func checkUnattached(ctx context.Context, db *stardust.DB) error {
	origin, err := bucketdb.Origin(ctx, db)
	if err != nil {
		return err
	}
	if origin != "" {
		return fmt.Errorf("the file is a clone of %s, and could never push or pull again after forgetting; --detach accepts that", ui.Quote(origin))
	}
	places, err := bucketdb.Pushes(db)
	if err != nil || len(places) == 0 {
		return err
	}
	return fmt.Errorf("the file was pushed to %s, and could never be pushed again after forgetting; --detach accepts that", ui.Quote(places[len(places)-1]))
}

// forgetFate is a revision as --json prints it.
type forgetFate struct {
	Revision int64     `json:"revision"`
	Time     time.Time `json:"time"`
	Kept     []string  `json:"kept,omitempty"`
}

func (f *forget) printJSON(e *env, report *stardust.ForgetReport) error {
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
	}{
		f.DryRun, report.Kept, report.Forgotten, report.Versions, report.Payloads, report.PayloadBytes,
		report.Chunks, report.ChunkBytes, report.LeftBytes, nil,
	}
	for _, r := range report.Revisions {
		out.Revisions = append(out.Revisions, forgetFate{r.ID, r.Time, r.Reasons})
	}
	if err := e.PrintJSON(out); err != nil {
		return fmt.Errorf("print the report: %w", err)
	}
	return nil
}
