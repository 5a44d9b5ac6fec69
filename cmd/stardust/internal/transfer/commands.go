// Package transfer has the commands that copy between the local disk and a database: import, export, put, get, tar, untar and watch.
package transfer

import (
	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
)

// Commands returns the commands of this package.
func Commands(e *cli.Env) []*cobra.Command {
	return []*cobra.Command{
		newImportCommand(e), newExportCommand(e), newPutCommand(e), newGetCommand(e),
		newTarCommand(e), newUntarCommand(e), newWatchCommand(e),
	}
}
