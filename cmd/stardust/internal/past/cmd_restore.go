package past

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/history"
)

// restoreAdvice is the advice for a user who expects restore to write local files, as in other backup programs.
const restoreAdvice = "to write files to a local directory, run stardust export FILE [PATH] DIR"

func newRestoreCommand(e *cli.Env) *cobra.Command {
	var at cli.RevisionFlag
	var to string
	var deleted, previous, exact bool
	cmd := &cobra.Command{
		Use:   "restore FILE PATH --at REVISION",
		Short: "Restore an old version of a file or directory within the database",
		Long: `Restore the file or directory PATH to its state at a revision, as a new commit in
the database. To write old files to the local disk, use stardust export --at.

Changed files get a new version with their old content, and removed files and
directories are recreated. Entries and attributes added since then are kept, unless you
give --exact. No content is read or stored, so restoring is fast and needs no space for
content.

In place of --at, you can give --previous or --deleted.

--previous undoes the latest change. A file gets the content that it had before. A
directory gets its state from before the last command that changed something in it.

--deleted brings back a PATH that was deleted. A directory comes back with the files
that were deleted just before it.`,
		Example: `  stardust restore notes.stardust todo.txt --previous
  stardust restore notes.stardust todo.txt --at 12
  stardust restore notes.stardust essays --at 40 --to old-essays
  stardust restore notes.stardust essays --deleted`,
		Args: func(cmd *cobra.Command, args []string) error {
			if err := cli.RequireArguments(2, 2)(cmd, args); err != nil {
				return ui.Usagef("%w; %s", err, restoreAdvice)
			}
			return nil
		},
		GroupID: cli.GroupPast,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			named := cmd.Flags().Changed("at")
			switch {
			case previous && (named || deleted):
				return ui.Usagef("--previous takes neither --at nor --deleted")
			case deleted && (named || to != ""):
				return ui.Usagef("--deleted takes neither --at nor --to")
			case exact && (deleted || to != ""):
				return ui.Usagef("--exact takes neither --deleted nor --to")
			case deleted:
				err := e.Write(ctx, args[0], false, func(s *open.Session) error {
					return restoreDeleted(ctx, s, e, cli.CleanPath(args[1]))
				})
				return ui.Stopped(ctx, err, "what was restored so far is kept; find --deleted lists the rest")
			case !named && !previous:
				return ui.Usagef("restore needs --at REVISION, --previous or --deleted, and works within the database; %s", restoreAdvice)
			case to == "":
				to = args[1]
			}
			err := e.Write(ctx, args[0], false, func(s *open.Session) error {
				revision, path, err := resolveRestoreSource(ctx, s, cli.CleanPath(args[1]), &at, previous)
				if err != nil {
					return err
				}
				at.ForCopyOf(path).WarnIfIncomplete(s.DB, revision, &e.Terminal)
				return runRestore(ctx, s, e, path, revision, cli.CleanPath(to), exact)
			})
			return ui.Stopped(ctx, err, "what was restored so far is kept; run the same command again to continue")
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile, cli.CompletePath),
	}
	cmd.Flags().Var(&at, "at", "the revision to restore from (see stardust log)")
	cmd.Flags().BoolVar(&previous, "previous", false, "restore the version before the latest change")
	cmd.Flags().BoolVar(&exact, "exact", false, "also remove the entries and attributes that were added since")
	cmd.Flags().StringVar(&to, "to", "", "restore it at this path in the database instead")
	cmd.Flags().BoolVar(&deleted, "deleted", false, "bring back a deleted PATH, with what was deleted from it just before")
	cmd.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return ui.Usagef("%w; %s", err, restoreAdvice) })
	return cmd
}

func restoreDeleted(ctx context.Context, s *open.Session, e *cli.Env, path string) error {
	report, err := history.RestoreDeleted(ctx, s.DB, []string{path}, history.Scope{})
	if err != nil {
		return err
	}
	if report.Created == 0 {
		return ui.About(cli.AbsolutePath(path), errors.New("is not deleted; --at REVISION restores an earlier state of it"))
	}
	e.Printf("Restored %s: %d created.\n", e.Name(cli.AbsolutePath(path)), report.Created)
	return nil
}

// resolveRestoreSource returns the revision that the flags name for a path, and the path to read there.
func resolveRestoreSource(ctx context.Context, s *open.Session, path string, at *cli.RevisionFlag, previous bool) (revision int64, then string, err error) {
	if previous {
		return history.Previous(ctx, s.DB, path)
	}
	revision, err = history.Resolve(s.DB, cmp.Or(at.Text, history.Latest), time.Now())
	return revision, path, err
}

func runRestore(ctx context.Context, s *open.Session, e *cli.Env, path string, revision int64, to string, exact bool) error {
	then, err := s.DB.AsOf(revision)
	if err != nil {
		return err
	}
	options := &history.CopyOptions{Merge: true, Parents: true, Exact: exact, Revision: revision}
	report, err := history.Copy(ctx, s.DB, then.Tree(), path, to, options)
	for _, conflict := range report.Conflicts {
		e.Notice("failed: %s", ui.Explain(conflict))
	}
	if _, hasFinished := errors.AsType[*history.IncompleteError](err); err != nil && !hasFinished {
		return err
	}
	e.Printf("Restored %s as it was at revision %d: %d created, %d changed, %d unchanged.\n",
		e.Name(cli.AbsolutePath(to)), revision, report.Created, report.Changed, report.Unchanged)
	e.Notice("this restores within the database; to write it to the local disk: %s", ui.Command("export", "FILE", cli.AbsolutePath(path), "DIR", "--at", fmt.Sprint(revision)))
	return err
}
