// Package mirrorcmd has the commands for mirrors and object stores: mirror, slatedb and store.
package mirrorcmd

import (
	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
)

// Commands returns the commands of this package.
func Commands(e *cli.Env) []*cobra.Command {
	return []*cobra.Command{
		newStoreCommand(e), newMirrorCommand(e), newSlateDBCommand(e),
	}
}
