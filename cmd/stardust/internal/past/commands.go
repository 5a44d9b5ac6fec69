// Package past has the commands for the history, from log to forget.
package past

import (
	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
)

// Commands returns the commands of this package. compact is what forget --compact runs.
func Commands(e *cli.Env, compact compactFunc) []*cobra.Command {
	return []*cobra.Command{
		newLogCommand(e), newDiffCommand(e), newTagCommand(e), newRestoreCommand(e),
		newUndoCommand(e), newBranchCommand(e), newMergeCommand(e), newForgetCommand(e, compact),
	}
}
