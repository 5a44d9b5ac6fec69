package past

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/history/reads"
)

// branchFlags holds the flags of branch.
type branchFlags struct {
	history.DeleteBranchOptions

	tag          string
	remove, json bool
}

func newBranchCommand(e *cli.Env) *cobra.Command {
	var b branchFlags
	cmd := &cobra.Command{
		Use:   "branch FILE [SOURCE BRANCH]",
		Short: "Copy a directory to try changes in it, or list such branches",
		Long: `Copy the directory SOURCE to BRANCH, which must not exist. No content is read or
stored. Any program can then edit BRANCH, and stardust merge publishes its changes.

With only FILE, list the branches, each with its age and its unmerged changes.
--delete removes a branch, unless it has unmerged changes.`,
		Example: `  stardust branch notes.stardust essays try
  stardust branch notes.stardust
  stardust branch notes.stardust --delete try`,
		Args:    cli.RequireArguments(1, 3),
		GroupID: cli.GroupPast,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			switch {
			case b.Force && !b.remove:
				return ui.Usagef("--force goes only with --delete")
			case b.tag != "" && (b.remove || len(args) == 1):
				return ui.Usagef("--tag goes only with SOURCE and BRANCH")
			case b.remove && len(args) != 2:
				return ui.Usagef("--delete takes the path of one branch")
			case b.remove:
				return e.Write(ctx, args[0], false, func(s *open.Session) error { return b.delete(ctx, e, s, cli.AbsolutePath(cli.CleanPath(args[1]))) })
			case len(args) == 1:
				return e.Read(ctx, args[0], nil, func(s *open.Session) error { return b.list(ctx, e, s) })
			case len(args) == 2:
				return ui.Usagef("it takes the directory to copy, and the path of the branch")
			}
			from, to := cli.AbsolutePath(cli.CleanPath(args[1])), cli.AbsolutePath(cli.CleanPath(args[2]))
			return e.Write(ctx, args[0], false, func(s *open.Session) error { return b.create(ctx, e, s, from, to) })
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile, cli.CompletePath),
	}
	cmd.Flags().BoolVarP(&b.remove, "delete", "d", false, "remove the branch at the given path, and its tag")
	cmd.Flags().BoolVarP(&b.Force, "force", "f", false, "with --delete, also discard unmerged changes")
	cmd.Flags().StringVar(&b.tag, "tag", "", "name the tag that records the branch")
	cli.AddJSONFlag(cmd, &b.json)
	return cmd
}

func (b *branchFlags) create(ctx context.Context, e *cli.Env, s *open.Session, from, to string) error {
	revision, err := history.Branch(ctx, s.DB, from, to, b.tag)
	refused, ok := errors.AsType[*stardust.Error](err)
	switch {
	case ok && refused.Code == stardust.CodeNameTaken: // the message says whether that is the path or the tag
		return errors.New(refused.Message)
	case err != nil:
		return err
	case b.json:
		tag, err := b.tagOfNew(s, revision)
		return errors.Join(err, e.PrintJSON(map[string]any{"commit": revision, "path": to, "tag": tag}))
	case b.tag == "":
		e.Printf("Branched %s to %s at revision %d.\n", e.Name(from), e.Name(to), revision)
	default:
		e.Printf("Branched %s to %s at revision %d, with the tag %s.\n", e.Name(from), e.Name(to), revision, b.tag)
	}
	return nil
}

// tagOfNew returns the tag of the branch that was made in a revision.
func (b *branchFlags) tagOfNew(s *open.Session, revision int64) (string, error) {
	if b.tag != "" {
		return b.tag, nil
	}
	for t, err := range s.DB.Tree().Commits(revision) {
		return cli.OptionalArgument(reads.TagNames(&t), 0), err
	}
	return "", nil
}

func (b *branchFlags) delete(ctx context.Context, e *cli.Env, s *open.Session, path string) error {
	revision, err := history.DeleteBranch(ctx, s.DB, path, &b.DeleteBranchOptions)
	switch {
	case status.HasCode(err, history.CodeUnmerged):
		return errors.New(ui.Explain(err) + " with --force")
	case err != nil:
		return err
	case b.json:
		return e.PrintJSON(map[string]any{"commit": revision, "path": path})
	}
	e.Printf("Deleted the branch %s, as revision %d.\n", e.Name(path), revision)
	return nil
}

func (b *branchFlags) list(ctx context.Context, e *cli.Env, s *open.Session) error {
	branches, err := history.Branches(ctx, s.DB)
	for _, branch := range branches {
		if b.json {
			err = errors.Join(err, e.PrintJSON(branch))
			continue
		}
		age := describeAge((*core.DB)(s.DB).Now().Sub(branch.Created))
		e.Printf("%-24s %-16s %s\n", e.Name(branch.Path), age, ui.Plural(int64(branch.Unmerged), "unmerged change", "unmerged changes"))
	}
	return err
}

// describeAge says how old something is, in its largest whole unit.
func describeAge(age time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case age >= day:
		return ui.Plural(int64(age/day), "day", "days") + " old"
	case age >= time.Hour:
		return ui.Plural(int64(age/time.Hour), "hour", "hours") + " old"
	}
	return ui.Plural(int64(max(age, 0)/time.Minute), "minute", "minutes") + " old"
}
