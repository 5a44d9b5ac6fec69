package main

import (
	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/gateway/sidecar"
	"github.com/stardustdb/stardust/objectstore"
)

func newMirrorEvictCommand(e *env) *cobra.Command {
	var f mirrorFlags
	var all bool
	cmd := &cobra.Command{
		Use:     "evict [PATH]...",
		Short:   "Remove local copies; the upstream is not touched",
		Example: `  stardust mirror evict --upstream s3://bucket --dir /var/lib/mirror old/table.sst`,
		Args:    arguments(0, -1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if all == (len(args) > 0) {
				return ui.Usagef("give paths, or --all")
			}
			paths := make([]objectstore.Path, len(args))
			for i, arg := range args {
				var err error
				if paths[i], err = objectstore.KeyPath(arg); err != nil {
					return ui.Usage(err)
				}
			}
			return f.withMaintainer(cmd.Context(), e, func(m sidecar.Maintainer) error {
				removed, err := m.Evict(cmd.Context(), paths)
				if removed > 0 || err == nil {
					e.Printf("%s removed.\n", objects(int64(removed)))
				}
				return err
			})
		},
	}
	f.addFlags(cmd)
	cmd.Flags().BoolVar(&all, "all", false, "remove every local copy")
	return cmd
}
