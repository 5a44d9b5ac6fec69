package main

import (
	"strconv"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/slatedb"
)

func newSlateDBDiffCommand(e *env) *cobra.Command {
	var f slateFlags
	cmd := &cobra.Command{
		Use:     "diff URL A B",
		Short:   "Show how manifest B differs from manifest A",
		Example: `  stardust slatedb diff s3://bucket/db 41 42`,
		Args:    arguments(3, 3),
		RunE: func(cmd *cobra.Command, args []string) error {
			var ids [2]uint64
			for i, arg := range args[1:] {
				var err error
				if ids[i], err = strconv.ParseUint(arg, 10, 64); err != nil || ids[i] == 0 {
					return ui.Usagef("%q is not the number of a manifest", arg)
				}
			}
			return f.withDatabase(cmd.Context(), e, args[0], func(store objectstore.Store, root objectstore.Path) error {
				a, err := slatedb.ReadManifest(cmd.Context(), store, root, ids[0])
				if err != nil {
					return err
				}
				b, err := slatedb.ReadManifest(cmd.Context(), store, root, ids[1])
				if err != nil {
					return err
				}
				d := slatedb.Diff(a, b)
				if f.json {
					return e.PrintJSON(d)
				}
				printManifestDiff(e, d)
				return nil
			})
		},
	}
	f.addRootFlag(cmd)
	return cmd
}

func printManifestDiff(e *env, d *slatedb.ManifestDiff) {
	for _, id := range d.RemovedSSTs {
		e.Printf("- SST %s\n", id)
	}
	for _, id := range d.AddedSSTs {
		e.Printf("+ SST %s\n", id)
	}
	for _, c := range d.RemovedCheckpoints {
		e.Printf("- checkpoint %s of manifest %d\n", c.ID, c.ManifestID)
	}
	for _, c := range d.AddedCheckpoints {
		e.Printf("+ checkpoint %s of manifest %d\n", c.ID, c.ManifestID)
	}
	for _, c := range d.ChangedCheckpoints {
		e.Printf("~ checkpoint %s of manifest %d\n", c.ID, c.ManifestID)
	}
	for _, path := range d.RemovedExternalDBs {
		e.Printf("- external database %s\n", e.Name(path))
	}
	for _, path := range d.AddedExternalDBs {
		e.Printf("+ external database %s\n", e.Name(path))
	}
	for _, s := range d.RemovedSegments {
		e.Printf("- segment %s\n", segmentName(e, s))
	}
	for _, s := range d.AddedSegments {
		e.Printf("+ segment %s\n", segmentName(e, s))
	}
	for _, f := range d.Fields {
		e.Printf("~ %s: %d, was %d\n", f.Name, f.To, f.From)
	}
}
