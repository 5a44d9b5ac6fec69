package transfer

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

func newGetCommand(e *cli.Env) *cobra.Command {
	var at cli.RevisionFlag
	var replace, deleted bool
	var keep preserveSelection
	cmd := &cobra.Command{
		Use:   "get FILE PATH [LOCAL]",
		Short: "Copy one file out of the database",
		Long: `Copy the file PATH from the database to the local file LOCAL. If LOCAL is a
directory (the working directory by default), the file is saved there under its own
name. Use - for standard output.

The local file is written atomically. An existing file is overwritten only with
--replace. A symbolic link is recreated as a link; on standard output, its target is
printed.`,
		Example: `  stardust get notes.stardust essays/2026/draft.md
  stardust get notes.stardust todo.txt old-todo.txt --at 12`,
		Args:    cli.RequireArguments(2, 3),
		GroupID: cli.GroupTransfer,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			return e.Read(ctx, args[0], at.ForPaths(args[1]), func(s *open.Session) (err error) {
				if deleted {
					if s, err = cli.SessionForDeletedPath(ctx, e, s, args[1]); err != nil {
						return err
					}
				}
				return cli.SuggestDeleted(runGet(ctx, e, s, args[1], cli.OptionalArgument(args, 2), replace, &keep))
			})
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile, cli.CompletePath, cli.CompleteLocal),
	}
	cli.AddAtFlag(cmd, &at)
	addPreserveFlag(cmd, &keep, "restore")
	cmd.Flags().BoolVar(&replace, "replace", false, "overwrite an existing local file")
	cmd.Flags().BoolVar(&deleted, "deleted", false, "if PATH no longer exists, copy its last version")
	return cmd
}

func runGet(ctx context.Context, e *cli.Env, s *open.Session, path, local string, replace bool, keep *preserveSelection) error {
	r, err := cli.FileAt(s, path)
	if err != nil {
		return err
	}
	content := func(to io.Writer, old io.ReaderAt) (int64, error) {
		return core.Tree(s.Tree).WriteReusing(to, r.Digest, old)
	}
	if local == "-" {
		_, err := content(e.Out, nil)
		return err
	}
	directory, name, err := cli.LocalDestination(local, localname.Unescape(r.Name))
	if err != nil {
		return err
	}
	if old, err := os.Lstat(filepath.Join(directory, name)); err == nil && (*core.DB)(s.DB).Owns(old) {
		return ui.About(ui.Quote(filepath.Join(directory, name)), errors.New("is the database, and is not overwritten"))
	}
	known, err := nodes.FileAttributes(s.Tree, r.Entity)
	if err != nil {
		return err
	}
	b := e.NewBar("get", r.Size)
	kept, omitted := keep.filterAttributes(&known)
	err = cli.SaveLocal(content, b, directory, name, kept, replace)
	b.Done(b.Count())
	if err == nil {
		keep.noticeOmitted(e, omitted, "--replace")
	}
	lost, ok := errors.AsType[*localfs.LostAttributesError](err)
	if ok {
		return ui.About(ui.Quote(filepath.Join(directory, name)), lost)
	}
	return ui.Stopped(ctx, err, "no local file was written")
}
