package main

import (
	"context"
	"errors"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/objectstore"
)

// fsckOutcome is a bucket's report as --json prints it.
type fsckOutcome struct {
	Revision     int64    `json:"revision"`
	Batches      int64    `json:"batches"`
	Packs        int64    `json:"packs"`
	Chunks       int64    `json:"chunks"`
	Payloads     int64    `json:"payloads"`
	Transactions int64    `json:"transactions"`
	Bytes        int64    `json:"bytes"`
	Stored       int64    `json:"stored"`
	Unnamed      int64    `json:"unnamed"`
	Bundles      int64    `json:"bundles"`
	Snapshots    int64    `json:"snapshots"`
	Damaged      int64    `json:"damaged"`
	Problems     []string `json:"problems,omitempty"`
}

func newFsckCommand(e *env) *cobra.Command {
	var read, asJSON bool
	cmd := &cobra.Command{
		Use:   "fsck URL",
		Short: "Verify the database in a bucket",
		Long: `Read the log of a database in a bucket, and check that every pack it references
exists. With --read, also read all packs and verify every chunk against its digest.
Any problems are listed, and the exit code is then 1.`,
		Example: `  stardust fsck s3://backups/photos
  stardust fsck s3://backups/photos --read`,
		Args:    arguments(1, 1),
		GroupID: groupBuckets,
		RunE: func(cmd *cobra.Command, args []string) error {
			from, err := open.FindPlace(args[0])
			if err != nil {
				return err
			}
			if from.File != "" {
				return ui.Usagef("%s is not a bucket; stardust check verifies a database file", ui.Quote(from.Text))
			}
			return from.InBucket(cmd.Context(), &e.Opener, nil, func(store objectstore.Store) error {
				return runFsck(cmd.Context(), e, store, read, asJSON)
			})
		},
		ValidArgsFunction: complete(e, completeLocal),
	}
	cmd.Flags().BoolVar(&read, "read", false, "read and verify all packs")
	jsonFlag(cmd, &asJSON)
	return cmd
}

func runFsck(ctx context.Context, e *env, store objectstore.Store, read, asJSON bool) error {
	b := e.NewBar("fsck", 0)
	report, err := bucketdb.Check(ctx, store, &bucketdb.CheckOptions{
		Read:    read,
		Problem: func(err error) { b.Printf("damaged: %s", ui.Explain(err)) },
		Progress: func(p bucketdb.Progress) {
			b.SetTotal(p.Bytes)
			b.Set(p.Bytes)
		},
	})
	b.Done(report.Bytes)
	if err != nil {
		return ui.Stopped(ctx, err, "the check did not finish")
	}
	if asJSON {
		outcome := fsckOutcome{
			report.Revision, report.Batches, report.Packs, report.Chunks, report.Payloads, report.Transactions,
			report.Bytes, report.Stored, report.Unnamed, report.Bundles, report.Snapshots, report.Damaged, nil,
		}
		for _, problem := range report.Problems {
			outcome.Problems = append(outcome.Problems, ui.Explain(problem))
		}
		err = e.PrintJSON(outcome)
	} else if report.Damaged == 0 {
		e.Println(fscked(report, read))
	}
	if err == nil && report.Damaged > 0 {
		err = errors.New(ui.Plural(report.Damaged, "thing is damaged", "things are damaged") +
			"; a database file that has everything can be pushed to another place")
	}
	return err
}

// fscked says what a check without problems saw.
func fscked(r *bucketdb.CheckReport, read bool) string {
	text := "No damage: " + ui.Plural(r.Batches, "batch", "batches") + " up to revision " + strconv.FormatInt(r.Revision, 10) + ", " +
		ui.Plural(r.Packs, "pack", "packs") + " of " + ui.Plural(r.Chunks, "chunk", "chunks")
	if read {
		return text + ", all read back."
	}
	return text + ", all there; --read reads them back."
}
