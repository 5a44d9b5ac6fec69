//go:build man

package main

import (
	"errors"
	"os"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
)

// manCommands returns the command that "make install" and "make release" use to
// generate man pages, in a binary built for that purpose.
func manCommands(e *cli.Env) []*cobra.Command {
	return []*cobra.Command{newManCommand(e)}
}

func newManCommand(e *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:     "man DIR",
		Short:   "Write a man page for every command into a directory",
		Example: `  stardust man build/man`,
		Hidden:  true,
		Args:    cli.RequireArguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := os.Mkdir(args[0], 0o755); err != nil && !errors.Is(err, os.ErrExist) {
				return err
			}
			// The date is SOURCE_DATE_EPOCH's, or today's.
			header := &doc.GenManHeader{Title: "STARDUST", Section: "1", Source: "Stardust"}
			root := cmd.Root()
			root.DisableAutoGenTag = true
			for _, other := range root.Commands() {
				other.Hidden = other.Hidden && other.GroupID != cli.GroupBuckets // fsck and gc have pages too
			}
			return doc.GenManTree(root, header, args[0])
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile),
	}
}
