package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/history"
)

func newRestoreCommand(e *env) *cobra.Command {
	var at revision
	var to string
	var deleted bool
	cmd := &cobra.Command{
		Use:   "restore FILE PATH --at REVISION",
		Short: "Restore an old version of a file or directory within the database",
		Long: `Restore the file or directory PATH to its state at a revision, as a new commit in
the database. To write old files to the local disk, use stardust export --at.

Changed files get a new version with their old content, and removed files and
directories are recreated. Entries added since then are kept. No content is read or
stored, so restoring is fast and needs no space for content.

--deleted takes the place of --at for a PATH that was deleted. A directory then comes
back with the files that were deleted just before it.`,
		Example: `  stardust restore notes.stardust todo.txt --at 12
  stardust restore notes.stardust essays --at 40 --to old-essays
  stardust restore notes.stardust essays --deleted`,
		Args:    arguments(2, 2),
		GroupID: groupPast,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			switch {
			case deleted && (at.set || to != ""):
				return ui.Usagef("--deleted takes neither --at nor --to")
			case deleted:
				err := e.Write(ctx, args[0], false, func(s *open.Session) error {
					return restoreDeleted(ctx, s, e, cleanPath(args[1]))
				})
				return ui.Stopped(ctx, err, "what was restored so far is kept; find --deleted lists the rest")
			case !at.set:
				return ui.Usagef("restore needs --at REVISION, the revision to go back to, or --deleted")
			case to == "":
				to = args[1]
			}
			err := e.Write(ctx, args[0], false, func(s *open.Session) error {
				return runRestore(ctx, s, e, cleanPath(args[1]), &at, cleanPath(to))
			})
			return ui.Stopped(ctx, err, "what was restored so far is kept; run the same command again to continue")
		},
		ValidArgsFunction: complete(e, completeFile, completePath),
	}
	cmd.Flags().Var(&at, "at", "the revision to restore from (see stardust log)")
	cmd.Flags().StringVar(&to, "to", "", "restore it at this path in the database instead")
	cmd.Flags().BoolVar(&deleted, "deleted", false, "bring back a deleted PATH, with what was deleted from it just before")
	return cmd
}

func restoreDeleted(ctx context.Context, s *open.Session, e *env, path string) error {
	report, err := history.RestoreDeleted(ctx, s.DB, []string{path}, history.Scope{})
	if err != nil {
		return err
	}
	if report.Created == 0 {
		return ui.About(absolute(path), errors.New("is not deleted; --at REVISION restores an earlier state of it"))
	}
	e.Printf("Restored %s: %d created.\n", e.Name(absolute(path)), report.Created)
	return nil
}

func runRestore(ctx context.Context, s *open.Session, e *env, path string, at *revision, to string) error {
	revision, err := at.of(s.DB)
	if err != nil {
		return err
	}
	at.copying(path).warnUnfinished(s.DB, revision, &e.Terminal)
	report, err := history.Restore(ctx, s.DB, revision, path, to)
	for _, conflict := range report.Conflicts {
		e.Notice("failed: %s", ui.Explain(conflict))
	}
	if err != nil {
		return err
	}
	e.Printf("Restored %s as it was at revision %d: %d created, %d changed, %d unchanged.\n",
		e.Name(absolute(to)), revision, report.Created, report.Changed, report.Unchanged)
	e.Notice("that is in the database; to write it to the local disk: stardust export FILE %s DIR --at %d", ui.ShellWord(absolute(path)), revision)
	if len(report.Conflicts) > 0 {
		return errors.New(ui.Plural(int64(len(report.Conflicts)), "thing", "things") + " could not be restored; the others were")
	}
	return nil
}
