// Package care has the commands that create, check and maintain a database, and those that keep it in a bucket.
package care

import (
	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
)

// Commands returns the commands of this package.
func Commands(e *cli.Env) []*cobra.Command {
	return []*cobra.Command{
		newCreateCommand(e), newCompressionCommand(e), newKeyCommand(e),
		newInfoCommand(e), newCheckCommand(e), newBackupCommand(e), newCompactCommand(e),
		newSalvageCommand(e), newHealCommand(e), newPushCommand(e), newCloneCommand(e),
		newPullCommand(e), newReplicateCommand(e), newFsckCommand(e), newGCCommand(e),
	}
}
