package main

import (
	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/slatedb"
)

func newSlateDBCheckpointsCommand(e *env) *cobra.Command {
	var f slateFlags
	cmd := &cobra.Command{
		Use:     "checkpoints URL",
		Short:   "List the checkpoints in a manifest",
		Example: `  stardust slatedb checkpoints s3://bucket/db`,
		Args:    arguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return f.withManifest(cmd.Context(), e, args[0], func(_ objectstore.Path, m *slatedb.Manifest) error {
				view := m.View()
				if !f.json {
					printCheckpoints(e, view.Checkpoints)
					return nil
				}
				for _, c := range view.Checkpoints {
					if err := e.PrintJSON(c); err != nil {
						return err
					}
				}
				return nil
			})
		},
	}
	f.addFlags(cmd)
	return cmd
}

func printCheckpoints(e *env, checkpoints []slatedb.CheckpointView) {
	for _, c := range checkpoints {
		expires, name := "never expires", ""
		if c.ExpireTimeS != nil {
			expires = "expires " + timeText(*c.ExpireTimeS)
		}
		if c.Name != nil {
			name = "  " + e.Name(*c.Name)
		}
		e.Printf("  %s  manifest %d  %s%s\n", c.ID, c.ManifestID, expires, name)
	}
}
