package files

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/db/core"
)

// cpAdvice is the advice for a user who tries to copy into or out of the database with cp.
const cpAdvice = "cp works within the database; put stores local files, and get copies files out"

func newCpCommand(e *cli.Env) *cobra.Command {
	var at cli.RevisionFlag
	var exact bool
	cmd := &cobra.Command{
		Use:   "cp FILE SOURCE... DEST",
		Short: "Copy files and directories within the database",
		Long: `Copy each SOURCE in the database to DEST, with its attributes and all that is beneath
it. If DEST is a directory or ends in a slash, or if there are several sources, they
are copied into it under their own names.

No content is read or stored, so a copy is fast and needs no space for content. An
existing file gets a new version, and an existing directory keeps its other entries.

With --exact, DEST itself becomes equal to the one SOURCE, and loses what that lacks.
The history keeps its earlier state.`,
		Example: `  stardust cp notes.stardust essays essays-2026
  stardust cp notes.stardust todo.txt old-todo.txt --at yesterday
  stardust cp models.stardust runs/7/checkpoint-900 prod --exact`,
		Args: func(cmd *cobra.Command, args []string) error {
			if exact && len(args) > 3 {
				return ui.Usagef("--exact takes one SOURCE")
			}
			err := cli.RequireArguments(3, -1)(cmd, args)
			if err != nil {
				return ui.Usagef("%w; %s", err, cpAdvice)
			}
			return nil
		},
		GroupID: cli.GroupChange,
		RunE: func(cmd *cobra.Command, args []string) error {
			err := cli.WriteAsOneRun(cmd.Context(), e, args[0], false, core.RunOptions{Command: "cp"}, func(ctx context.Context, s *open.Session) error {
				return runCp(ctx, e, s, &at, args[1:len(args)-1], args[len(args)-1], exact)
			})
			return ui.Stopped(cmd.Context(), err, "what was copied so far is kept")
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile, cli.CompletePath),
	}
	cmd.Flags().Var(&at, "at", "copy from this revision, tag or time (see stardust log)")
	cmd.Flags().BoolVar(&exact, "exact", false, "make DEST equal to SOURCE, and remove from it what SOURCE lacks")
	return cmd
}

func runCp(ctx context.Context, e *cli.Env, s *open.Session, at *cli.RevisionFlag, sources []string, to string, exact bool) error {
	then, err := at.ForPaths(sources...).View(s.DB, &e.Terminal)
	if err != nil {
		return err
	}
	from := &open.Session{DB: s.DB, Tree: then.Tree().WithContext(ctx), File: s.File}
	d, err := cli.FindDestination(s, to, len(sources) > 1)
	if err != nil {
		return err
	}
	pairs := make([]history.Pair, len(sources))
	for i, source := range sources { // a mistake in any source is found before the first is copied
		pairs[i], err = resolveCopyPair(from, cli.CleanPath(source), func(name string) string {
			if exact && !strings.HasSuffix(to, "/") {
				return cli.CleanPath(to)
			}
			return d.PathFor(name)
		}, at.IsSet)
		if err != nil {
			return err
		}
	}
	if err := cli.RefuseSameNames(sources, cli.CleanPath); err != nil {
		return err
	}
	var incomplete []error
	for _, pair := range pairs {
		report, err := history.Copy(ctx, s.DB, from.Tree, pair.From, pair.To, &history.CopyOptions{Merge: true, Exact: exact})
		if _, hasFinished := errors.AsType[*history.IncompleteError](err); err != nil && !hasFinished {
			return ui.About(cli.AbsolutePath(pair.From), err)
		}
		incomplete = append(incomplete, err)
		for _, conflict := range report.Conflicts {
			e.Notice("failed: %s", ui.Explain(conflict))
		}
	}
	return errors.Join(incomplete...)
}

// resolveCopyPair checks that a source exists, and returns it with the path of its copy.
func resolveCopyPair(from *open.Session, source string, pathFor func(name string) string, isFromPast bool) (history.Pair, error) {
	r, err := cli.ResolvePath(from, source)
	pair := history.Pair{From: source, To: pathFor(r.Name)}
	if err == nil && pair.From == cli.CleanPath(pair.To) && !isFromPast {
		err = ui.About(cli.AbsolutePath(source), errors.New("would be copied onto itself"))
	}
	return pair, err
}
