package care

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/bucketurl"
	"github.com/stardustdb/stardust/internal/db/core"
)

func newHealCommand(e *cli.Env) *cobra.Command {
	var from string
	cmd := &cobra.Command{
		Use:   "heal FILE --from BACKUP|DIR",
		Short: "Restore damaged content from a copy",
		Long: `Check the database, and restore damaged content from another database or a directory
of files. Content is matched by digest, regardless of name or location. Anything not
found is listed, and the exit code is then 1. For damaged names and tables, use
salvage.`,
		Example: `  stardust heal photos.stardust --from backup.stardust
  stardust heal photos.stardust --from ~/Pictures`,
		Args:    cli.RequireArguments(1, 1),
		GroupID: cli.GroupCare,
		RunE: func(cmd *cobra.Command, args []string) error {
			if from == "" {
				return ui.Usage(errors.New("give the location of the copies with --from BACKUP|DIR"))
			}
			return runHeal(cmd.Context(), e, args[0], from)
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile),
	}
	cmd.Flags().StringVar(&from, "from", "", "database or directory with intact copies of the content")
	return cmd
}

func runHeal(ctx context.Context, e *cli.Env, file, from string) error {
	info, err := os.Stat(from)
	if err != nil {
		return err
	}
	e.AcceptMissingContent = true
	if !info.IsDir() {
		e.Keys.AllowPlain(file)
	}
	return e.WriteAlone(ctx, file, false, func(s *open.Session) error {
		if !info.IsDir() {
			if (*core.DB)(s.DB).Encrypted() {
				e.Keys.AllowPlain(from)
			}
			return e.ReadBeside(ctx, from, func(other *stardust.DB) error {
				return heal(ctx, e, s.DB, from, stardust.HealOptions{Database: other})
			})
		}
		if open.Exists(filepath.Join(from, bucketurl.GenesisName)) {
			e.Notice("%s looks like a bucket, whose packs are not searched; check --repair --upstream reads from one", ui.Quote(from))
		}
		return heal(ctx, e, s.DB, from, stardust.HealOptions{Directory: from})
	})
}

func heal(ctx context.Context, e *cli.Env, db *stardust.DB, from string, options stardust.HealOptions) error {
	b := e.NewBar("check", 0)
	options.Progress = b.Scan
	options.Skipped = func(err error) { e.Notice("skipped: %s", ui.Explain(err)) }
	report, err := db.Heal(ctx, &options)
	b.Done(0)
	if err != nil {
		return ui.Stopped(ctx, err, "what was healed so far is kept")
	}
	for _, p := range report.NotFound {
		e.Println("not found: " + p.Digest.String() + " (" + ui.Size(p.Size) + ")")
	}
	e.Printf("Healed %s of %s.\n", ui.Plural(report.Damaged-int64(len(report.NotFound)), "payload", "payloads"),
		ui.Plural(report.Damaged, "damaged one", "damaged ones"))
	if len(report.NotFound) > 0 {
		return &unhealedError{"some damaged content was not found in " + from}
	}
	if report.After.Damaged > 0 {
		return &unhealedError{ui.Plural(report.After.Damaged, "thing is still damaged", "things are still damaged") + "; see check, and save the rest with salvage"}
	}
	return nil
}

// unhealedError says that a heal did all that it could, and damage remains.
type unhealedError struct{ text string }

func (u *unhealedError) Error() string { return u.text }
