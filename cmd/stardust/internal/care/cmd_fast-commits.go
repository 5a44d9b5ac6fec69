package care

import (
	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
)

// newFastCommitsCommand returns the command that scripts run to turn fast commits on. Opening the file for writing does that.
func newFastCommitsCommand(e *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:     "fast-commits FILE on",
		Short:   "Upgrade a file of an earlier release, as any write does",
		Long:    `Upgrade a file of an earlier release, as any write does. Every upgraded file has fast commits.`,
		Example: `  stardust fast-commits photos.stardust on`,
		Args:    cli.RequireArguments(1, 2),
		Hidden:  true,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 || args[1] != "on" {
				return ui.Usagef("fast commits are always on, so the only setting is on; stardust info shows whether a file has them yet")
			}
			return e.Write(cmd.Context(), args[0], false, func(*open.Session) error { return nil })
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile),
	}
}
