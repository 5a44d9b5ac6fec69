package main

import (
	"context"
	"io"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
)

func newUntarCommand(e *env) *cobra.Command {
	var flags transferFlags
	keep := preserve(stardust.PreserveAll())
	cmd := &cobra.Command{
		Use:   "untar FILE [PATH]",
		Short: "Import a tar archive from standard input",
		Long: `Read a tar archive from standard input, and store its files, directories and
symbolic links in the database directory PATH (the root by default). FILE and PATH
are created if missing. Hard links become files with the same content. Other entry
types and names that escape the archive are skipped and reported. Nothing is applied
to this machine; export restores the metadata selected by its own --preserve.`,
		Example: `  tar c -C src . | stardust untar work.stardust src
  zstd -dc backup.tar.zst | stardust untar old.stardust`,
		Args:    arguments(1, 2),
		GroupID: groupTransfer,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := flags.check(); err != nil {
				return err
			}
			return flags.untar(cmd.Context(), e, args[0], cleanPath(argument(args, 1)), keep)
		},
		ValidArgsFunction: e.complete(completeFile, completePath),
	}
	flags.addFlags(cmd)
	preserveFlag(cmd, &keep, "keep")
	return cmd
}

func (t *transferFlags) untar(ctx context.Context, e *env, file, into string, keep preserve) error {
	t.quiet = e.quiet
	var rest io.Reader // of a pipe, after the archive's end
	err := e.write(ctx, file, true, func(s *session) error {
		if f, ok := e.in.(*os.File); ok && owns(s, f) {
			return about("standard input", errOwnFile)
		}
		entity, err := s.makeDirectories(into)
		if err != nil {
			return err
		}
		b := e.newBar("untar", 0)
		in := interruptible(ctx, e.in)
		report, err := s.tree.ImportTar(ctx, in, entity, &stardust.ImportOptions{
			Progress: t.progress(b), Problem: t.problem(b), Preserve: stardust.Preserve(keep),
		})
		b.done(report.Bytes)
		if err == nil && isPipe(e.in) {
			rest = in
		}
		return t.finish(ctx, e, "Imported", "into "+absolute(into), report, err)
	})
	if rest != nil {
		// A writer whose padding is not read dies of SIGPIPE, which fails the pipeline. The
		// database is closed by now, however long the writer takes.
		_, _ = io.Copy(io.Discard, rest)
	}
	return stopped(ctx, err, "what arrived so far is kept; run the same command again")
}

func isPipe(r io.Reader) bool {
	f, ok := r.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode().Type() == fs.ModeNamedPipe
}
