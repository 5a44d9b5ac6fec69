package main

import (
	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/gateway/sidecar"
)

func newMirrorScanCommand(e *env) *cobra.Command {
	var f mirrorFlags
	cmd := &cobra.Command{
		Use:     "scan",
		Short:   "Remove local copies of objects that were deleted or overwritten upstream",
		Example: `  stardust mirror scan --upstream s3://bucket --dir /var/lib/mirror`,
		Args:    arguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return f.withMaintainer(cmd.Context(), e, func(m sidecar.Maintainer) error {
				result, err := m.Scan(cmd.Context())
				if err != nil {
					return open.AboutStore(f.upstream, err)
				}
				e.Printf("%s looked at, %d removed.\n", objects(int64(result.Local)), result.Removed)
				if result.Refetched > 0 {
					e.Printf("%s overwritten upstream and downloaded again.\n", objects(int64(result.Refetched)))
				}
				return nil
			})
		},
	}
	f.addFlags(cmd)
	return cmd
}
