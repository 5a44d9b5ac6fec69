//go:build !linux

package serve

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
)

func newMountCommand(*cli.Env) *cobra.Command {
	return &cobra.Command{
		Use: "mount FILE DIR", Short: "Mount the database as a directory (Linux only)", GroupID: cli.GroupTransfer, Hidden: true,
		RunE: func(*cobra.Command, []string) error { return errors.New("mount: requires Linux") },
	}
}
