package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/slatedb"
)

func newSlateDBCompactionsCommand(e *env) *cobra.Command {
	var f slateFlags
	cmd := &cobra.Command{
		Use:     "compactions URL",
		Short:   "Show the contents of a compactions object",
		Example: `  stardust slatedb compactions s3://bucket/db --json`,
		Args:    arguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return f.withDatabase(cmd.Context(), e, args[0], func(store objectstore.Store, root objectstore.Path) error {
				cs, err := readCompactions(cmd.Context(), store, root, f.id)
				switch {
				case err != nil:
					return err
				case cs == nil:
					return errors.New("no compactions objects; the database never had a compactor")
				case f.json:
					return e.PrintJSON(cs.View())
				}
				printCompactions(e, cs.View())
				return nil
			})
		},
	}
	f.addFlags(cmd)
	return cmd
}

func readCompactions(ctx context.Context, store objectstore.Store, root objectstore.Path, id uint64) (*slatedb.Compactions, error) {
	if id == 0 {
		return slatedb.LatestCompactions(ctx, store, root)
	}
	return slatedb.ReadCompactions(ctx, store, root, id)
}

func printCompactions(e *env, v *slatedb.CompactionsView) {
	e.Printf("compactions %d, format version %d, compactor epoch %d\n", v.ID, v.FormatVersion, v.CompactorEpoch)
	for _, c := range v.Compactions {
		e.Printf("  %s  %-10s %s, %s\n", c.ID, c.Status,
			ui.Plural(int64(len(c.SSTs)+len(c.L0ViewIDs)+len(c.SortedRuns)), "source", "sources"),
			ui.Plural(int64(len(c.OutputSSTs)), "output SST", "output SSTs"))
	}
}
