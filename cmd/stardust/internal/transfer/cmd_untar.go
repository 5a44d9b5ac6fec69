package transfer

import (
	"context"
	"os"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/transfer/tarfile"
)

func newUntarCommand(e *cli.Env) *cobra.Command {
	var flags transferFlags
	keep := preserveSelection{Preserve: stardust.PreserveAll()}
	var job jobFlags
	cmd := &cobra.Command{
		Use:   "untar FILE [PATH]",
		Short: "Import a tar archive from standard input",
		Long: `Read a tar archive from standard input, and store its files, directories and
symbolic links in the database directory PATH (the root by default). FILE and PATH
are created if missing. Archives that follow each other are all stored. Hard links
become files with the same content. Other entry types and names that escape the
archive are skipped and reported. Nothing is applied to this machine; export restores
the metadata selected by its own --preserve.

If the archive is cut short, the files that were read stay, and the exit code is 1. Its
sparse files may have 1 TiB in all.`,
		Example: `  tar c -C src . | stardust untar work.stardust src
  zstd -dc backup.tar.zst | stardust untar old.stardust`,
		Args:    cli.RequireArguments(1, 2),
		GroupID: cli.GroupTransfer,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := flags.check(); err != nil {
				return err
			}
			return flags.untar(cmd.Context(), e, args[0], cli.CleanPath(cli.OptionalArgument(args, 1)), keep, job)
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile, cli.CompletePath),
	}
	flags.addFlags(cmd)
	addPreserveFlag(cmd, &keep, "keep")
	job.addFlags(cmd)
	return cmd
}

func (t *transferFlags) untar(ctx context.Context, e *cli.Env, file, into string, keep preserveSelection, job jobFlags) error {
	t.quiet = e.Quiet
	if f, ok := e.In.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		return ui.Usagef("standard input is a terminal; give the archive there: stardust untar FILE [PATH] <ARCHIVE")
	}
	// Check the archive's beginning first, so that a refusal creates neither the database nor PATH.
	in, err := tarfile.Check(cli.InterruptibleReader(ctx, e.In))
	if err != nil {
		return ui.Stopped(ctx, ui.About("standard input", err), "nothing was stored")
	}
	err = e.Write(ctx, file, true, func(s *open.Session) error {
		return cli.InRun(ctx, s, job.runOptions("untar", into), func(ctx context.Context, s *open.Session) error {
			if err := cli.MakeDirectories(s, into); err != nil {
				return err
			}
			b := e.NewBar("untar", 0)
			report, err := s.Tree.ImportTar(ctx, in, into, &stardust.ImportOptions{
				Progress: t.progress(b), Problem: t.problemPrinter(b), Preserve: keep.Preserve, JoinedArchives: true, EndsRun: true,
			})
			b.Done(report.Bytes)
			return t.finish(ctx, e, "Imported", "into "+cli.AbsolutePath(into), report, UnlessIncomplete(err))
		})
	})
	return ui.Stopped(ctx, err, "what arrived so far is kept; run the same command again")
}
