package files

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/nodes"
)

var errRoot = errors.New("is the root directory, which cannot be moved or removed")

// rmFlags holds the flags of rm.
type rmFlags struct{ recursive, force bool }

func newRmCommand(e *cli.Env) *cobra.Command {
	var r rmFlags
	cmd := &cobra.Command{
		Use:   "rm FILE PATH...",
		Short: "Remove files and directories",
		Long: `Remove files and empty directories from the database. With -r, remove directories
and their contents.

Nothing is lost: history keeps every version, which cat --at reads and restore
brings back. With -r, all paths are removed in one commit. A removal that is too large
for that is split, and says so.`,
		Example: `  stardust rm notes.stardust done.txt
  stardust rm notes.stardust essays -r`,
		Args:    cli.RequireArguments(2, -1),
		GroupID: cli.GroupChange,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			err := cli.WriteAsOneRun(ctx, e, args[0], false, core.RunOptions{Command: "rm"}, func(_ context.Context, s *open.Session) error {
				return r.remove(e, s.Tree, args[1:])
			})
			return ui.Stopped(ctx, err, "what was removed so far stays removed; run the same command again to continue")
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile, cli.CompletePath),
	}
	cmd.Flags().BoolVarP(&r.recursive, "recursive", "r", false, "remove directories and their contents")
	cmd.Flags().BoolVarP(&r.force, "force", "f", false, "ignore paths that do not exist")
	return cmd
}

func (r rmFlags) remove(e *cli.Env, tree stardust.Tree, paths []string) error {
	var trees []string
	for _, path := range paths {
		path = cli.CleanPath(path)
		record, err := nodes.Resolve(tree, path)
		switch {
		case err != nil && r.force && cli.IsMissing(err):
		case err != nil:
			return err
		case record.Entity == 0:
			return ui.About("/", errRoot)
		case r.recursive:
			trees = append(trees, path)
		default:
			err = tree.Delete(path, &stardust.DeleteOptions{IfExists: r.force})
			if status.HasCode(err, stardust.CodeNotEmpty) {
				err = errors.New("is a directory that is not empty; -r removes it with everything in it")
			}
			if err != nil {
				return ui.About(cli.AbsolutePath(path), err)
			}
		}
	}
	revisions, err := tree.DeleteAll(trees, &stardust.DeleteOptions{Recursive: true, IfExists: r.force})
	if len(revisions) > 1 {
		e.Notice("that was too much for one commit, so it took %d", len(revisions))
	}
	return err
}
