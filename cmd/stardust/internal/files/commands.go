// Package files has the commands that inspect and change the tree, from ls to patch.
package files

import (
	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
)

// Commands returns the commands of this package.
func Commands(e *cli.Env) []*cobra.Command {
	return []*cobra.Command{
		newLsCommand(e), newTreeCommand(e), newCatCommand(e), newStatCommand(e),
		newFindCommand(e), newDuCommand(e), newMkdirCommand(e), newCpCommand(e),
		newMvCommand(e), newRmCommand(e), newPatchCommand(e),
	}
}
