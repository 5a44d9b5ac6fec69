package main

import (
	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/slatedb"
)

func newSlateDBManifestCommand(e *env) *cobra.Command {
	var f slateFlags
	cmd := &cobra.Command{
		Use:   "manifest URL",
		Short: "Show the contents of a manifest",
		Example: `  stardust slatedb manifest s3://bucket/db
  stardust slatedb manifest s3://bucket/db --id 42 --json`,
		Args: arguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return f.withManifest(cmd.Context(), e, args[0], func(_ objectstore.Path, m *slatedb.Manifest) error {
				if f.json {
					return e.PrintJSON(m.View())
				}
				printManifest(e, m.View())
				return nil
			})
		},
	}
	f.addFlags(cmd)
	return cmd
}

func printManifest(e *env, v *slatedb.ManifestView) {
	e.Printf("manifest %d, format version %d\n", v.ID, v.FormatVersion)
	e.Printf("%s\n", ui.Plural(int64(len(v.SSTs)), "SST", "SSTs"))
	for _, id := range v.SSTs {
		e.Printf("  %s\n", id)
	}
	for _, s := range v.Segments {
		e.Printf("segment %s, %s\n", segmentName(e, s), ui.Plural(int64(len(s.L0)+len(s.SortedRuns)), "L0 SST or run", "L0 SSTs and runs"))
	}
	for _, x := range v.ExternalDBs {
		e.Printf("external database %s, %s\n", e.Name(x.Path), ui.Plural(int64(len(x.SSTIDs)), "SST", "SSTs"))
	}
	if len(v.Checkpoints) > 0 {
		e.Printf("%s\n", ui.Plural(int64(len(v.Checkpoints)), "checkpoint", "checkpoints"))
		printCheckpoints(e, v.Checkpoints)
	}
}
