package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/history"
)

func newUndoCommand(e *env) *cobra.Command {
	return &cobra.Command{
		Use:        "undo FILE REVISION [PATH]",
		SuggestFor: []string{"revert"},
		Short:      "Take back what a revision did, and keep later work",
		Long: `Take back what the commit of REVISION did, as a new commit. REVISION is a number from
stardust log, or latest for the last change of files. If one command made several
commits, all of them are taken back. With PATH, only the changes at and beneath it
count. After a forget, the undo of an import takes its directories back to the kept
revision before it. A removed file returns to its former path, also if its directory
has moved since.

Later commits stay. If one of them has changed the same thing, undo changes nothing
and names the path. An undo is a revision too, so it can be undone.`,
		Example: `  stardust undo notes.stardust latest
  stardust undo notes.stardust 12 essays`,
		Args: func(cmd *cobra.Command, args []string) error {
			err := arguments(2, 3)(cmd, args)
			if err != nil {
				return ui.Usagef("%w; for the last change, run stardust undo FILE latest, or for one file restore FILE PATH --previous", err)
			}
			return nil
		},
		GroupID: groupPast,
		RunE: func(cmd *cobra.Command, args []string) error {
			if history.CheckUndoName(args[1]) != nil {
				return ui.Usagef("%s is not the number of a revision, or latest; stardust restore goes back to a tag or a time", ui.Quote(args[1]))
			}
			return e.Write(cmd.Context(), args[0], false, func(s *open.Session) error {
				return runUndo(cmd.Context(), e, s, args[1], cleanPath(argument(args, 2)))
			})
		},
		ValidArgsFunction: complete(e, completeFile, completeNothing, completePath, completeNothing),
	}
}

func runUndo(ctx context.Context, e *env, s *open.Session, name, path string) error {
	revision, err := history.ResolveUndo(ctx, s.DB, name, path)
	if err == nil {
		err = history.Undo(ctx, s.DB, revision, &history.UndoOptions{Path: path, Run: true})
	}
	if err == nil {
		e.Printf("Took back what revision %d did in %s.\n", revision, e.Name(absolute(path)))
	}
	return err
}
