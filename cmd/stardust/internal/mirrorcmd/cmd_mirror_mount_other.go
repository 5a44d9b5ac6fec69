//go:build !linux

package mirrorcmd

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
)

func newMirrorMountCommand(*cli.Env) *cobra.Command {
	return &cobra.Command{
		Use: "mount DIR", Short: "Mount a bucket as a directory through its mirror (Linux only)", Hidden: true,
		RunE: func(*cobra.Command, []string) error { return errors.New("mirror mount: requires Linux") },
	}
}
