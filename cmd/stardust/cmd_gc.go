package main

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/objectstore"
)

// collected is a report of gc as --json prints it.
type collected struct {
	DryRun bool  `json:"dryRun"`
	Packs  int64 `json:"packs"`
	Bytes  int64 `json:"bytes"`
	Young  int64 `json:"young"`
	Named  int64 `json:"named"`
	// Snapshots are old ones, which only save time.
	Snapshots int64 `json:"snapshots"`
}

func newGCCommand(e *env) *cobra.Command {
	var dryRun, asJSON bool
	var keep time.Duration
	cmd := &cobra.Command{
		Use:   "gc URL",
		Short: "Delete data left in a bucket by interrupted pushes",
		Long: `Delete packs that no commit needs, left by pushes that were interrupted or lost a
race, and all but the three newest snapshots. It is safe to interrupt gc, and to run
it on any machine alongside pushes, pulls and other gc runs. A push that takes
longer than --keep must resend its data; nothing else is lost.

Unlike push, gc needs permission to delete.`,
		Example: `  stardust gc s3://backups/photos --dry-run
  stardust gc s3://backups/photos`,
		Args:    arguments(1, 1),
		GroupID: groupBuckets,
		RunE: func(cmd *cobra.Command, args []string) error {
			from, err := open.FindPlace(args[0])
			if err != nil {
				return err
			}
			if from.File != "" {
				return ui.Usagef("%s is not a bucket", ui.Quote(from.Text))
			}
			if keep < 0 {
				return ui.Usagef("--keep %v: it cannot be negative", keep)
			}
			return from.InBucket(cmd.Context(), &e.Opener, nil, func(store objectstore.Store) error {
				return runGC(cmd.Context(), e, store, keep, dryRun, asJSON)
			})
		},
		ValidArgsFunction: complete(e, completeLocal),
	}
	cmd.Flags().BoolVarP(&dryRun, "dry-run", "n", false, "only report what would be deleted")
	cmd.Flags().DurationVar(&keep, "keep", 24*time.Hour, "keep anything newer than this")
	jsonFlag(cmd, &asJSON)
	return cmd
}

func runGC(ctx context.Context, e *env, store objectstore.Store, keep time.Duration, dryRun, asJSON bool) error {
	if keep == 0 {
		keep = -1
	}
	report, err := bucketdb.GC(ctx, store, &bucketdb.GCOptions{Grace: keep, DryRun: dryRun, Problem: e.Problem, Now: e.Now})
	if err != nil {
		return ui.Stopped(ctx, err, "run the same command again to continue")
	}
	if asJSON {
		return e.PrintJSON(collected{dryRun, report.Packs, report.Bytes, report.Young, report.Named, report.Snapshots})
	}
	e.Println(gcText(report, dryRun))
	return nil
}

// gcText says what a gc did, or would do.
func gcText(r *bucketdb.GCReport, dryRun bool) string {
	text := "Nothing to delete"
	if r.Packs > 0 {
		did := "Deleted "
		if dryRun {
			did = "Would delete "
		}
		text = did + ui.Plural(r.Packs, "pack", "packs") + " (" + ui.Size(r.Bytes) + ") that nothing names"
	}
	var others []string
	if r.Named > 0 {
		others = append(others, ui.Plural(r.Named, "pack is", "packs are")+" in use")
	}
	if r.Young > 0 {
		others = append(others, ui.Plural(r.Young, "is", "are")+" too young to tell")
	}
	if len(others) > 0 {
		text += "; " + strings.Join(others, ", and ")
	}
	if r.Snapshots > 0 {
		text += "; " + ui.Plural(r.Snapshots, "old snapshot", "old snapshots")
		if dryRun {
			text += " would go, too"
		} else {
			text += " went, too"
		}
	}
	return text + "."
}
