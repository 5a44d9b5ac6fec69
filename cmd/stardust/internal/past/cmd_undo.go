package past

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/base/status"
)

func newUndoCommand(e *cli.Env) *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "undo FILE REVISION [PATH]",
		Short: "Take back what a revision did, and keep later work",
		Long: `Take back what the commit of REVISION did, as a new commit. REVISION is a number from
stardust log, or latest for the last change of files. If one command made several
commits, all of them are taken back. With PATH, only the changes at and beneath it
count. After a forget, the undo of an import takes its directories back to the kept
revision before it. A removed file returns to its former path, also if its directory
has moved since.

Later commits stay, and undo follows files through later moves and saves. If a later
commit has changed the same thing, undo changes nothing and lists every conflict.
Otherwise it lists its changes, as diff does.

An undo is a revision too, so it can be undone. A very large one takes several commits.
If it is interrupted, the same command finishes it.`,
		Example: `  stardust undo notes.stardust latest
  stardust undo notes.stardust 12 essays --dry-run`,
		Args: func(cmd *cobra.Command, args []string) error {
			err := cli.RequireArguments(2, 3)(cmd, args)
			if err != nil {
				return ui.Usagef("%w; for the last change, run stardust undo FILE latest, or for one file restore FILE PATH --previous", err)
			}
			return nil
		},
		GroupID: cli.GroupPast,
		RunE: func(cmd *cobra.Command, args []string) error {
			if history.CheckUndoName(args[1]) != nil {
				return ui.Usagef("%s is not the number of a revision, or latest; stardust restore goes back to a tag or a time", ui.Quote(args[1]))
			}
			run := func(s *open.Session) error {
				return runUndo(cmd.Context(), e, s, args[1], &history.UndoOptions{Path: cli.CleanPath(cli.OptionalArgument(args, 2)), Run: true, DryRun: dryRun})
			}
			if dryRun {
				return e.Read(cmd.Context(), args[0], nil, run)
			}
			return e.Write(cmd.Context(), args[0], false, run)
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile, cli.CompleteNothing, cli.CompletePath, cli.CompleteNothing),
	}
	cmd.Flags().BoolVarP(&dryRun, "dry-run", "n", false, "list the changes or the conflicts, and change nothing")
	return cmd
}

func runUndo(ctx context.Context, e *cli.Env, s *open.Session, name string, options *history.UndoOptions) error {
	revision, err := history.ResolveUndo(ctx, s.DB, name, options.Path)
	if err != nil {
		return err
	}
	outcome, err := history.TakeBack(ctx, s.DB, revision, options)
	refused, hasConflicts := errors.AsType[*history.ConflictError](err)
	if hasConflicts {
		for _, c := range refused.Conflicts {
			e.Warn("conflict: %s: revision %d %s, and later work %s", ui.Quote(c.Path), revision, c.Source, c.Target)
		}
	}
	if status.HasCode(err, history.CodePartlyUndone) {
		advice := fmt.Sprintf("only a part of revision %d is undone; run stardust undo with that number to finish it", revision)
		return ui.Stopped(ctx, ui.About(advice, errors.Unwrap(err)), advice)
	}
	if err != nil {
		return err
	}
	verb := "Took"
	if options.DryRun {
		verb = "Would take"
	}
	e.Printf("%s back what revision %d did in %s.\n", verb, revision, e.Name(cli.AbsolutePath(options.Path)))
	err = printDifferences(e, outcome.Changes, new(cli.SizeFormat), false)
	if strings.TrimSpace(name) == history.Latest && areAllHidden(outcome.Changes, cli.AbsolutePath(options.Path)) {
		earlier, errEarlier := history.ChangeBefore(ctx, s.DB, revision, options.Path)
		if errEarlier == nil { // without an earlier change there is nothing to add
			e.Warn("revision %d changed only hidden files; the change before it is revision %d, which stardust undo takes back by that number", revision, earlier)
		}
	}
	return err
}

// areAllHidden reports whether there are changes, and each has a name that begins with a dot in its path beneath top. Programs
// such as git write such files unasked.
func areAllHidden(changes []history.Difference, top string) bool {
	isVisible := func(d history.Difference) bool {
		return !strings.Contains(strings.TrimPrefix(d.Path(), strings.TrimSuffix(top, "/")), "/.")
	}
	return len(changes) > 0 && !slices.ContainsFunc(changes, isVisible)
}
