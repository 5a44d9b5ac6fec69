package main

import (
	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/slatedb"
)

func newSlateDBSSTsCommand(e *env) *cobra.Command {
	var f slateFlags
	cmd := &cobra.Command{
		Use:     "ssts URL",
		Short:   "List the SSTs that a manifest references, with their paths",
		Example: `  stardust slatedb ssts s3://bucket/db`,
		Args:    arguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return f.withManifest(cmd.Context(), e, args[0], func(root objectstore.Path, m *slatedb.Manifest) error {
				resolver := m.Resolver(root)
				for _, id := range m.SSTs() {
					path := resolver.SSTPath(id).String()
					if !f.json {
						e.Println(e.Name(path))
					} else if err := e.PrintJSON(sstLine{id, path}); err != nil {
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

// sstLine is an SST, for JSON.
type sstLine struct {
	ID   ulid.ULID `json:"id"`
	Path string    `json:"path"`
}
