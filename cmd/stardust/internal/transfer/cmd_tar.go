package transfer

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
)

func newTarCommand(e *cli.Env) *cobra.Command {
	var at cli.RevisionFlag
	keep := preserveSelection{Preserve: stardust.PreserveAll()}
	cmd := &cobra.Command{
		Use:   "tar FILE [PATH]",
		Short: "Write files and directories as a tar archive to standard output",
		Long: `Write the file PATH, or the contents of the directory PATH (the root by default), to
standard output as a tar archive. It includes permissions, times, symbolic links
and, unless --preserve limits it, all other stored metadata. The program that
unpacks it decides what to apply. Nothing is written to disk.

Holes are written as zeros, so sparse files take their full size in the archive and
when unpacked. Use export or get to restore holes.`,
		Example: `  stardust tar photos.stardust 2025 | ssh host tar x -C photos
  stardust tar notes.stardust --at v1 >v1.tar`,
		Args:    cli.RequireArguments(1, 2),
		GroupID: cli.GroupTransfer,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			if e.OutTerminal {
				return errors.New("standard output is a terminal; send the archive to a file or a pipe")
			}
			return e.Read(ctx, args[0], at.ForExportOf(cli.OptionalArgument(args, 1)), func(s *open.Session) error {
				return at.TreeToExport(s).ExportTar(ctx, cli.CleanPath(cli.OptionalArgument(args, 1)), e.Out, &keep.Preserve)
			})
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile, cli.CompletePath),
	}
	cli.AddAtFlag(cmd, &at)
	addPreserveFlag(cmd, &keep, "write")
	return cmd
}
