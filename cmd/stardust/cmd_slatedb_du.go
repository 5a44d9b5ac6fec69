package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/slatedb"
)

func newSlateDBDuCommand(e *env) *cobra.Command {
	var f slateFlags
	var size sizes
	cmd := &cobra.Command{
		Use:   "du URL",
		Short: "Show the space used by SSTs: live, retained, garbage",
		Long: `Show the space used by a database's compacted SSTs: live (in the latest manifest),
retained (in active checkpoints only), in flight (output of running compactions),
garbage (all others, which a collector may delete once they are old enough), and
external (other databases' SSTs that it borrows). A mirror's volume needs room for
all five.`,
		Example: `  stardust slatedb du s3://bucket/db`,
		Args:    arguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return f.withDatabase(cmd.Context(), e, args[0], func(store objectstore.Store, root objectstore.Path) error {
				report, err := slatedb.Usage(cmd.Context(), store, root, e.Now())
				if err != nil {
					return err
				}
				if f.json {
					err = e.PrintJSON(report)
				} else {
					printUsage(e, report, &size)
				}
				if err == nil && len(report.Missing) > 0 {
					err = fmt.Errorf("the database needs %s that the store does not have",
						ui.Plural(int64(len(report.Missing)), "SST", "SSTs"))
				}
				return err
			})
		},
	}
	f.addRootFlag(cmd)
	size.addFlags(cmd)
	return cmd
}

func printUsage(e *env, r *slatedb.UsageReport, size *sizes) {
	e.Printf("%-10s %8s %14s\n", "", "SSTS", "SIZE")
	for _, line := range []struct {
		name   string
		amount slatedb.Amount
	}{
		{"live", r.Live},
		{"retained", r.Retained},
		{"in flight", r.InFlight},
		{"garbage", r.Garbage},
		{"external", r.External},
	} {
		e.Printf("%-10s %8d %14s\n", line.name, line.amount.Objects, size.format(e, line.amount.Bytes))
	}
	for _, path := range r.Missing {
		e.Printf("missing    %s\n", e.Name(path.String()))
	}
}
