package files

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/treepath"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/nodes"
)

func newMvCommand(e *cli.Env) *cobra.Command {
	var replace bool
	cmd := &cobra.Command{
		Use:   "mv FILE SOURCE... DEST",
		Short: "Move or rename files and directories",
		Long: `Move each SOURCE in the database to DEST. If DEST is a directory or ends in a slash,
or if there are several sources, they are moved into it under their own names.

With --replace, a file can replace a file, and a directory can replace an empty
directory.`,
		Example: `  stardust mv notes.stardust todo.txt done.txt
  stardust mv notes.stardust a.md b.md essays/`,
		Args:    cli.RequireArguments(3, -1),
		GroupID: cli.GroupChange,
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.WriteAsOneRun(cmd.Context(), e, args[0], false, core.RunOptions{Command: "mv"}, func(_ context.Context, s *open.Session) error {
				sources := args[1 : len(args)-1]
				d, err := cli.FindDestination(s, args[len(args)-1], len(sources) > 1)
				if err != nil {
					return err
				}
				if err := cli.RefuseSameNames(sources, cli.CleanPath); err != nil {
					return err
				}
				policies, _ := s.DB.Retentions() // an unreadable policy is never applied, so it needs no warning
				for _, given := range sources {
					source := cli.CleanPath(given)
					err := moveNodes(s, source, d, replace)
					if err != nil {
						return err
					}
					warnOfPoliciesLeftBehind(e, policies, cli.AbsolutePath(source))
				}
				return nil
			})
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile, cli.CompletePath),
	}
	cmd.Flags().BoolVar(&replace, "replace", false, "replace an existing destination")
	return cmd
}

// warnOfPoliciesLeftBehind warns of the retention policies that stop applying to what was moved away from a path.
func warnOfPoliciesLeftBehind(e *cli.Env, policies []stardust.ForgetOptions, from string) {
	for _, policy := range policies {
		if policy.In != "" && treepath.Within(policy.In, from) {
			e.Warn("warning: the policy of %s stays with that path, and keeps the earlier backups; forget --in PATH --save stores one for the new path", ui.Quote(policy.In))
		}
	}
}

func moveNodes(s *open.Session, source string, d cli.Destination, replace bool) error {
	r, err := nodes.Resolve(s.Tree, source)
	if err != nil {
		return err
	}
	if r.Entity == 0 {
		return ui.About("/", errRoot)
	}
	_, err = s.Tree.Rename(source, d.PathFor(r.Name), &stardust.RenameOptions{New: !replace})
	if e := (*stardust.Error)(nil); errors.As(err, &e) && e.Code == stardust.CodeNameTaken {
		return ui.About(cli.AbsolutePath(d.PathFor(r.Name)), errors.New("already exists; --replace replaces it"))
	}
	if err != nil {
		return ui.About(cli.AbsolutePath(source), err)
	}
	return nil
}
