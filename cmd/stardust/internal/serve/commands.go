// Package serve has the commands that give other programs a database, serve and mount, and those for accounts.
package serve

import (
	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
)

// Commands returns the commands of this package.
func Commands(e *cli.Env) []*cobra.Command {
	return []*cobra.Command{
		newServeCommand(e), newMountCommand(e), newUserCommand(e), newTokenCommand(e),
		newShareCommand(e),
	}
}
