package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/history"
)

func newRestoreCommand(e *env) *cobra.Command {
	var at revision
	var to string
	cmd := &cobra.Command{
		Use:   "restore FILE PATH --at REVISION",
		Short: "Restore an old version of a file or directory within the database",
		Long: `Restore the file or directory PATH to its state at a revision, as a new commit in
the database. To write old files to the local disk, use stardust export --at.

Changed files get a new version with their old content, and removed files and
directories are recreated. Entries added since then are kept. No content is read or
stored, so restoring is fast and needs no space for content.`,
		Example: `  stardust restore notes.stardust todo.txt --at 12
  stardust restore notes.stardust essays --at 40 --to old-essays`,
		Args:    arguments(2, 2),
		GroupID: groupPast,
		RunE: func(cmd *cobra.Command, args []string) error {
			if !at.set {
				return usagef("restore needs --at REVISION, the revision to go back to")
			}
			if to == "" {
				to = args[1]
			}
			ctx := cmd.Context()
			err := e.write(ctx, args[0], false, func(s *session) error {
				return s.restore(ctx, e, cleanPath(args[1]), &at, cleanPath(to))
			})
			return stopped(ctx, err, "what was restored so far is kept; run the same command again to continue")
		},
		ValidArgsFunction: e.complete(completeFile, completePath),
	}
	cmd.Flags().Var(&at, "at", "the revision to restore from (see stardust log)")
	cmd.Flags().StringVar(&to, "to", "", "restore it at this path in the database instead")
	return cmd
}

func (s *session) restore(ctx context.Context, e *env, path string, at *revision, to string) error {
	revision, err := at.of(s.db)
	if err != nil {
		return err
	}
	report, err := history.Restore(ctx, s.db, revision, path, to)
	for _, conflict := range report.Conflicts {
		e.notice("failed: %s", explain(conflict))
	}
	if err != nil {
		return err
	}
	e.printf("Restored %s as it was at revision %d: %d created, %d changed, %d unchanged.\n",
		e.name(absolute(to)), revision, report.Created, report.Changed, report.Unchanged)
	e.notice("that is in the database; to write it to the local disk: stardust export FILE %s DIR --at %d", shellWord(absolute(path)), revision)
	if len(report.Conflicts) > 0 {
		return errors.New(plural(int64(len(report.Conflicts)), "thing", "things") + " could not be restored; the others were")
	}
	return nil
}
